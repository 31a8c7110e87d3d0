//! Which JSON stands for an artifact.

use bravo_api::large::{Kept, filled_in, named, named_signal, names_within};

fn kept(path: &str) -> Kept {
    Kept { path: path.into(), version: 2, bytes: false }
}

#[test]
fn only_a_name_with_nothing_beside_it_stands_for_an_artifact() {
    assert_eq!(named(br#" { "$artifact": {"version": 2, "path": "runs/b"}}"#), Some(kept("runs/b")));
    let plain = Kept { bytes: true, ..kept("runs/a \"b\"") };
    assert_eq!(named(&plain.name()), Some(plain));
    for other in [
        r#"{"$artifact": {"path": "runs/a", "version": 2}, "more": 1}"#,
        r#"{"$artifact": {"path": "runs/a", "version": 2, "more": 1}}"#,
        r#"{"$artifact": {"path": "secret", "version": 2}}"#,
        r#"{"$artifact": {"path": "runs/../../other/secret", "version": 2}}"#,
        r#"{"$artifact": "a"}"#,
        r#"[["a", 2]]"#,
        "null",
    ] {
        assert_eq!(named(other.as_bytes()), None, "{other}");
    }
}

#[test]
fn names_within_a_value_count_outside_of_text_and_for_what_libraries_keep() {
    let name = |path| String::from_utf8_lossy(&kept(path).name()).into_owned();
    let quoted = serde_json::Value::from(name("runs/quoted"));
    let text = |a: &str, b: &str| format!(r#"{{"a": [1.50, {a}], "b": {b}, "c": {quoted}, "d": {}}}"#, name("secret"));
    let given = text(&name("runs/1"), &name("arguments/2"));
    let values = names_within(given.as_bytes()).into_iter().map(|(place, kept)| (place, kept.path.into()));
    assert_eq!(filled_in(given.as_bytes(), &values.collect::<Vec<_>>()), text("runs/1", "arguments/2"));
}

#[test]
fn a_signal_names_only_what_was_kept_for_its_run() {
    assert!(named_signal("j0-1", &kept("runs/j0-1/signals/a").name()).is_some());
    assert!(named_signal("j0-1", &kept("runs/j0-2/signals/a").name()).is_none());
    assert!(named_signal("j0-1", &kept("runs/j0-1/result").name()).is_none());
}
