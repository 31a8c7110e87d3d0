use tokio::sync::{mpsc, oneshot};

use super::*;
use crate::dispatch::{Card, Credit, InLine};

fn state(waiters: Vec<Waiter>, shelves: Vec<Shelf>) -> State {
    let (flow, draws) = (Flow::new(Instant::now()), Draws::new(1));
    State { waiters: waiters.into(), shelves, asked: 0, flow, draws, finished: false }
}

fn line(waiters: Vec<Waiter>) -> (QueueDispatch, State) {
    let queue = Name::parse("queue", "q").unwrap();
    let dispatch = QueueDispatch {
        look: Lease::new(queue.clone(), queue.clone(), 0),
        queue,
        profile: Arc::default(),
        shares: Arc::default(),
        slow_start: Duration::ZERO,
        sticky_wait_ms: 0,
        state: Mutex::new(state(Vec::new(), Vec::new())),
        wake: Notify::new(),
    };
    (dispatch, state(waiters, Vec::new()))
}

fn streamed(name: &str, credit: u32) -> (Waiter, mpsc::Receiver<Delivery>) {
    let (sender, receiver) = mpsc::channel(credit.max(1) as usize);
    let in_line: Arc<InLine> = Arc::default();
    in_line.step_in();
    let card = Card::new(Name::parse("worker", name).unwrap());
    let sticky = Waiter::plain(card, Credit::new(credit), Sink::Stream(sender, in_line));
    (Waiter { is_sticky: true, ..sticky }, receiver)
}

#[test]
fn what_is_there_is_for_all_who_wait() {
    let open: Vec<_> = (0..4).map(|n| streamed(&format!("w-{n}"), 60)).collect();
    let (waiters, _receivers): (Vec<_>, Vec<_>) = open.into_iter().unzip();
    let (line, mut state) = line(waiters);
    let mut draws = Draws::new(4);
    let mut given = std::collections::BTreeMap::new();
    let mut left = 60;
    while left > 0 {
        let chosen = line.choose(&mut state.waiters, &mut draws, None).unwrap();
        let (waiter, jobs) = line.reserve(&mut state, chosen, (left, || None), None).unwrap();
        *given.entry(waiter.card.worker.to_string()).or_insert(0) += jobs;
        left -= u64::from(jobs);
    }
    assert_eq!(given.len(), 4, "{given:?}");
    assert!(given.values().all(|jobs| (10..=20).contains(jobs)), "{given:?}");
}

#[test]
fn where_jobs_flow_fast_a_worker_gets_a_few_at_once_within_its_credit() {
    for (flow, credit, asked) in [(0, 9, 1), (10, 9, 3), (10, 2, 2)] {
        let (waiters, _receivers): (Vec<_>, Vec<_>) = (0..3).map(|n| streamed(&format!("w-{n}"), credit)).unzip();
        let (line, mut state) = line(waiters);
        // Ahead of the clock, so that the flow does not age while this runs.
        let later = Instant::now() + Duration::from_secs(3_600);
        (0..100).for_each(|step| state.flow.gave(flow, later + Duration::from_millis(10) * step));
        assert_eq!(line.reserve(&mut state, 0, (3, || None), None).unwrap().1, asked);
    }
}

#[test]
fn no_partition_waits_behind_the_backlog_of_those_that_are_led_here() {
    let mut shelves: Vec<_> = (0..6).map(|_| Shelf::default()).collect();
    shelves.iter_mut().for_each(|shelf| shelf.told(9));
    let mut counts = [0; 6];
    for asked in 0..240 {
        let (partition, _) = stocked(&shelves, asked, |_| 4, |_| 0, |partition| partition < 2).unwrap();
        shelves[partition].last = asked + 1;
        counts[partition] += 1;
    }
    assert!(counts[2..].iter().all(|count| *count >= 10), "{counts:?}");
    assert!(counts[..2].iter().sum::<i32>() >= 180, "{counts:?}");
}

