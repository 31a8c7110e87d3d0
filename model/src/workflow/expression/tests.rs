//! What expressions give, and what they look at.

use super::*;

fn scope() -> Scope {
    let mut scope = Scope::default();
    scope.set("input", br#"{"name":"shop","features":["auth","api"],"n":3,"on":true}"#);
    scope.set_results([("a", Some(Bytes::from_static(br#"{"files":["x","y"],"big":12345678901234}"#))), ("b", None)]);
    scope
}

fn built(json: &str) -> String {
    let bytes = build(&Bytes::copy_from_slice(json.as_bytes()), &scope()).expect("it builds");
    String::from_utf8(bytes.to_vec()).expect("text")
}

#[test]
fn one_expression_keeps_its_type_and_text_around_it_makes_text() {
    assert_eq!(built(r#"{"x":"{{ input.n }}","y":"n={{ input.n }}"}"#), r#"{"x":3,"y":"n=3"}"#);
    assert_eq!(
        built(r#"["{{ tasks.a.result }}","{{input.on}}"]"#),
        r#"[{"big":12345678901234,"files":["x","y"]},true]"#
    );
    assert_eq!(built(r#""{{ input.features | length }}""#), "2");
    assert_eq!(built(r#""{{ input.name }}-{{ input.name }}""#), r#""shop-shop""#);
    assert_eq!(built(r#""got {{ tasks.a.result.files }}""#), r#""got [\"x\",\"y\"]""#);
    assert_eq!(built(r#""{{ input.features | join(';') }};""#), r#""auth;api;""#);
    assert_eq!(built(r#""<b> & {{ '<' }}""#), r#""<b> & <""#);
    assert_eq!(built(r#"[" {{ input.n }}","{{ input.n }}\n"]"#), r#"[" 3","3\n"]"#, "blanks are text");
}

#[test]
fn a_list_that_is_written_out_is_taken_as_it_is() {
    let list = r#"["null",null,1.5,{"a":"{{ input.n }}"}]"#;
    let taken = items(list, &scope()).expect("a list");
    assert_eq!(taken, [r#""null""#, "null", "1.5", r#"{"a":"{{ input.n }}"}"#]);
    assert_eq!(items("[input.n, 4]", &scope()).expect("a list"), ["3", "4"]);
    let many = |count: usize| items(&format!("[{}]", vec!["0"; count].join(",")), &scope()).map(|items| items.len());
    assert_eq!(many(limits::FOREACH_ITEMS_MAX), Ok(limits::FOREACH_ITEMS_MAX));
    assert!(many(limits::FOREACH_ITEMS_MAX + 1).is_err());
    assert_eq!((holds("[]", &scope()), holds("[0]", &scope())), (Ok(false), Ok(true)));
}

#[test]
fn what_is_not_there_is_null_alone_and_an_error_in_text() {
    assert_eq!(built(r#""{{ input.missing }}""#), "null");
    assert_eq!(built(r#""{{ tasks.b.result }}""#), "null");
    assert_eq!(built(r#""{{ input.missing | default(7) }}""#), "7");
    assert!(build(&Bytes::from_static(br#""a{{ input.missing }}""#), &scope()).is_err());
    assert!(build(&Bytes::from_static(br#""{{ input.missing.deeper }}""#), &scope()).is_err());
}

#[test]
fn a_mistake_far_into_a_line_is_refused_like_any_other() {
    assert!(references(&format!("{} \\", "b".repeat(70_000))).is_err());
}

#[test]
fn conditions_and_lists() {
    assert_eq!(holds("'auth' in input.features and input.n > 2", &scope()), Ok(true));
    assert_eq!(holds("input.missing", &scope()), Ok(false));
    assert_eq!(items("tasks.a.result.files", &scope()), Ok(vec![Bytes::from("\"x\""), Bytes::from("\"y\"")]));
    assert_eq!(items("range(3)", &scope()).map(|items| items.len()), Ok(3));
    assert!(items("input.name", &scope()).is_err());
    assert!(items("range(20000)", &scope()).is_err());
}

#[test]
fn numbers_stay_as_they_were_written() {
    let mut scope = scope();
    scope.set("input", br#"{"id": 12345678901234567890123, "n": 3}"#);
    let built = |json: &'static str, scope: &Scope| build(&Bytes::from_static(json.as_bytes()), scope);
    let json = r#"{"a": 98765432109876543210987, "b": 0.12345678901234567890, "{{ 1 }}": "\u007b{ input.n }}",
            "c": ["{{ input.id }}", "{{ input }}", "no. {{ input.id }}"]}"#;
    let expected = r#"{"a": 98765432109876543210987, "b": 0.12345678901234567890, "{{ 1 }}": 3,
            "c": [12345678901234567890123, {"id":12345678901234567890123,"n":3}, "no. 12345678901234567890123"]}"#;
    assert_eq!(built(json, &scope).expect("it builds"), expected);
    assert_eq!(items("[12345678901234567890123]", &scope).expect("a list"), ["12345678901234567890123"]);
    assert_eq!(text("{{ input.id }}", &scope), Ok(Some("12345678901234567890123".into())));
    let mut lax = Scope::by(rules::OLDEST);
    lax.set("input", br#"{"id":12345678901234567890123}"#);
    assert_eq!(built(r#"["{{ input.id }}"]"#, &lax).expect("it builds"), "[1.2345678901234568e+22]");
}

#[test]
fn what_ten_letters_make_may_be_long_and_is_not_written_to_its_end() {
    for json in
        [r#""{{ 'x' * 1000000000 }}""#, r#"["{{ 'x' * 900000 }}", "{{ 'x' * 900000 }}", "and {{ 'x' * 900000 }}"]"#]
    {
        let error = build(&Bytes::from_static(json.as_bytes()), &scope()).expect_err(json);
        assert!(error.contains("fuel") || error.contains(TOO_LONG), "{json}: {error}");
    }
    let long = Value::from(vec![Value::from("x".repeat(1_000)); 10_000]);
    let scope = Scope::default();
    let mut room = scope.room(limits::PAYLOAD_BYTES_MAX);
    assert!(room.json(&long).is_err_and(|error| error.contains(TOO_LONG)));
}

#[test]
fn many_expressions_are_no_more_work_than_one_task_may_be() {
    let scope = scope();
    let many = format!("[{}0]", r#""{{ range(90000) | sum }}","#.repeat(1_000));
    let error = build(&many.into(), &scope).expect_err("seconds on each replica");
    assert!(error.contains("too much work"), "{error}");
    assert!(scope.spent() < limits::TASK_FUEL_MAX + limits::EXPRESSION_FUEL + 1_000);
}

#[test]
fn references_are_found() {
    let found = references("tasks.a.result.x > 1 and input.y and item").expect("it compiles");
    assert_eq!(found.tasks, BTreeSet::from(["a".to_owned()]));
    assert_eq!(found.variables, BTreeSet::from(["input".to_owned(), "item".to_owned()]));
    assert!(references("range(3)").expect("it compiles").variables.is_empty());
    let hyphen = references("tasks['a-b'].result").expect("it compiles");
    assert_eq!((hyphen.all_tasks, hyphen.tasks), (false, BTreeSet::from(["a-b".to_owned()])));
    assert!(references("tasks[input.x].result").expect("it compiles").all_tasks);
    for sliced in ["input.features[1:]", "(input.name | upper)[:2]", "'abc'[:input.n]"] {
        assert_eq!(
            references(sliced).expect("it compiles").variables,
            BTreeSet::from(["input".to_owned()]),
            "{sliced}"
        );
    }
    assert!(references("1 +").is_err());
    assert_eq!(references_of_text("plain"), Ok(None));
    let text = references_of_text("{{ tasks.a.result }} and {{ tasks.b.result }}").expect("it compiles");
    assert_eq!(text.expect("dynamic").tasks.len(), 2);
    assert!(references_of_text("{{ 1 +").is_err());
}
