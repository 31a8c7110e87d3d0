//! Whose jobs are before a job, in a queue where lanes take turns.
//!
//! Of one priority, a job waits for those of its own lane, and for as many of each other lane as that is served
//! meanwhile by its weight: not for the whole backlog of whoever has most. What is more urgent goes first, whosever
//! it is.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

use bravo_model::command::NewJob;
use bravo_model::view::{LaneLoad, QueueLanes, lane_number};

use super::PRIORITIES;
use super::rest::Rest;
use super::served::Served;
use super::turns::{Turns, Waiting};

/// Lanes of a queue, over all partitions, that are read at each look; more take a [`super::survey`].
pub(crate) const LANES_MAX: usize = 512;
/// Lanes that may have changed since their turns were summed; beyond it, these are summed anew.
const CHANGED_MAX: usize = 32;

#[derive(Clone, Copy, Debug, Default)]
struct Lane {
    /// Its number in the state. Of a lane that came since the look, it is known only where there is a rest.
    number: u64,
    weight: f64,
    open: [f64; PRIORITIES],
    /// Let in by this node since the look.
    since: [f64; PRIORITIES],
}

/// The lanes of a queue that live workers serve.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lanes {
    lanes: HashMap<u64, Lane>,
    weights: HashMap<String, f64>,
    /// What they add up to.
    all: Lane,
    /// What is before a job on account of turns, by its priority, as far as jobs asked since the look.
    turns: [Option<Summed>; PRIORITIES],
    /// Jobs of lanes that no live worker serves.
    unmet: f64,
    /// The lanes that were not read, where they are too many.
    rest: Option<Rest>,
}

/// The turns of the lanes at one priority, and what has changed since they were summed.
#[derive(Clone, Debug)]
struct Summed {
    scale: f64,
    turns: Turns,
    /// Lanes that changed since, and as they are in the sums.
    changed: Vec<(u64, Waiting)>,
}

impl Lanes {
    /// The lanes at a look, summed over partitions; none if they are too many.
    pub(crate) fn of(partitions: Vec<QueueLanes>, served: &Served) -> Option<Self> {
        let mut this = Self::default();
        for QueueLanes { lanes, weights, .. } in partitions {
            this.weights.extend(weights.into_iter().map(|(key, weight)| (key, f64::from(weight))));
            for LaneLoad { number, project, key, requirements, open } in lanes {
                if !served.may_have(&project, &requirements) {
                    this.unmet += open.iter().sum::<u64>() as f64;
                    continue;
                }
                let id = id(&project, key.as_deref(), &requirements);
                let weight = this.weight(&project, key.as_deref());
                let lane = this.lanes.entry(id).or_insert_with(|| Lane::new(number, weight));
                for ((sum, all), open) in lane.open.iter_mut().zip(&mut this.all.open).zip(open) {
                    *sum += open as f64;
                    *all += open as f64;
                }
            }
        }
        (this.lanes.len() <= LANES_MAX).then_some(this)
    }

    /// These lanes are only some, beside a rest.
    pub(super) fn beside(self, rest: Rest) -> Self {
        Self { rest: Some(rest), ..self }
    }

    /// Jobs that live workers may have, by priority.
    pub(super) fn open(&self) -> [f64; PRIORITIES] {
        std::array::from_fn(|priority| self.waits(priority, 0.0))
    }

    /// Jobs that none may have.
    pub(super) fn unmet(&self) -> f64 {
        self.unmet + self.rest.as_ref().map_or(0.0, Rest::unmet)
    }

    /// Beside a rest, the numbers of the lanes that jobs were let into since the look, those with the most first.
    pub(super) fn busiest(&self) -> Vec<u64> {
        let lanes = self.lanes.values().filter(|_| self.rest.is_some());
        let mut busy: Vec<(f64, u64)> = lanes.map(|lane| (lane.since.iter().sum(), lane.number)).collect();
        busy.sort_unstable_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
        busy.into_iter().filter(|(jobs, _)| *jobs > 0.0).map(|(_, number)| number).collect()
    }

    fn waits(&self, priority: usize, scale: f64) -> f64 {
        self.all.waits(priority, scale) + self.rest.as_ref().map_or(0.0, |rest| rest.waits(priority, scale))
    }