#[test]
fn a_long_poll_that_waits_alone_asks_for_all_that_it_takes() {
    let (sender, _receiver) = oneshot::channel();
    let card = Card::new(Name::parse("worker", "w").unwrap());
    let (line, mut state) = line(vec![Waiter::plain(card, Credit::new(20), Sink::Once(sender))]);
    let (_, jobs) = line.reserve(&mut state, 0, (1, || None), None).unwrap();
    assert_eq!(jobs, 20, "one job was told of, and more may have come since");
}

#[test]
fn a_long_poll_asks_a_partition_only_for_what_is_more_urgent_than_the_jobs_of_others() {
    for (first, asked) in [(3, 3), (0, 1)] {
        let (sender, _receiver) = oneshot::channel();
        let card = Card::new(Name::parse("worker", "w").unwrap());
        let (line, mut state) = line(vec![Waiter::plain(card, Credit::once(20), Sink::Once(sender))]);
        assert_eq!(line.reserve(&mut state, 0, (11, || Some(first)), None).unwrap().1, asked);
    }
}

#[test]
fn nobody_is_chosen_whose_standing_lets_nothing_through_and_the_rest_is_bounded_by_it() {
    let ((bad, _a), (good, _b)) = (streamed("bad", 10), streamed("good", 10));
    bad.card.quota.renew(|_| 0);
    good.card.quota.renew(|_| 3);
    let (line, mut state) = line(vec![bad, good]);
    let gate = Quota::default();
    gate.renew(|_| 2);
    let mut draws = Draws::new(3);
    let chosen = line.choose(&mut state.waiters, &mut draws, None).unwrap();
    assert_eq!(state.waiters[chosen].card.worker.as_str(), "good");
    let (waiter, jobs) = line.reserve(&mut state, chosen, (100, || None), Some(&gate)).unwrap();
    assert_eq!((jobs, waiter.credit.open(), waiter.credit.asked()), (2, 8, 2));
    let chosen = line.choose(&mut state.waiters, &mut draws, None).unwrap();
    assert!(line.reserve(&mut state, chosen, (100, || None), Some(&gate)).is_none(), "the type's is used up");
    assert_eq!((waiter.card.quota.take(9), state.waiters.len()), (1, 2));
}

#[test]
fn kept_jobs_are_asked_for_by_the_worker_that_they_look_for() {
    let ((other, _a), (own, _b)) = (streamed("other", 1), streamed("own", 1));
    let queue = Name::parse("queue", "q").unwrap();
    other.card.set_slots(&queue, Slots { any: !0b100, alike: 0 });
    own.card.set_slots(&queue, Slots { any: 0b100, alike: 0 });
    let (line, mut state) = line(vec![other, own]);
    let kept = Some(Slots { any: 0b100, alike: 0b100 });
    for seed in 0..20 {
        let chosen = line.choose(&mut state.waiters, &mut Draws::new(seed), kept).unwrap();
        assert_eq!(state.waiters[chosen].card.worker.as_str(), "own");
    }
    state.waiters.retain(|waiter| waiter.card.worker.as_str() == "other");
    assert_eq!(line.choose(&mut state.waiters, &mut Draws::new(1), kept), None);
}

#[test]
fn who_has_no_credit_steps_out_and_who_left_is_gone() {
    let ((spent, _a), (left, b), (waits, _c)) = (streamed("spent", 0), streamed("left", 9), streamed("waits", 9));
    drop(b);
    let mut waiters = VecDeque::from([spent, left, waits]);
    assert!(!QueueDispatch::step_out(&mut waiters));
    assert_eq!(waiters.iter().map(|waiter| waiter.card.worker.as_str()).collect::<Vec<_>>(), ["waits"]);
}

#[tokio::test]
async fn a_pause_that_is_over_wakes_nobody_when_the_last_worker_has_left() {
    let past = Stock::Until(Instant::now() - Duration::from_millis(1));
    let mut shelves = vec![Shelf::default()];
    shelves[0].stock = past;
    let (dispatch, _) = line(Vec::new());
    dispatch.state.lock().shelves = shelves;
    assert!(dispatch.wake_at() > Instant::now());
}
