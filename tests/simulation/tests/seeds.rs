//! The simulation as each change must pass it.

#![allow(clippy::unwrap_used, reason = "a test's helpers may panic")]

use std::process::Command;

/// Whether `simulate` is content, and what it prints.
fn simulate(arguments: &[&str]) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_simulate")).args(arguments).output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn fifty_clusters_keep_their_promises_through_all_faults() {
    let (is_good, said) = simulate(&["--seeds", "50"]);
    assert!(is_good && said.contains("0 of 50 seeds failed"), "{said}");
    assert!(said.contains("deliveries to webhooks") && said.contains("cold chunks"), "{said}");
}

#[test]
fn clusters_are_founded_under_faults() {
    let (is_good, said) = simulate(&["--founding", "--seeds", "20"]);
    assert!(is_good && said.contains("minorities kept down"), "{said}");
}

#[test]
fn a_seed_gives_the_same_bytes_twice() {
    let journal = |left_open: &str| {
        let line = format!("exec \"$0\" --seed 2 --journal {left_open}");
        let output = Command::new("sh").args(["-c", &line, env!("CARGO_BIN_EXE_simulate")]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let (first, second) = (journal(""), journal("3</dev/null 7</dev/null"));
    assert!(first.lines().count() > 300 && first.contains("\ndigest "), "{first}");
    assert_eq!(first.lines().zip(second.lines()).find(|(first, second)| first != second), None);
}

#[test]
fn a_planted_bug_is_found_and_its_job_has_a_story() {
    let (is_found, said) = simulate(&["--plant", "TokenDoesNotGrow"]);
    assert!(is_found, "{said}");
    let seed = said.split_once("by seed ").unwrap().1.split_once(':').unwrap().0;
    let (is_good, story) = simulate(&["--plant", "TokenDoesNotGrow", "--seed", seed]);
    assert!(!is_good && story.contains("FAULT") && story.contains("token"), "{story}");
}
