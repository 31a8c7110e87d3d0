//! Loads with bursts and rises, and how they are met.

use bravo_scaling::sim::{Backtest, FAMILIES, Making, Report, Trace, World, backtest, simulate};
use bravo_scaling::{Controller, Observation, Settings};

/// The first day of a load to work with.
fn day(family: &str) -> Trace {
    let mut trace = FAMILIES.iter().find(|own| own.name == family).expect("a family").trace(1);
    trace.counts.truncate(5760);
    trace.services.truncate(5760);
    trace
}

fn spares(report: &Report, share: f64) {
    let (ours, theirs) = (&report.ours, &report.reactive);
    assert!(theirs.late_fraction() > 0.02 && report.avoidable_ratio() < 1.0 - share, "{ours:?} {theirs:?}");
    assert!(report.cost_ratio() < 1.1, "{}", report.cost_ratio());
}

#[test]
fn a_load_depends_on_its_seed_alone_and_peaks_at_fourteen_agents() {
    for family in FAMILIES {
        let trace = family.trace(1);
        assert!(trace == family.trace(1) && trace != family.trace(2), "{}", family.name);
        let mut loads: Vec<f64> = trace.counts.windows(20).map(|near| near.iter().sum::<f64>() / 15.0).collect();
        loads.sort_by(f64::total_cmp);
        let peak = loads[loads.len() * 995 / 1000];
        assert!((13.0..16.0).contains(&peak), "{}: {peak}", family.name);
    }
}

#[test]
fn most_late_jobs_of_bursts_without_a_rhythm_are_spared() {
    spares(&backtest(&day("large-bursts"), &Backtest::default()).unwrap(), 0.75);
}

#[test]
fn a_pool_of_a_hundred_agents_meets_bursts_too() {
    let settings = Settings { max: 100, ..Settings::default() };
    let ask = Backtest { settings, making: Making { peak: 70.0, ..Making::default() }, ..Backtest::default() };
    spares(&backtest(&day("large-bursts"), &ask).unwrap(), 0.5);
}

#[test]
fn half_a_minute_of_a_burst_is_believed_as_far_as_the_bursts_before_went_on() {
    let expected = |burst_ticks: u32| {
        let mut controller = Controller::new(Settings::default());
        let mut look = |tick: u32, arrivals| {
            controller.step(&Observation { t: f64::from(tick) * 15.0, arrivals, ..Observation::default() }).p50
        };
        // Without a refit no rhythm is looked for.
        for tick in 0..6000 {
            look(tick, if tick % 100 < burst_ticks { 12 } else { 2 + tick % 3 });
        }
        look(6000, 12);
        look(6001, 12)
    };
    let (short, long) = (expected(2), expected(30));
    assert!(short < 6.0 && long > 12.0, "the base is work for 4 agents, a burst for 16: {short} {long}");
}

#[test]
fn the_first_hour_of_a_pool_seldom_costs_a_tenth_more_than_with_the_plain_rule() {
    let mut reports = Vec::new();
    for family in FAMILIES {
        for (seed, hour) in (0..).zip(family.trace(1).counts.chunks(240).step_by(4)) {
            let trace = Trace { bin_s: 15.0, counts: hour.to_vec(), services: vec![None; hour.len()] };
            let ask = Backtest { making: Making { seed, ..Making::default() }, ..Backtest::default() };
            reports.push(backtest(&trace, &ask).unwrap());
        }
    }
    let dear = reports.iter().filter(|report| report.cost_ratio() > 1.1).count();
    let late = |of: fn(&Report) -> usize| reports.iter().map(of).sum::<usize>();
    let (ours, theirs) = (late(|report| report.ours.late), late(|report| report.reactive.late));
    assert!(dear * 15 <= reports.len() && ours * 2 < theirs, "{dear} of {} hours; {ours} {theirs}", reports.len());
}

#[test]
fn agents_wait_for_rare_bursts_only_once_the_forecast_is_two_hours_old() {
    let minutes = |minute: u32| if minute.is_multiple_of(15) { 60.0 } else { 6.0 };
    let trace = Trace { bin_s: 60.0, counts: (0..180).map(minutes).collect(), services: vec![None; 180] };
    let jobs = trace.jobs(&Making { peak: 0.0, ..Making::default() }).unwrap();
    let world = World { boot_s: 60.0, late_s: 30.0, tick_s: 15.0, min: 2, max: 20 };
    let (mut controller, mut capped) = (Controller::new(Settings::default()), Vec::new());
    simulate(&jobs, &world, 0.0, |seen, _| {
        let advice = controller.tick(seen);
        if advice.why.contains("the forecast is too new to start agents for rare bursts") {
            capped.push(seen.t);
        }
        advice.replicas
    });
    assert!(!capped.is_empty() && capped.iter().all(|t| *t < 7200.0), "{capped:?}");
}
