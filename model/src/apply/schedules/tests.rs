use bytes::Bytes;

use super::ticks::told_of_tick;
use crate::command::{Command, NewJob};
use crate::schedule::{NewSchedule, Overlap, Run, Schedule, ScheduleRow, Target};
use crate::testing::{World, name, new_job, refusal, task};
use crate::workflow::{NewWorkflow, Plan};
use crate::{Code, Reply, rules, view};

fn every_second(overlap: Overlap) -> NewSchedule {
    NewSchedule {
        name: name("s"),
        cron: "* * * * * *".into(),
        timezone: "UTC".into(),
        overlap,
        catch_up_ms: 10_000,
        paused: None,
        target: Target::Job(Box::new(new_job())),
        source: Bytes::new(),
    }
}

impl World {
    fn put_schedule(&mut self, new: NewSchedule) {
        assert!(matches!(self.ask(Command::PutSchedule(Box::new(new))), Reply::SchedulePut { .. }));
    }

    fn schedule_row(&self) -> ScheduleRow {
        view::schedule(&self.rows, &name("s")).expect("the schedule is there").0
    }

    fn schedule(&self) -> Schedule {
        self.schedule_row().first
    }
}

#[test]
fn a_queue_that_drains_or_is_full_takes_no_runs() {
    for mut world in World::by_all_rules() {
        world.put_schedule(every_second(Overlap::Allow));
        let full = || crate::QueueConfig { max_ready: 2, ..Default::default() };
        world.set(full());
        (0..4).for_each(|_| world.tick(1_000));
        assert_eq!((world.schedule().runs, world.schedule().skipped), (2, 2));
        world.lease(2);
        world.switch(full(), false, true);
        world.tick(1_000);
        assert_eq!((world.schedule().runs, world.schedule().skipped), (2, 3));
    }
}