    /// The id of the lane that a job would wait in, and what there is of it or would be.
    fn lane_of(&self, job: &NewJob) -> (u64, Lane) {
        let project = job.project.as_str();
        let lane_with = |key: Option<&str>| {
            let id = id(project, key, &job.requirements);
            let new = || {
                let number = self.rest.as_ref().map_or(0, |_| lane_number(project, key, &job.requirements));
                Lane::new(number, self.weight(project, key))
            };
            (id, self.lanes.get(&id).copied().unwrap_or_else(new))
        };
        let (id, lane) = lane_with(job.fairness_key.as_deref());
        let has_no_room = |rest: &Rest| !self.lanes.contains_key(&id) && rest.has_no_room_for(lane.number);
        if job.fairness_key.is_some() && self.rest.as_ref().is_some_and(has_no_room) {
            lane_with(None)
        } else {
            (id, lane)
        }
    }

    fn weight(&self, project: &str, key: Option<&str>) -> f64 {
        self.weights.get(key.unwrap_or(project)).copied().unwrap_or(1.0)
    }

    /// A job was let in. What is taken back of that is forgotten with the next look.
    pub(crate) fn add(&mut self, job: &NewJob, priority: usize) {
        let (id, lane) = self.lane_of(job);
        if !self.lanes.contains_key(&id) {
            if self.lanes.len() >= LANES_MAX {
                self.rest.iter_mut().for_each(|rest| rest.add(priority));
                return;
            }
            self.lanes.insert(id, lane);
        }
        self.note(id, priority);
        for lane in self.lanes.get_mut(&id).into_iter().chain([&mut self.all]) {
            lane.since.iter_mut().skip(priority).take(1).for_each(|since| *since += 1.0);
        }
    }

    /// A lane is about to change.
    fn note(&mut self, id: u64, priority: usize) {
        let Some(slot) = self.turns.get_mut(priority) else { return };
        let Some(turns) = slot.as_mut().filter(|turns| turns.changed.iter().all(|(changed, _)| *changed != id)) else {
            return;
        };
        match self.lanes.get(&id).filter(|_| turns.changed.len() < CHANGED_MAX) {
            Some(lane) => turns.changed.push((id, lane.waiting(priority, turns.scale))),
            None => *slot = None,
        }
    }

    /// Jobs of lanes but this one that are served in so many turns.
    fn others(&mut self, own: u64, priority: usize, scale: f64, turns: f64) -> f64 {
        let Some(slot) = self.turns.get_mut(priority) else { return 0.0 };
        let known = slot.take().filter(|known| known.scale == scale);
        let known = known.unwrap_or_else(|| {
            let turns = Turns::of(self.lanes.values().map(|lane| lane.waiting(priority, scale)));
            Summed { scale, turns, changed: Vec::new() }
        });
        let now = |id: &u64| self.lanes.get(id).map_or(0.0, |lane| lane.waiting(priority, scale).served(turns));
        let mut served = known.turns.served(turns);
        for (id, was) in &known.changed {
            served += if *id == own { 0.0 } else { now(id) } - was.served(turns);
        }
        if known.changed.iter().all(|(id, _)| *id != own) {
            served -= now(&own);
        }
        *slot = Some(known);
        served.max(0.0)
    }

    /// The part of what waits with a job's priority or above that is before it; `scale` jobs of all nodes for each that
    /// this one let in.
    pub(crate) fn share(&mut self, job: &NewJob, priority: usize, scale: f64) -> f64 {
        let (own, lane) = self.lane_of(job);
        // The usual queue has one lane.
        if self.rest.is_none() && self.lanes.len() == 1 && self.lanes.contains_key(&own) {
            return 1.0;
        }
        let mine = lane.waits(priority, scale);
        let in_rest = self.rest.as_ref().map_or(0.0, |rest| rest.jobs(lane.number, priority));
        let turn = (mine + in_rest + 1.0) / lane.weight.max(1.0);
        let turns = self.others(own, priority, scale, turn)
            + self.rest.as_ref().map_or(0.0, |rest| rest.served(priority, scale, turn));
        let urgent: f64 = (priority + 1..PRIORITIES).map(|priority| self.waits(priority, scale)).sum();
        let all = urgent + self.waits(priority, scale);
        if all > 0.0 { ((urgent + mine + turns) / all).min(1.0) } else { 1.0 }
    }
}

impl Lane {
    fn new(number: u64, weight: f64) -> Self {
        Self { number, weight, ..Self::default() }
    }

    fn waiting(&self, priority: usize, scale: f64) -> Waiting {
        Waiting { jobs: self.waits(priority, scale), weight: self.weight }
    }

    fn waits(&self, priority: usize, scale: f64) -> f64 {
        self.open.get(priority).zip(self.since.get(priority)).map_or(0.0, |(open, since)| open + since * scale)
    }
}

