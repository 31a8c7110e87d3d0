//! Trees of workflows that are larger than what one command goes over.

use std::collections::BTreeMap;

use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::undo::part;
use super::*;
use crate::workflow::Workflow;
use crate::{invariant, row, rules};

const ROOT: u64 = 1;

fn each(items: u32, task: NewTask) -> NewTask {
    NewTask { foreach: Some(format!("range({items})")), max_parallel: Some(items), ..task }
}

fn pause(seq: u64, paused: bool) -> Command {
    Command::PauseWorkflow { seq, paused }
}

impl World {
    fn with_tree(tasks: Vec<NewTask>) -> Self {
        let mut world = Self::new();
        world.raise(rules::LAGGING_PARTS);
        world.start(new(tasks));
        world
    }

    fn workflows(&self) -> Vec<Workflow> {
        (ROOT..).map_while(|seq| view::workflow(&self.rows, seq)).collect()
    }

    /// As if each workflow had so many tasks that one command goes over two of them, and a tick over one.
    fn inflate(&mut self) {
        for workflow in self.workflows() {
            let large = Workflow { parts: limits::WORKFLOW_PARTS_MAX / 2, ..workflow };
            self.rows.insert(table::by_seq(tag::WORKFLOW, large.seq), postcard::to_vec(&large).unwrap().into());
        }
    }

    fn lags(&self) -> bool {
        row::front(&self.rows, &table::key(tag::LAGGING, &[])).is_some()
    }

    fn get_in_step(&mut self) {
        while view::next_due(&self.rows).is_some_and(|due| due <= self.at + 1) {
            self.tick(1);
        }
    }

    fn statuses(&self) -> Vec<Status> {
        self.workflows().iter().map(|workflow| workflow.status).collect()
    }

    fn ready(&self) -> u64 {
        view::queue(&self.rows, &name("q")).expect("it is there").open
    }
}

/// Workflows 2 to 4 with one job each.
fn three_parts() -> World {
    let mut world = World::with_tree(vec![each(3, part("part", &[], vec![task("job", &[])]))]);
    world.inflate();
    world
}

#[test]
fn one_command_stops_a_bounded_part_of_a_tree_and_other_timers_come_between_the_rest() {
    let (parts, jobs) = (44, 1_000);
    for (rules, left) in [(rules::LAGGING_PARTS - 1, 0), (rules::LAGGING_PARTS, 4_000)] {
        let mut world = World::new();
        world.raise(rules);
        world.check = false;
        world.start(new(vec![each(parts, part("part", &[], vec![each(jobs, task("job", &[]))]))]));
        world.get_in_step();
        assert_eq!(world.ready(), u64::from(parts * jobs));
        let other = world.add(|job| (job.queue, job.run_at) = (name("other"), Some(When::In(2))));
        world.ask(Command::CancelWorkflow(ROOT));
        assert_eq!((world.status(ROOT), world.ready()), (Status::Cancelled, left));
        world.tick(2);
        assert_eq!((world.state(other), world.ready()), (Some(JobState::Ready), left.saturating_sub(1_000)));
        world.get_in_step();
        assert_eq!(world.ready(), 0);
        assert!(world.statuses().iter().all(|status| *status == Status::Cancelled));
    }
}

#[test]
fn a_part_that_is_paused_right_after_the_whole_was_resumed_stays_so() {
    let mut world = three_parts();
    world.ask(pause(ROOT, true));
    assert_eq!(world.ready(), 2);
    world.get_in_step();
    assert_eq!(world.ready(), 0);
    world.ask(pause(ROOT, false));
    assert_eq!(world.status(4), Status::Paused);
    world.ask(pause(4, true));
    world.get_in_step();
    assert_eq!(world.statuses(), [Status::Running, Status::Running, Status::Running, Status::Paused]);
}

#[test]
fn parts_are_stopped_although_the_workflow_above_is_gone() {
    let mut world = World::new();
    world.raise(rules::LAGGING_PARTS);
    world.start(NewWorkflow { retention_ms: 0, ..new(vec![each(3, part("part", &[], vec![task("job", &[])]))]) });
    world.inflate();
    world.ask(Command::CancelWorkflow(ROOT));
    world.tick(0);
    assert_eq!((view::workflow(&world.rows, ROOT), world.ready()), (None, 2));
    world.get_in_step();
    assert_eq!(world.ready(), 0);
}

#[test]
fn a_retry_waits_for_parts_that_lag_and_one_that_it_does_not_reach_waits_for_its_workers() {
    let mut world = three_parts();
    let held = world.ids();
    world.ask(Command::CancelWorkflow(ROOT));
    world.dead(&held[0].0);
    assert_eq!(refusal(&world.ask(Command::RetryWorkflow(ROOT))), Some(Code::Conflict));
    world.get_in_step();
    world.ask(Command::RetryWorkflow(ROOT));
    world.tick(0);
    assert_eq!(world.statuses(), [Status::Running, Status::Running, Status::Cancelled, Status::Cancelled]);
    world.dead(&held[1].0);
    world.done(&held[2].0, "1");
    world.tick(1_000);
    world.get_in_step();
    assert_eq!((world.work().len(), world.status(ROOT)), (2, Status::Succeeded));
}

