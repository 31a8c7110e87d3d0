//! Crowds of runs that sleep, and of workflows' timers.

use super::*;
use crate::label::Label;
use crate::run::Park;
use crate::table::due;
use crate::workflow::TemplateRef;

/// Rows of a crowd.
const ROWS: u64 = (2 * PATIENCE * SWEEP) as u64;

impl World {
    /// How long from now the timer of this number in a crowd takes: they end in no order, within 400 ms.
    fn scattered_ms(&self, n: u64) -> u64 {
        AT + n * 7_919 % 400 - self.at
    }

    fn sleeping_runs(&mut self) {
        self.crowd_of(2 * PATIENCE, |_, _| {});
        while let jobs = self.leases_as(500, |lease| lease.queue = name("crowd")).jobs
            && !jobs.is_empty()
        {
            let park = |job: &crate::reply::LeasedJob| Park {
                seq: job.seq,
                token: job.token,
                waits: vec![pause("nap", self.scattered_ms(job.seq))],
                cleans_up: false,
                knows_of_cancel: false,
            };
            self.quick(Command::Park(jobs.iter().map(park).collect()));
        }
    }

    fn sleeping_workflows(&mut self, with: impl Fn(u64, &mut NewWorkflow)) {
        for first in (0..ROWS).step_by(20) {
            let times: Vec<u64> = (first..first + 20).map(|n| self.scattered_ms(n)).collect();
            self.sleeper_with(times, |new| with(first, new));
        }
    }

    fn has_succeeded(&self, workflow: u64) -> bool {
        view::workflow(&self.rows, workflow).is_none_or(|of| of.status == Status::Succeeded)
    }
}

fn template(text: &str) -> Option<TemplateRef> {
    Some(TemplateRef { name: name(text), version: 1, labels: None })
}

#[test]
fn what_is_due_amid_sleeping_runs_or_workflows_overtakes_them_once_their_rows_have_labels() {
    let crowds: [fn(&mut World); 2] = [World::sleeping_runs, |world| world.sleeping_workflows(|_, _| {})];
    for crowd in crowds {
        let ready = [rules::LABELLED_TIMERS - 1, rules::LABELLED_TIMERS].map(|rules| {
            let mut world = world(rules);
            crowd(&mut world);
            ready_amid(world, PATIENCE + 3)
        });
        assert!(ready[0] < 220 && ready[1] == 400, "{ready:?}");
    }
}

#[test]
fn a_deadline_and_a_run_of_another_project_overtake_amid_a_crowd_and_many_of_its_own_beyond_its_end() {
    let mut world = world(rules::LABELLED_TIMERS);
    world.sleeping_runs();
    let mut parked = |project, wakes_at, deadline: Option<Time>| {
        let seq = world.add(|job| {
            (job.queue, job.project, job.deadline) = (name("crowd"), name(project), deadline.map(When::At));
        });
        world.leases_as(1, |lease| lease.queue = name("crowd"));
        world.park(seq, vec![pause("nap", wakes_at - world.at)]).expect("parked");
        seq
    };
    let amid = [parked("other", AT + 390, None), parked("p", 2 * AT, Some(AT + 390))];
    let beyond: Vec<u64> = (0..200).map(|_| parked("p", AT + 500, None)).collect();
    world.at = AT + 400;
    world.ticks(PATIENCE + 5);
    assert_eq!(amid.map(|seq| world.job(seq).state), [JobState::Ready, JobState::Dead]);
    world.at = AT + 500;
    world.ticks(1);
    assert!(beyond.iter().all(|seq| world.job(*seq).state == JobState::Ready));
    world.finish();
}

#[test]
fn so_do_workflows_of_another_template_amid_those_of_many_projects() {
    let mut world = world(rules::LABELLED_TIMERS);
    world.sleeping_workflows(|n, new| (new.template, new.project) = (template("crowd"), name(&format!("p{n}"))));
    let workflows = [("other", 390, 1), ("crowd", 500, 200)].map(|(of, ms, timers)| {
        world.sleeper_with(vec![AT + ms - world.at; timers], |new| new.template = template(of))
    });
    world.at = AT + 400;
    world.ticks(PATIENCE + 5);
    assert_eq!(workflows.map(|seq| world.has_succeeded(seq)), [true, false]);
    world.at = AT + 500;
    world.ticks(1);
    assert!(world.has_succeeded(workflows[1]));
    world.finish();
}

#[test]
fn only_the_newer_rules_label_timers_and_a_workflow_that_is_over_is_a_removal() {
    for mut world in World::by_all_rules().skip(rules::RUNS as usize - 1) {
        let run = world.leased(|_| {});
        world.park(run, vec![pause("nap", 5_000)]).expect("parked");
        world.sleeper(6_000, Some(When::In(7_000)));
        let over = world.sleeper_with([8_000], |new| new.retention_ms = 9_000);
        world.ask(Command::CancelWorkflow(over));
        let labels = world.rows.iter().filter_map(|(key, value)| {
            let (_, kind, _) = table::split_due(key).filter(|_| key.tag() == tag::DUE)?;
            Some((kind, Label::read(&world.rows, key, value).map(|label| label == Label::Removal)))
        });
        let is_new = rules::of(&world.rows).number >= rules::LABELLED_TIMERS;
        let expected = [(due::WAITS, false), (due::TASK, false), (due::WORKFLOW, false), (due::WORKFLOW, true)];
        assert_eq!(labels.collect::<Vec<_>>(), expected.map(|(kind, is_removal)| (kind, is_new.then_some(is_removal))));
    }
}

#[test]
fn a_few_deadlines_that_take_a_tick_each_stay_in_order() {
    let mut world = world(rules::COUNTED_CLEARING);
    let count = u64::from(PATIENCE_TICKS) + 5;
    for n in 0..count {
        world.sleeper_with(vec![10 * AT; 1_000], |new| new.deadline = Some(When::At(AT + n)));
    }
    world.at = AT + 100;
    for done in 1..=count {
        assert_eq!(world.ask(Command::Tick), Reply::Swept { done: 1, more: done < count });
        assert_eq!(view::workflow(&world.rows, done).map(|of| of.status), Some(Status::Failed));
    }
}