/// What tells a lane apart at this node; two that were alike would count as one.
fn id(project: &str, key: Option<&str>, requirements: &BTreeMap<String, String>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (project, key, requirements).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use bravo_model::{Name, Payload};

    use super::*;

    fn job(project: &str) -> NewJob {
        let name = |text: &str| Name::parse("name", text).unwrap();
        NewJob::new(name("q"), name(project), Payload { json: true, bytes: "1".into() })
    }

    fn id_of(job: &NewJob) -> u64 {
        id(job.project.as_str(), job.fairness_key.as_deref(), &job.requirements)
    }

    fn lane(project: &str, priority: usize, jobs: u64) -> LaneLoad {
        let mut open = [0; PRIORITIES];
        open[priority] = jobs;
        LaneLoad { number: 0, project: project.into(), key: None, requirements: BTreeMap::new(), open }
    }

    fn lanes(lanes: Vec<LaneLoad>, weights: &[(&str, u32)]) -> Lanes {
        let weights = weights.iter().map(|(key, weight)| ((*key).to_owned(), *weight)).collect();
        Lanes::of(vec![QueueLanes { lanes, weights, ..QueueLanes::default() }], &Served::default()).unwrap()
    }

    #[test]
    fn a_job_waits_for_its_own_lane_and_for_the_turns_of_others() {
        let mut lanes = lanes(vec![lane("a", 4, 960), lane("b", 4, 19), lane("c", 4, 1), lane("c", 9, 20)], &[]);
        assert_eq!(lanes.share(&job("a"), 4, 1.0), 1.0, "all of the others are before its last job");
        assert_eq!(lanes.share(&job("b"), 4, 1.0), f64::from(20 + 20 + 19 + 1) / 1_000.0);
        assert_eq!(lanes.share(&job("new"), 4, 1.0), f64::from(20 + 3) / 1_000.0, "it is the next but three");
        assert_eq!(lanes.share(&job("b"), 9, 1.0), f64::from(1) / 20.0);
        (0..10).for_each(|_| lanes.add(&job("new"), 4));
        assert_eq!(lanes.share(&job("new"), 4, 2.0), f64::from(20 + 20 + 21 + 19 + 1) / 1_020.0);
    }

    #[test]
    fn the_turns_of_others_are_those_of_a_walk_over_all_lanes_whoever_was_let_in_since() {
        let walk = |lanes: &Lanes, job: &NewJob, scale: f64| {
            let own = lanes.lanes.get(&id_of(job));
            let (mine, weight) = own.map_or((0.0, 1.0), |own| (own.waits(4, scale), own.weight));
            let turn = (mine + 1.0) / weight.max(1.0);
            let of = |lane: &Lane| lane.waits(4, scale).min(turn * lane.weight);
            lanes.lanes.iter().filter(|(id, _)| **id != id_of(job)).map(|(_, lane)| of(lane)).sum::<f64>()
        };
        let some = (0..60).map(|n| lane(&format!("p-{n}"), 4, n * n % 97)).collect();
        let mut lanes = lanes(some, &[("p-3", 5), ("p-40", 2), ("p-41", 7)]);
        for n in 0..2_000_usize {
            // Runs of one lane, and then all of them, some of which are new.
            let job = job(&format!("p-{}", if n < 500 { n / 100 } else { n * 7 % 90 }));
            let scale = if n < 1_500 { 1.0 } else { 3.0 };
            let (expected, turn) = (walk(&lanes, &job, scale), {
                let own = lanes.lanes.get(&id_of(&job));
                own.map_or(1.0, |own| (own.waits(4, scale) + 1.0) / own.weight.max(1.0))
            });
            let found = lanes.others(id_of(&job), 4, scale, turn);
            assert!((found - expected).abs() < 1e-6, "{n}: {found} is not {expected}");
            lanes.add(&job, 4);
            assert!(n >= 500 || lanes.turns[4].as_ref().is_some_and(|turns| turns.changed.len() == n / 100 + 1));
        }
    }

    #[test]
    fn a_lane_with_more_weight_has_more_turns() {
        let mut lanes = lanes(vec![lane("a", 4, 1_000)], &[("a", 3), ("b", 6)]);
        assert_eq!(lanes.share(&job("other"), 4, 1.0), 0.003);
        assert_eq!(lanes.share(&job("b"), 4, 1.0), 0.000_5);
    }

    #[test]
    fn too_many_lanes_are_not_told_apart() {
        let many = |count: usize| (0..count).map(|n| lane(&format!("p-{n}"), 4, 1)).collect();
        let of =
            |count| Lanes::of(vec![QueueLanes { lanes: many(count), ..QueueLanes::default() }], &Served::default());
        assert!(of(LANES_MAX).is_some() && of(LANES_MAX + 1).is_none());
    }
}
