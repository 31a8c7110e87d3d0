//! The bounds of what expressions may make and do.

use super::*;

fn run(source: &str) -> Result<String, String> {
    let list = || Value::from(vec![Value::from("x"), Value::from(2)]);
    let scope = Value::from(BTreeMap::from([("a", list()), ("b", list()), ("n", Value::from(3))]));
    let bounds = Bounds { spent: &Cell::default(), is_checked: true };
    Program::new(source)?.run(&scope, bounds).map(|value| value.to_string())
}

#[test]
fn comparisons_are_what_they_are_in_jinja() {
    for source in [
        "a == b",
        "a != n",
        "n < 4 and n <= 3",
        "n > 2 and n >= 3",
        "'x' in a",
        "'y' not in a",
        "n in range(4)",
        "a is eq(b)",
        "[1.26] | map('round', 1) | first == 1.3",
        "n ** 2 == 9 and 2 ** 100 == 1267650600228229401496703205376",
        "n * 2 == 6 and 1.5 * 2 == 3.0 and 'ab' * 2 == 'abab'",
        "[1, 2] | select('>', 1) | list == [2]",
        "not (n == 4)",
        "(n == 3) == true",
        "missing == none or true",
    ] {
        assert_eq!(run(source).as_deref(), Ok("True"), "{source}");
    }
    assert_eq!(run("[3, 1, 2] | sort | join(',')").as_deref(), Ok("1,2,3"));
    assert_eq!(run("[3, 1, 3] | unique | length").as_deref(), Ok("2"));
    assert_eq!(run("[{'k': 1}, {'k': 1}] | groupby('k') | length").as_deref(), Ok("1"));
    assert_eq!(run("{'b': 1, 'a': 2} | dictsort | first | first").as_deref(), Ok("a"));
}

#[test]
fn what_has_no_order_is_not_compared() {
    for (source, why) in [
        ("a[0] > 1000", r#"the text "x" and the number 1000 cannot be compared"#),
        ("missing < 100", "a value that is not there and the number 100"),
        ("n >= none", "the number 3 and null"),
        ("a | sort", r#"the text "x" and the number 2"#),
        ("a | max", r#"the text "x" and the number 2"#),
        ("a | select('<', 5) | list", r#"the text "x" and the number 5"#),
        ("[{'k': n}, {}] | sort(attribute='k')", "a value that is not there"),
        ("[[1, a[0]], [1, n]] | min", "the text \"x\" and the number 3"),
        ("{'a': n, 'b': a} | dictsort(by='value')", "the number 3 and a list"),
    ] {
        let error = run(source).expect_err(source);
        assert!(error.contains(why), "{source}: {error}");
    }
    assert_eq!(run("[n, 1.5] | max == 3 and [[1, n], [1, 2]] | min == [1, 2] and 'b' > 'a'").as_deref(), Ok("True"));
    let scope = Value::from(BTreeMap::from([("amount", Value::from("5"))]));
    let by_the_first_rules = Bounds { spent: &Cell::default(), is_checked: false };
    let program = Program::new("amount > 1000").expect("it compiles");
    assert!(program.run(&scope, by_the_first_rules).is_ok_and(|holds| holds.is_true()));
}

#[test]
fn whatever_compares_pays_for_all_that_it_looks_at() {
    let big = format!("[{}]", ["range(90000) | list"; 3].join(", "));
    for source in [
        "BIG == BIG",
        "BIG is eq(BIG)",
        "BIG in [BIG]",
        "[BIG, BIG] | sort",
        "[BIG, BIG] | unique",
        "[BIG, BIG] | max",
        "[BIG] | select('eq', BIG) | list",
        "[{'k': BIG}, {'k': BIG}] | groupby('k')",
    ] {
        let source = &source.replace("BIG", &big);
        let error = run(source).expect_err(source);
        assert!(error.contains("fuel"), "{source}: {error}");
    }
}

#[test]
fn twenty_kilobytes_of_signs_do_not_use_up_the_stack() {
    for (first, more) in
        [("n", "+n"), ("n", "|list"), ("n", ".n"), ("n", " or n"), ("n", "[0]"), ("", "not "), ("", "-")]
    {
        let source = first.to_owned() + &more.repeat(20_000);
        assert!(Program::new(&source).err().is_some_and(|error| error.contains("words")), "{more}");
        assert!(pieces(&format!("a {{{{ {source} }}}}")).is_err(), "{more}");
        let longest = limits::EXPRESSION_WORDS_MAX / 3;
        drop(run(&(first.to_owned() + &more.repeat(longest))));
    }
}

#[test]
fn what_has_no_bounds_is_refused_before_it_is_compiled() {
    for (source, why) in [
        ("[1] * 1000000000000 == [1] * 1000000000000", "repeated"),
        ("([1] + [2]) * 1000000000000 == n", "repeated"),
        ("1 < n < 4", "at once"),
        ("{a: 1}", "keys"),
        ("n | nothing", "unknown filter"),
        ("n is nothing", "unknown test"),
        ("range(9) | map(attribute='x', default=a) | list", "filled up"),
        ("range(9) | map('default', a) | list", "filled up"),
        ("a | batch(100000, a)", "filled up"),
        ("[a] | map('batch', 100000, a) | list", "filled up"),
    ] {
        let error = Program::new(source).err().unwrap_or_else(|| panic!("{source}"));
        assert!(error.contains(why), "{source}: {error}");
    }
    for source in ["n ** 0.5", "2.0 ** n", "n ** -1", "n ** 'x'"] {
        assert!(run(source).is_err_and(|error| error.contains("whole")), "{source}: replicas would differ");
    }
    let statement = pieces("{% set a = [a, a] %}").err().unwrap_or_default();
    assert!(statement.contains("{% … %}"), "{statement}");
    assert!(run("namespace()").is_err() && run("debug()").is_err());
    for source in ["a * 10000000", "10000000 * a", "[a * 10000000] | string", "(a * 10000000) ~ ''"] {
        assert!(run(source).is_err_and(|error| error.contains("cannot be repeated")), "{source}");
    }
}
