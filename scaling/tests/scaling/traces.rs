//! Files with traces, as programs, spreadsheets and people write them.

use bravo_scaling::sim::Trace;

fn read(text: &str) -> Trace {
    Trace::parse(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn why(text: &str) -> String {
    Trace::parse(text).map_or_else(|error| error.to_string(), |trace| panic!("{trace:?}: {text}"))
}

/// Each of them is the trace of the first.
fn are_one(texts: &[&str]) {
    let first = read(texts[0]);
    for text in texts {
        let trace = read(text);
        assert!((trace.bin_s - first.bin_s).abs() < 1e-6, "{} s: {text}", trace.bin_s);
        assert_eq!((&trace.counts, &trace.services), (&first.counts, &first.services), "{text}");
    }
}

const PLAIN: &str = "timestamp_s,arrivals\n0,900\n60,1011\n120,7\n";

#[test]
fn a_table_is_read_whatever_stands_between_above_and_below_its_cells() {
    are_one(&[
        PLAIN,
        "\u{feff}\"timestamp_s\",\"arrivals\"\r\n\"0\",\"900\"\r\n60, \"1011\"\r\n120,7\r\n",
        "timestamp_s;arrivals\n0;900\n60;1011\n120;7\n",
        "timestamp_s\tarrivals\r0\t900\r60\t1011\r120\t7",
        "timestamp_s|arrivals\n0|900\n60|1011\n120|7\n",
        "sep=;\nTimestamp_S;ARRIVALS;\n0;900;\n\n60;1011;\n;;\n120;7;\n",
        "Load of May 2026,\n# Exported: 2026-05-01,\nDetails,Values\ntimestamp_s,arrivals\n0,900\n60,1011\n120,7\nTotal,1918\n",
        "```csv\narrivals,Remarks,Timestamp (s)\n900,quiet,0\n1011,,60\n7,,120\n```\n",
        "timestamp_s,arrivals\ns,-\n# 3 lines\n0,900\n60,1011\n120,7\n",
        "Timestamp_S,arrivals\n120,7\n60,1011\n0,900\n",
    ]);
}

#[test]
fn numbers_are_read_as_their_country_writes_them() {
    let plain = "timestamp_s,arrivals,service_mean_s\n0,900,1.5\n60,1011,2\n120,1234567,0.25\n";
    are_one(&[
        plain,
        "timestamp_s,arrivals,service_mean_s\n0,900,1.5\n60,\"1,011\",2\n120,\"1,234,567\",0.25\n",
        "timestamp_s;arrivals;service_mean_s\n0;900;1,5\n60;1.011;2\n120;1.234.567;0,25\n",
        "timestamp_s;arrivals;service_mean_s\n0;900;1,5\n60;1\u{a0}011;2\n120;1 234 567;0,25\n",
        "timestamp_s;arrivals;service_mean_s\n0;9e2;1.5\n60;1'011;2.0\n120;12,34,567;.25\n",
        "timestamp_s,arrivals,service_mean_s\n0,９００,1.5\n60,1011.0,2\n120,1234567,0.25\n",
        "timestamp_s,arrivals,mean service (ms)\n0,900,1500\n60,1011,2000 ms\n120,1234567,0.25 s\n",
        "timestamp_s,arrivals,service_mean_s\n0,900 jobs,1.5 s\n60,1011 jobs,2 s\n120,1234567 jobs,250 ms\n",
    ]);
    assert_eq!(read("timestamp_s,arrivals\n0,1.5 K\n60,900\n").counts, [1500.0, 900.0], "as Grafana shortens");
}

#[test]
fn a_number_that_may_be_thousands_or_decimals_is_refused_unless_another_one_tells() {
    for text in [
        "timestamp_s;arrivals\n0;900\n60;1.011\n",
        "timestamp_s;arrivals\n0;900\n60;1,011\n",
        "Time,arrivals\n0,900\n60,1.011\n",
    ] {
        assert!(why(text).starts_with("line 3: \"1"), "{}", why(text));
        assert!(why(text).ends_with("write thousands without a separator"), "{}", why(text));
    }
    assert_eq!(read("timestamp_s,arrivals\n0,900\n60,1.011\n").counts, [900.0, 1.011], "as programs always wrote it");
    assert_eq!(read("timestamp_s;arrivals\n0;1500\n60;1.011\n").counts, [1500.0, 1.011]);
    assert_eq!(read("timestamp_s;arrivals\n0;1,5\n60;1.011\n").counts, [1.5, 1011.0]);
    assert_eq!(read("timestamp_s,arrivals\n0,1.500\n60,1.011\n").counts, [1.5, 1.011], "as programs round");
    let two = why("timestamp_s;arrivals\n0;1,5\n60;2.5\n");
    assert_eq!(two, "line 3: \"2.5\" has another decimal point than the numbers before");
}

#[test]
fn times_are_read_as_dates_and_as_seconds_milliseconds_or_days() {
    are_one(&[
        PLAIN,
        "Time,Value\n1777626000000,900\n1777626060000,1011\n1777626120000,7\n",
        "timestamp_s,arrivals\n1777626000000,900\n1777626060000,1011\n1777626120000,7\n",
        "time_min,arrivals\n0,900\n1,1011\n2,7\n",
        "time_min,arrivals\n0,900\n60 s,1011\n2 min,7\n",
        "Time,jobs\n2026-05-01 09:00:00,900\n2026-05-01 09:01:00,1011\n2026-05-01 09:02:00,7\n",
        "Time,jobs\n2026-05-01T09:00:00.000Z,900\n2026-05-01T11:01:00+02:00,1011\n2026-05-01T09:02:00Z,7\n",
        "Time,jobs\n31.12.2026 23:59,900\n01.01.2027 00:00,1011\n01.01.2027 00:01,7\n",
        "Time,jobs\n12/31/2026 11:59 PM,900\n1/1/2027 12:00 AM,1011\n1/1/2027 12:01 AM,7\n",
        "Time,jobs\n31/12/2026 23:59,900\n01/01/2027 00:00,1011\n01/01/2027 00:01,7\n",
        "Time,jobs\n31 Dec 2026 23:59,900\n1 Jan 2027 00:00,1011\n1 Jan 2027 00:01,7\n",
        "Time,jobs\n\"May 1, 2026 9:00\",900\n\"May 1, 2026 9:01\",1011\n\"May 1, 2026 9:02\",7\n",
        "Date,Time,jobs\n2026-05-01,09:00,900\n2026-05-01,09:01,1011\n2026-05-01,09:02,7\n",
        "Time,jobs\n46143.375,900\n46143.375694444,1011\n46143.376388889,7\n",
    ]);
}

#[test]
fn a_date_that_may_begin_with_the_day_or_the_month_is_refused_where_that_matters() {
    let told = "may begin with the day or the month: write dates as 2026-04-03";
    let text = "Time,jobs\n03/04/2026 00:00,1\n04/04/2026 00:00,2\n";
    assert_eq!(why(text), format!("line 2: \"03/04/2026 00:00\" {told}"));
    assert_eq!(why("Time,jobs\n13/04/2026,1\n04/14/2026,2\n"), format!("line 2: \"13/04/2026\" {told}"));
    let on_one_day = "Time,jobs\n03/04/2026 10:00,1\n03/04/2026 10:01,2\n";
    assert_eq!(read(on_one_day).bin_s, 60.0, "whichever day it was");
    let over_midnight = "Time,jobs\n03/04/2026 23:00,1\n04/04/2026 00:00,2\n04/04/2026 01:00,2\n";
    assert_eq!(read(over_midnight).bin_s, 3600.0, "with the month first there would be a month between them");
}

#[test]
fn columns_that_the_documentation_does_not_name_count_for_nothing_beside_those_that_it_names() {
    are_one(&[
        PLAIN,
        "timestamp_s,arrivals,service,duration,time\n0,900,api-1,60,x\n60,1011,api-1,60,x\n120,7,api-1,60,x\n",
    ]);
}

#[test]
fn exports_of_grafana_and_prometheus_are_read_and_rates_become_arrivals() {
    let counts = [30.0, 60.0, 0.0];
    for text in [
        "\"Time\",\"{queue=\"\"mail\"\"}\"\n2026-05-01 09:00:00,30\n2026-05-01 09:01:00,60\n2026-05-01 09:02:00,0\n",
        "Time,sum(rate(jobs_total[1m]))\n1777626000000,0.5\n1777626060000,1\n1777626120000,0\n",
        "Time,Value\n1777626000000,0.5 req/s\n1777626060000,1 req/s\n1777626120000,0 req/s\n",
        "Time,Jobs per minute\n1777626000000,30\n1777626060000,60\n1777626120000,0\n",
        r#"{"status":"success","data":{"resultType":"matrix","result":[{"metric":{},"values":[[0,"30"],[60,"60"],[120,"0"]]}]}}"#,
    ] {
        let trace = read(text);
        assert_eq!((trace.bin_s, &trace.counts[..]), (60.0, &counts[..]), "{text}");
    }
    assert!(why(r#"{"data":{"result":[]}}"#).ends_with("this has 0"));
}

#[test]
fn what_is_not_clear_is_named_by_its_line_or_its_columns() {
    for (text, told) in [
        ("Time,a,b\n0,1,2\n60,1,2\n", "which of these columns has the arrivals: a, b? Name it arrivals"),
        ("a,b\n0,1\n", "no line names a column timestamp_s, or one that may be it"),
        ("Time,jobs\n0,1\n60,\n120,2\n", "line 3: \"\" is no number of arrivals"),
        ("Time,jobs\n0,1\nsoon,5\n120,2\n", "line 3: \"soon\" is no time"),
        ("Time,jobs\n0,1\n\n2026-05-01,5\n", "line 4: \"2026-05-01\" is written another way than the times before"),
        ("Time,jobs\n0,1\n60,5 min\n", "line 3: \"5 min\" has a unit that arrivals do not have"),
        ("Time,jobs\n0,1\n60,5/s\n", "line 3: \"5/s\" is a rate, or the cells before are"),
        ("Time,jobs\n0,1\n60,5\n180,5\n240,5\n", "line 4 does not follow the one before as evenly as the others do"),
    ] {
        assert_eq!(why(text), told);
    }
}
