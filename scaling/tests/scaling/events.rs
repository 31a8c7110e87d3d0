//! Announced events, before a simulated pool.

use bravo_scaling::sim::{Jobs, Making, Run, Trace, World, simulate};
use bravo_scaling::{Behaviour, Controller, Event, Observation, Past, Policy, Settings, State};

const WORLD: World = World { boot_s: 60.0, late_s: 30.0, tick_s: 15.0, min: 0, max: 40 };

fn event(name: &str, from_min: u32, until_min: u32, factor: f64) -> Event {
    Event { name: name.into(), from_s: f64::from(from_min) * 60.0, until_s: f64::from(until_min) * 60.0, factor }
}

/// Jobs of 20 s for so many minutes, as many in each as `count` says.
fn jobs(minutes: u32, count: impl Fn(u32) -> f64) -> Jobs {
    let trace =
        Trace { bin_s: 60.0, counts: (0..minutes).map(count).collect(), services: vec![None; minutes as usize] };
    trace.jobs(&Making { peak: 0.0, ..Making::default() }).expect("jobs")
}

/// Four agents' worth, and `factor` times as much from minute 60 to 80.
fn sale(factor: f64) -> Jobs {
    jobs(120, |minute| if (60..80).contains(&minute) { 12.0 * factor } else { 12.0 })
}

fn told(settings: Settings, events: &[Event]) -> Controller {
    let mut controller = Controller::new(Settings { max: 40, ..settings });
    controller.expect(events.to_vec());
    controller
}

fn run(controller: &mut Controller, jobs: &Jobs) -> (Run, Vec<String>) {
    let mut whys = Vec::new();
    let run = simulate(jobs, &WORLD, 0.4, |seen, _| {
        let advice = controller.tick(seen);
        whys.push(advice.why);
        advice.replicas
    });
    (run, whys)
}

#[test]
fn agents_are_ready_when_an_event_begins_and_go_after_it_under_every_policy() {
    for policy in [Policy::Predictive, Policy::Reactive, Policy::Threshold] {
        let settings = Settings { policy, ..Settings::default() };
        let (unaware, _) = run(&mut told(settings.clone(), &[]), &sale(4.0));
        let (aware, whys) = run(&mut told(settings, &[event("sale", 60, 80, 4.0)]), &sale(4.0));
        assert_eq!(aware.wishes[..230], unaware.wishes[..230], "{policy:?}: nothing is spent long before");
        assert!(aware.wishes[236..320].iter().all(|agents| *agents > 16), "{policy:?}: {:?}", aware.wishes);
        assert!(aware.wishes[470] < 12, "{policy:?}: {:?}", aware.wishes);
        assert!(aware.score.late * 5 < unaware.score.late, "{policy:?}: {:?} {:?}", aware.score, unaware.score);
        let why = &whys[236];
        assert!(why.contains("the event \"sale\" begins in 60 s and is to bring 4 times the usual jobs"), "{why}");
        assert!(whys[280].contains("\"sale\" lasts another 10 min") && !whys[330].contains("sale"), "{}", whys[280]);
    }
}

#[test]
fn an_event_is_scored_by_what_came_and_one_that_is_larger_than_announced_is_followed() {
    for real in [1.0, 3.0, 6.0] {
        let mut controller = told(Settings::default(), &[event("sale", 60, 80, 3.0), event("later", 500, 600, 2.0)]);
        let (run, _) = run(&mut controller, &sale(real));
        let [outcome] = controller.outcomes() else { panic!("{:?}", controller.outcomes()) };
        assert!(outcome.is_over && (outcome.factor().unwrap() / real - 1.0).abs() < 0.05, "{outcome:?}");
        assert!(f64::from(run.wishes[300]) > 4.0 * real.max(3.0), "{real}: {}", run.wishes[300]);
        controller.expect([]);
        assert_eq!(controller.outcomes(), []);
    }
}

#[test]
fn a_burst_sends_the_forecast_away_only_if_it_was_not_announced() {
    let ticks_away = |boot_s: f64, announced: Option<(f64, f64)>| {
        let settings = Settings { tick_s: 1.0, boot_s, service_s: 2.0, ..Settings::default() };
        let usual = (0..300).map(|tick| (tick % 4 == 0).into()).collect();
        let past = Past { ticks: usual, ..State::new(&settings).past(1.0) };
        let mut controller = Controller::resume(settings.clone(), State::of_past(&settings, &past));
        controller.expect(announced.map(|(from_s, until_s)| Event {
            name: "sale".into(),
            from_s,
            until_s,
            factor: 16.0,
        }));
        let seen = |t: u32| Observation {
            t: t.into(),
            arrivals: 5 * u32::from((43..55).contains(&t)),
            ..Observation::default()
        };
        (0..300).filter(|t| controller.tick(&seen(*t)).fallback).count()
    };
    assert!(ticks_away(8.0, None) > 100);
    assert!(ticks_away(8.0, Some((0.0, 1000.0))) > 100, "a long event excuses no burst in its middle");
    for boot_s in [1.0, 3.0, 8.0, 20.0] {
        assert_eq!(ticks_away(boot_s, Some((41.0, 61.0))), 0, "{boot_s}");
    }
}

