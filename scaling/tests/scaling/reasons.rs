//! What the sentence says of a pool that shrinks.

use bravo_scaling::{Behaviour, Controller, Observation, Policy, Recommendation, Settings};

/// What is advised at each tick when a pool that was busy has nothing to do any more, and follows the advice.
fn falling_idle(settings: Settings, mut replicas: u32, busy_ticks: u32) -> Vec<Recommendation> {
    let mut controller = Controller::new(settings);
    let advise = |tick: u32| {
        let (t, busy) = (f64::from(tick) * 15.0, if tick < busy_ticks { replicas } else { 0 });
        let seen = Observation { t, busy, queue: 5 * busy, ready: replicas, replicas, ..Observation::default() };
        let advice = controller.tick(&seen);
        replicas = advice.replicas;
        advice
    };
    (0..200).map(advise).skip(busy_ticks as usize).collect()
}

const SLOW: &str = "at first, since the pool may not change faster";

#[test]
fn the_plain_rule_does_not_say_that_the_load_needs_the_agents_which_only_wait_to_go() {
    for policy in [Policy::Reactive, Policy::Predictive] {
        let advice = falling_idle(Settings { policy, max: 10, ..Settings::default() }, 10, 2);
        let why = &advice[3].why;
        assert!(why.starts_with("2 agents: none is busy and no job waits, after 0 % use lately; "), "{why}");
        assert!(why.ends_with(&format!("; 10 {SLOW}")), "{why}");
        assert_eq!(advice.last().map(|last| last.replicas), Some(2));
        for Recommendation { replicas, why, .. } in &advice[3..] {
            assert_eq!(why.contains(&format!("; {replicas} {SLOW}")), *replicas > 2, "{why}");
        }
    }
}

#[test]
fn a_pool_that_is_to_shrink_while_all_are_busy_names_the_use_that_decides() {
    let mut controller = Controller::new(Settings { policy: Policy::Reactive, ..Settings::default() });
    let seen = |t, busy| Observation { t, busy, ready: 10, replicas: 10, ..Observation::default() };
    controller.tick(&seen(0.0, 0));
    let why = controller.tick(&seen(15.0, 10)).why;
    assert!(why.starts_with("4 agents: 10 are busy and no job waits, after 25 % use lately; "), "{why}");
}

#[test]
fn a_pool_that_is_slow_to_shrink_is_not_said_to_be_held_by_its_upper_bound() {
    let behaviour = Some(Behaviour::KUBERNETES);
    let advice = falling_idle(Settings { policy: Policy::Threshold, behaviour, ..Settings::default() }, 20, 2);
    assert!(advice[0].why.ends_with(&format!("a fifth less; 20 {SLOW}")), "{}", advice[0].why);
}

#[test]
fn a_pool_that_a_new_maximum_cuts_at_once_is_not_said_to_change_slowly() {
    let mut controller = Controller::new(Settings { policy: Policy::Reactive, ..Settings::default() });
    let busy = |t| Observation { t, busy: 20, queue: 100, ready: 20, replicas: 20, ..Observation::default() };
    assert_eq!(controller.tick(&busy(0.0)).replicas, 20);
    controller.configure(Settings { max: 5, ..controller.settings().clone() });
    let Recommendation { replicas, why, .. } = controller.tick(&busy(15.0));
    assert_eq!(replicas, 5);
    assert!(why.starts_with("5 agents: ") && why.ends_with("70 % use; the policy allows no more agents"), "{why}");
}

#[test]
fn the_smallest_pool_is_not_said_to_shrink_by_a_fifth() {
    let advice = falling_idle(Settings { policy: Policy::Threshold, ..Settings::default() }, 4, 0);
    assert!(advice[0].why.ends_with("a fifth less"), "{}", advice[0].why);
    assert!(advice[9].why.ends_with("a fifth less, but no fewer than 2"), "{}", advice[9].why);
}