#[test]
fn the_timer_of_an_item_that_waited_for_its_part_begins_nothing_when_the_list_is_made_anew() {
    let list = each(3, part("part", &["first"], vec![task("job", &[])]));
    let mut world = World::with_tree(vec![task("first", &[]), list]);
    let first = world.ids().remove(0).0;
    world.done(&first, "1");
    let held = world.ids();
    world.inflate();
    world.ask(Command::CancelWorkflow(ROOT));
    world.get_in_step();
    world.dead(&held[0].0);
    world.ask(Command::RetryWorkflow(ROOT));
    world.get_in_step();
    world.ask(Command::CancelWorkflow(ROOT));
    world.get_in_step();
    world.ask(Command::RetryWorkflowFrom { seq: ROOT, task: name("first") });
    world.tick(1_000);
    world.get_in_step();
    assert_eq!(world.workflows().len(), 4, "no part has begun");
    assert_eq!((world.work().len(), world.status(ROOT)), (4, Status::Succeeded));
}

/// Tasks with ids that no others in the tree have.
fn draw(dice: &mut TestRng, above: &str, depth: u32) -> Vec<NewTask> {
    let mut tasks: Vec<NewTask> = Vec::new();
    for place in 0..2 + dice.next_u32() % 2 {
        let id = format!("{above}{place}");
        let is_part = dice.next_u32() % 4 < depth;
        let mut new = if is_part { part(&id, &[], draw(dice, &id, depth / 2)) } else { task(&id, &[]) };
        new.depends_on.extend(tasks.last().filter(|_| dice.next_u32().is_multiple_of(4)).map(|last| last.id.clone()));
        tasks.push(if dice.next_u32().is_multiple_of(4) { undo(new) } else { new });
    }
    tasks
}

/// A tree, and the jobs that workers hold of it by their tasks.
struct Play {
    world: World,
    held: BTreeMap<String, LeasedJob>,
}

impl Play {
    fn step(&mut self, what: u32, which: u32) {
        let Self { world, held } = self;
        match what {
            0..=2 => held.extend(world.ids().into_iter().map(|(job, id)| (id, job))),
            3..=8 => {
                let Some(id) = held.keys().nth(which as usize % held.len().max(1)).cloned() else { return };
                let job = held.remove(&id).expect("it is held");
                if what == 8 { world.dead(&job) } else { world.done(&job, "1") }
            }
            9 | 10 => drop(world.ask(pause(ROOT, what == 9))),
            11 => drop(world.ask(Command::CancelWorkflow(ROOT))),
            // With workers that still hold jobs, only the smaller tree would refuse.
            _ if held.is_empty() => drop(world.ask(Command::RetryWorkflow(ROOT))),
            _ => {}
        }
    }

    fn states(&self) -> BTreeMap<String, TaskState> {
        let rows = &self.world.rows;
        let tasks = |workflow: &Workflow| view::tasks(&view::opened(rows, workflow.seq), workflow, 0, 10);
        let all = self.world.workflows().iter().flat_map(tasks).collect::<Vec<_>>();
        all.into_iter().map(|view| (view.spec.id.to_string(), view.task.state)).collect()
    }
}

#[test]
fn a_tree_that_lags_comes_to_the_same_as_one_that_does_not() {
    let mut lagged = 0;
    for seed in 0..60 {
        let dice = &mut TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
        let tasks = draw(dice, "t", 3);
        let [mut small, mut large] = [(); 2].map(|()| Play { world: World::with_tree(tasks.clone()), held: [].into() });
        small.world.check = false;
        for step in 0..40 {
            let (what, which) = (dice.next_u32() % 13, dice.next_u32());
            large.world.inflate();
            small.step(what, which);
            large.step(what, which);
            lagged += u32::from(large.world.lags());
            large.world.get_in_step();
            let seen = |play: &Play| (play.world.status(ROOT), play.world.ready(), play.states());
            assert_eq!(seen(&large), seen(&small), "seed {seed}, step {step}");
        }
    }
    assert!(lagged > 60, "{lagged}");
}

#[test]
fn whatever_happens_while_parts_lag_the_tree_can_be_brought_to_its_end() {
    for seed in 0..60 {
        let dice = &mut TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
        let mut play = Play { world: World::with_tree(draw(dice, "t", 3)), held: [].into() };
        for _ in 0..50 {
            play.world.inflate();
            let some = ROOT + dice.next_u64() % play.world.workflows().len() as u64;
            match dice.next_u32() % 20 {
                13 | 14 => play.world.tick(1),
                15 => play.world.tick(1_000),
                16 | 17 => drop(play.world.ask(pause(some, dice.next_u32().is_multiple_of(2)))),
                18 => drop(play.world.ask(Command::CancelWorkflow(some))),
                19 => drop(play.world.ask(Command::RetryWorkflow(ROOT))),
                what => play.step(what, dice.next_u32()),
            }
        }
        let Play { mut world, held } = play;
        world.check = false;
        held.values().for_each(|job| world.done(job, "1"));
        for _ in 0..10 {
            world.get_in_step();
            for seq in ROOT..=world.workflows().len() as u64 {
                world.ask(pause(seq, false));
            }
            world.work();
            world.ask(Command::RetryWorkflow(ROOT));
            world.tick(1_000);
        }
        assert_eq!((world.status(ROOT), invariant::check(&world.rows)), (Status::Succeeded, vec![]), "seed {seed}");
    }
}
