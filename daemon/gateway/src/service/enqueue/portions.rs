//! Which partition each job of a call goes to.

use std::collections::HashMap;

use bravo_cluster::homes;
use bravo_model::Name;
use bravo_model::command::NewJob;
use bravo_model::placement::Rule;

use crate::app::App;
use crate::service::placement_rules::placing;

/// The jobs of a call that go to one partition.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Portion {
    pub(super) partition: u16,
    /// Their places in the call.
    pub(super) places: Vec<usize>,
    pub(super) jobs: Vec<NewJob>,
}

/// The partition that a job goes to: its queue's home, if that has a limit that counts over all partitions, or that of its
/// key; none if it may go anywhere.
pub(super) fn partition_of(app: &App) -> impl Fn(&NewJob) -> Option<u16> {
    let (definitions, partitions) = (app.definitions.get(&app.cluster), app.cluster.partitions());
    move |job| {
        let is_homed = definitions.get(&job.queue).is_some_and(|definition| definition.config.is_homed());
        homes::job_partition(job, is_homed, partitions)
    }
}

/// The same for each job of a call, under the placement rules; none if there are no rules. `choose` says where a rule sends
/// the jobs of a project that may go anywhere, and is asked once for each project.
pub(super) fn by_rules(app: &App, jobs: &[NewJob], choose: impl Fn(&Name, &Rule) -> u16) -> Option<Vec<Option<u16>>> {
    let rules = app.placement_rules.get(&app.cluster)?;
    let (partition_of, mut projects) = (partition_of(app), HashMap::new());
    let placed = jobs.iter().map(|job| {
        let by_rule = || placing(&rules, job.project.as_str()).map(|rule| choose(&job.project, rule));
        partition_of(job).or_else(|| *projects.entry(&job.project).or_insert_with(by_rule))
    });
    Some(placed.collect())
}

/// Splits a call by partition, in order of first appearance. `free` is where all jobs go that may go anywhere.
pub(super) fn split(
    jobs: Vec<NewJob>,
    mut partition_of: impl FnMut(&NewJob) -> Option<u16>,
    free: impl FnOnce() -> u16,
) -> Vec<Portion> {
    let mut free = Some(free);
    let mut free_at = None;
    let placed =
        |job| partition_of(job).unwrap_or_else(|| *free_at.get_or_insert_with(|| free.take().map_or(0, |free| free())));
    let partitions: Vec<u16> = jobs.iter().map(placed).collect();
    // Mostly all jobs go to one partition, and need not be moved.
    if let Some((&partition, others)) = partitions.split_first()
        && others.iter().all(|other| *other == partition)
    {
        return vec![Portion { partition, places: (0..jobs.len()).collect(), jobs }];
    }
    let mut portions: Vec<Portion> = Vec::new();
    for (place, (job, partition)) in jobs.into_iter().zip(partitions).enumerate() {
        match portions.iter_mut().find(|portion| portion.partition == partition) {
            Some(portion) => {
                portion.places.push(place);
                portion.jobs.push(job);
            }
            None => portions.push(Portion { partition, places: vec![place], jobs: vec![job] }),
        }
    }
    portions
}

#[cfg(test)]
mod tests {
    use bravo_model::{Name, Payload};

    use super::*;

    fn job(order_key: Option<&str>) -> NewJob {
        let name = |text| Name::parse("name", text).unwrap();
        let payload = Payload { json: true, bytes: "1".into() };
        NewJob { order_key: order_key.map(Into::into), ..NewJob::new(name("mail"), name("p"), payload) }
    }

    fn by_key(job: &NewJob) -> Option<u16> {
        homes::job_partition(job, false, 8)
    }

    #[test]
    fn jobs_that_may_go_anywhere_go_together() {
        let portions = split(vec![job(None), job(None)], by_key, || 5);
        assert_eq!(portions.len(), 1);
        assert_eq!((portions[0].partition, portions[0].places.as_slice()), (5, &[0, 1][..]));
    }

    #[test]
    fn jobs_of_one_key_go_together_and_keep_their_places() {
        let keys: Vec<String> = (0..100).map(|n| format!("k{}", n % 10)).collect();
        let jobs = keys.iter().map(|key| job(Some(key))).collect();
        let portions = split(jobs, by_key, || unreachable!("every job has a key"));
        let mut places: Vec<usize> = portions.iter().flat_map(|portion| portion.places.clone()).collect();
        for portion in &portions {
            assert!(portion.places.is_sorted());
            for (place, job) in portion.places.iter().zip(&portion.jobs) {
                assert_eq!(job.order_key.as_deref(), Some(keys[*place].as_str()));
                assert_eq!(homes::job_partition(job, false, 8), Some(portion.partition));
            }
        }
        places.sort_unstable();
        assert!(places.into_iter().eq(0..100));
    }

    #[test]
    fn a_homed_queue_wins_over_keys() {
        let at_home = |job: &NewJob| homes::job_partition(job, true, 8);
        let portions = split(vec![job(Some("a")), job(Some("b")), job(None)], at_home, || 0);
        assert_eq!(portions.len(), 1);
        assert_eq!(portions[0].partition, homes::queue_home(&portions[0].jobs[0].queue, 8));
    }
}