#[test]
fn events_that_overlap_add_their_surplus_and_share_what_came() {
    let mut controller = told(Settings::default(), &[event("a", 60, 80, 2.0), event("b", 60, 80, 3.0)]);
    let (_, whys) = run(&mut controller, &sale(4.0));
    assert!(whys[238].contains("\"b\" begins in 30 s and together with 1 more is to bring 4 times"), "{}", whys[238]);
    let factors: Vec<f64> = controller.outcomes().iter().map(|outcome| outcome.factor().unwrap().round()).collect();
    assert_eq!(factors, [2.0, 3.0]);
}

#[test]
fn the_forecast_shows_an_event_a_quarter_of_an_hour_ahead() {
    let mut controller = told(Settings::default(), &[event("sale", 60, 80, 3.0)]);
    run(&mut controller, &jobs(50, |_| 12.0));
    for point in controller.predict_load() {
        let (load, agents) = if point.in_s > 615.0 { (10.0..15.0, 13..20) } else { (2.5..6.0, 4..11) };
        assert!(load.contains(&point.p50) && agents.contains(&point.agents), "{point:?}");
    }
}

#[test]
fn an_event_is_not_expected_again_in_the_next_round_of_a_season() {
    // Rounds of four hours; the event is in the fifth, and the jobs end ten minutes before its time in the sixth.
    let wave = |minute: u32| 12.0 + 8.0 * (f64::from(minute) * std::f64::consts::TAU / 240.0).sin();
    let forecast = |factor: f64, events: &[Event]| {
        let mut controller = told(Settings::default(), events);
        let count = |minute| wave(minute) * if (1000..1040).contains(&minute) { factor } else { 1.0 };
        let jobs = jobs(1240, count);
        run(&mut controller, &jobs);
        let remembered: f64 = controller.state().history.ticks().sum();
        assert!(jobs.arrivals.len() as f64 - remembered < 20.0, "the history keeps what really came");
        (controller.predict_load()[4].p90, controller.outcomes().first().and_then(|outcome| outcome.factor()))
    };
    let (plain, unaware) = (forecast(1.0, &[]).0, forecast(4.0, &[]).0);
    let (aware, factor) = forecast(4.0, &[event("sale", 1000, 1040, 3.0)]);
    assert!((aware / plain - 1.0).abs() < 0.1 && (unaware / plain - 1.0).abs() > 0.1, "{plain} {aware} {unaware}");
    assert!((factor.unwrap() - 4.0).abs() < 0.3, "the usual load follows the season: {factor:?}");
}

#[test]
fn another_controller_goes_on_in_the_middle_of_an_event() {
    let events = [event("sale", 60, 80, 3.0)];
    let mut controller = told(Settings::default(), &events);
    let run = simulate(&sale(3.0), &WORLD, 0.0, |seen, _| {
        if seen.t == 70.0 * 60.0 {
            let bytes = postcard::to_vec(&(controller.state(), &controller.state().events)).unwrap();
            let (mut state, beside): (State, _) = postcard::from_bytes(&bytes).unwrap();
            state.events = beside;
            controller = Controller::resume(controller.settings().clone(), state);
            controller.expect(events.clone());
        }
        controller.tick(seen).replicas
    });
    assert!(run.wishes[280..320].iter().all(|agents| (13..26).contains(agents)), "{:?}", &run.wishes[280..320]);
    assert!((controller.outcomes()[0].came - 720.0).abs() < 1.0, "{:?}", controller.outcomes());
}

#[test]
fn an_event_wakes_an_empty_pool_and_keeps_to_the_limits_of_the_policy() {
    let mut empty = told(Settings { min: 0, ..Settings::default() }, &[event("", 60, 80, 3.0)]);
    let (woken, whys) = run(&mut empty, &jobs(120, |_| 0.0));
    assert_eq!([200, 236, 319, 400].map(|tick| woken.wishes[tick]), [0, 1, 1, 0]);
    assert!(whys[236].starts_with("1 agent: an announced event begins"), "{}", whys[236]);
    assert!(whys[236].ends_with("but none are usual: raise the policy's min to have agents ready"), "{}", whys[236]);
    assert_eq!(empty.outcomes()[0].factor(), None);
    for policy in [Policy::Predictive, Policy::Reactive] {
        let slow = Settings { policy, behaviour: Some(Behaviour::KUBERNETES), ..Settings::default() };
        let (run, _) = run(&mut told(slow, &[event("sale", 60, 80, 100.0)]), &sale(1.0));
        assert!(run.wishes.windows(2).all(|pair| pair[1] <= 2 * pair[0]) && run.wishes[245] == 40, "{:?}", run.wishes);
    }
}

#[test]
fn events_out_of_all_bounds_do_no_harm() {
    let wild = [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, -1.0, 1e300];
    let of = |from_s, until_s| wild.map(|factor| Event { name: String::new(), from_s, until_s, factor });
    let events: Vec<Event> = wild.iter().flat_map(|from| wild.iter().flat_map(|until| of(*from, *until))).collect();
    let mut controller = told(Settings::default(), &events);
    for tick in 0..50 {
        let advice = controller.tick(&Observation { t: f64::from(tick) * 15.0, arrivals: 3, ..Observation::default() });
        assert!((2..=40).contains(&advice.replicas));
    }
    assert!(controller.predict_load().iter().all(|point| point.p90.is_finite()));
}