#[test]
fn each_tick_starts_one_run_whoever_asks_how_often() {
    for mut world in World::by_all_rules() {
        world.put_schedule(every_second(Overlap::Allow));
        for _ in 0..3 {
            world.tick(1_000);
            world.tick(0);
        }
        assert_eq!((world.schedule().runs, world.lease(9).len()), (3, 3));
        let job = world.job(1);
        let told = format!(r#"{{"schedule":"s","scheduled_at_ms":{}}}"#, 1_001_000);
        assert_eq!(job.metadata, told);
        assert_eq!(world.schedule().last_run, Some(Run::Job(3)));
    }
}

#[test]
fn what_a_job_says_itself_is_not_said_otherwise() {
    let told = |metadata: &'static str| told_of_tick(&metadata.into(), &name("s"), 7);
    assert_eq!(told(r#"{"schedule":"mine","x":1}"#), r#"{"schedule":"mine","x":1,"scheduled_at_ms":7}"#);
    assert_eq!(told(r#"{"schedule":1,"scheduled_at_ms":2}"#), r#"{"schedule":1,"scheduled_at_ms":2}"#);
    assert_eq!(told(""), r#"{"schedule":"s","scheduled_at_ms":7}"#);
}

#[test]
fn what_is_late_is_caught_up_within_the_window_and_no_further() {
    for mut world in World::by_all_rules() {
        let mut new = every_second(Overlap::Allow);
        new.catch_up_ms = 2_500;
        world.put_schedule(new);
        world.tick(60_000);
        assert_eq!(world.lease(99).len(), 3, "the ticks of the last 2.5 s");
        let schedule = world.schedule();
        assert_eq!((schedule.runs, schedule.missed), (3, 1));
        assert!(schedule.next.is_some_and(|next| next > world.at));
    }
}

#[test]
fn overlap_is_skipped_or_queued() {
    for mut world in World::by_all_rules() {
        world.put_schedule(every_second(Overlap::Skip));
        world.tick(3_000);
        let first = world.lease(9);
        assert_eq!((first.len(), world.schedule().skipped), (1, 2));
        world.ack(first[0]).expect("acked");
        world.put_schedule(every_second(Overlap::Queue));
        world.tick(1_000);
        world.tick(1_000);
        let second = world.lease(9);
        assert_eq!((second.len(), world.schedule().queued), (1, 1));
        world.ack(second[0]).expect("acked");
        world.tick(500);
        assert_eq!((world.lease(9).len(), world.schedule().queued), (1, 0));
    }
}

#[test]
fn runs_that_wait_for_a_paused_schedule_are_not_looked_at_until_it_goes_on() {
    for mut world in World::by_all_rules() {
        world.put_schedule(every_second(Overlap::Queue));
        world.tick(2_000);
        let pause = |paused| Command::PauseSchedule { name: name("s"), paused };
        world.ask(pause(true));
        world.put_schedule(NewSchedule { paused: Some(true), ..every_second(Overlap::Queue) });
        world.tick(1_000);
        assert_eq!((world.schedule().queued, world.schedule().look_at), (1, None));
        let first = world.lease(9);
        world.ack(first[0]).expect("acked");
        world.ask(pause(false));
        world.tick(500);
        assert_eq!(world.lease(9).len(), 1);
    }
}

#[test]
fn the_same_put_again_loses_no_run_and_runs_know_their_ticks() {
    for mut world in World::by_all_rules() {
        world.put_schedule(every_second(Overlap::Queue));
        for _ in 0..3 {
            world.tick(1_000);
        }
        // The fourth tick is due when it is put again.
        world.at += 1_250;
        world.put_schedule(every_second(Overlap::Queue));
        assert_eq!((world.schedule().runs, world.schedule().queued), (1, 3));
        for tick in [1_001_000, 1_002_000, 1_003_000, 1_004_000] {
            let job = world.lease(1)[0];
            let told = format!(r#"{{"schedule":"s","scheduled_at_ms":{tick}}}"#);
            assert_eq!((world.job(job).metadata, world.schedule().last), (told.into(), Some(tick)));
            world.ack(job).expect("acked");
            world.tick(500);
        }
        let (skipped, queued) = (world.schedule().skipped, world.schedule().queued);
        assert!(skipped == 0 && queued > 0);
        world.put_schedule(every_second(Overlap::Skip));
        assert_eq!((world.schedule().skipped, world.schedule().queued), (queued.into(), 0), "none goes uncounted");
    }
}

#[test]
fn a_schedule_that_catches_up_nothing_still_runs_on_time() {
    for mut world in World::by_all_rules() {
        world.put_schedule(NewSchedule { catch_up_ms: 0, ..every_second(Overlap::Allow) });
        for _ in 0..4 {
            world.tick(1_007);
        }
        assert_eq!((world.schedule().runs, world.schedule().missed), (4, 0));
        world.tick(9_000);
        assert!(world.schedule().missed > 0 && world.schedule().runs <= 6);
    }
}

#[test]
fn a_workflow_is_started_whole() {
    for mut world in World::by_all_rules() {
        let workflow = NewWorkflow {
            name: "nightly".into(),
            project: name("p"),
            template: None,
            input: Bytes::from_static(b"{}"),
            deadline: None,
            retention_ms: 1_000_000,
            plan: Plan { tasks: vec![task("a", &[])], on_failure: None },
        };
        let mut new = every_second(Overlap::Skip);
        new.target = Target::Workflow(Box::new(workflow));
        new.source = Bytes::from_static(br#"{"metadata":{"a":1},"name":"nightly"}"#);
        world.put_schedule(new);
        world.tick(1_000);
        let told = format!(r#"{{"a":1,"schedule":"s","scheduled_at_ms":{}}}"#, world.schedule().last.unwrap());
        let has_metadata = rules::of(&world.rows).number >= rules::SCHEDULED_METADATA;
        assert_eq!(view::workflow_metadata(&world.rows, 1), if has_metadata { told.as_str() } else { "" });
        assert_eq!(world.schedule().last_run, Some(Run::Workflow(1)));
        assert_eq!(world.lease(9).len(), 1);
    }
}

#[test]
fn pause_delete_and_what_is_not_there() {
    for mut world in World::by_all_rules() {
        world.put_schedule(every_second(Overlap::Allow));
        world.ask(Command::PauseSchedule { name: name("s"), paused: true });
        world.put_schedule(NewSchedule { catch_up_ms: 20_000, ..every_second(Overlap::Allow) });
        world.tick(5_000);
        assert!(world.lease(9).is_empty(), "a change that says nothing of it does not end the pause");
        world.ask(Command::PauseSchedule { name: name("s"), paused: false });
        world.tick(1_000);
        assert_eq!(world.lease(9).len(), 1, "what it missed while it was paused stays missed");
        assert_eq!(world.ask(Command::DeleteSchedule(name("s"))), Reply::Done);
        assert_eq!(refusal(&world.ask(Command::DeleteSchedule(name("s")))), Some(Code::NotFound));
        world.tick(5_000);
        assert!(world.lease(9).is_empty());
        assert!(view::schedules(&world.rows).is_empty());
    }
}

#[test]
fn a_put_replaces_the_whole_and_keeps_what_was_counted() {
    for mut world in World::by_all_rules() {
        world.put_schedule(every_second(Overlap::Allow));
        world.tick(1_000);
        let target = Target::Job(Box::new(NewJob { priority: 9, ..new_job() }));
        let new = NewSchedule { cron: "* * * * *".into(), target, ..every_second(Overlap::Allow) };
        assert_eq!(world.ask(Command::PutSchedule(Box::new(new))), Reply::SchedulePut { created: false });
        world.tick(1_000);
        assert_eq!(world.schedule().runs, 1);
        world.tick(18_000);
        assert_eq!((world.schedule().runs, world.job(2).priority), (2, 9));
    }
}

#[test]
fn by_the_first_rules_what_never_ticks_is_refused_and_later_it_waits_for_another_calendar() {
    for (world, refused) in World::by_all_rules().zip([Some(Code::InvalidArgument), None]) {
        let mut world = world;
        let bad = NewSchedule { cron: "0 0 30 2 *".into(), ..every_second(Overlap::Allow) };
        assert_eq!(refusal(&world.ask(Command::PutSchedule(Box::new(bad)))), refused);
        assert_eq!(view::next_due(&world.rows), None);
        assert_eq!(view::ticks_wanted(&world.rows, None, 9), [], "nobody is asked again and again");
    }
}

#[test]
fn a_tick_that_the_schedule_has_not_come_to_is_left_to_it() {
    let mut world = World::new();
    world.raise(crate::rules::SCHEDULE_HISTORY);
    world.ask(Command::PutSchedule(Box::new(every_second(Overlap::Allow))));
    let (before, after) = (world.at - 1_000, world.at + 1_000);
    world.at += 2_000;
    assert_eq!(world.ask(Command::RunSchedule { name: name("s"), tick: Some(after) }), Reply::Done);
    for repeated in [false, true] {
        let reply = world.ask(Command::RunSchedule { name: name("s"), tick: Some(before) });
        assert!(matches!(reply, Reply::ScheduleRun { duplicate, .. } if duplicate == repeated), "{reply:?}");
    }
    assert_eq!(view::schedule_runs(&world.rows, &name("s"), u64::MAX, 9).len(), 1);
}
