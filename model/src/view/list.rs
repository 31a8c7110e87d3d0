//! Lists of jobs, by seq upwards (in enqueue order), a bounded number of rows a page.

use super::{Order, Paging, search_jobs};
use crate::command::ListFilter;
use crate::filter::{Filter, Text};
use crate::id::Name;
use crate::job::{Job, JobState};
use crate::txn::Read;

/// One page of a list.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Page {
    /// Jobs that match.
    pub jobs: Vec<Job>,
    /// Where the next page goes on (its `after`); none at the end. A page may be short, even
    /// empty, and have a next one: it stops after [`crate::limits::LIST_SCAN_MAX`] rows.
    pub next: Option<u64>,
}

/// Jobs that match, with a seq above `after`, lowest first; at most `limit`, and at most
/// [`crate::limits::LIST_PAGE_MAX`].
pub fn list(rows: &impl Read, filter: &ListFilter, after: Option<u64>, limit: usize) -> Page {
    let filter = Filter::default()
        .with(Text::Queue, filter.queue.as_ref().map(Name::as_str))
        .with(Text::State, filter.state.map(JobState::as_str))
        .with(Text::Project, filter.project.as_ref().map(Name::as_str));
    let (jobs, next) = search_jobs(rows, &filter, Paging { order: Order::Oldest, after, limit });
    Page { jobs, next }
}

#[cfg(test)]
mod tests {
    use super::list;
    use crate::JobState;
    use crate::command::{Command, ListFilter};
    use crate::testing::{World, name, new_job};

    #[test]
    fn pages_go_through_all_that_matches_in_order() {
        let mut world = World::new();
        for n in 0..10u64 {
            world.add(|job| job.project = name(if n % 2 == 0 { "even" } else { "odd" }));
        }
        world.lease(3);
        let filters = [
            (ListFilter::default(), vec![1, 2, 3, 4, 5, 6, 7, 8, 9, 10]),
            (ListFilter { queue: Some(name("q")), ..Default::default() }, vec![1, 2, 3, 4, 5, 6, 7, 8, 9, 10]),
            (ListFilter { project: Some(name("even")), ..Default::default() }, vec![1, 3, 5, 7, 9]),
            (ListFilter { queue: Some(name("q")), state: Some(JobState::Leased), project: None }, vec![1, 2, 3]),
            (ListFilter { state: Some(JobState::Ready), ..Default::default() }, vec![4, 5, 6, 7, 8, 9, 10]),
            (ListFilter { queue: Some(name("nowhere")), ..Default::default() }, vec![]),
        ];
        for (filter, expected) in filters {
            for limit in [1, 2, 3, 100] {
                let (mut seqs, mut after) = (Vec::new(), None);
                loop {
                    let page = list(&world.rows, &filter, after, limit);
                    assert!(page.jobs.len() <= limit);
                    seqs.extend(page.jobs.iter().map(|job| job.seq));
                    after = page.next;
                    if after.is_none() {
                        break;
                    }
                }
                assert_eq!(seqs, expected, "{filter:?} {limit}");
            }
        }
    }

    #[test]
    fn a_few_dead_jobs_among_very_many_are_on_the_first_page() {
        let mut world = World::new();
        let dead = world.add(|job| job.queue = name("other"));
        for _ in 0..25 {
            world.ask(Command::Enqueue(vec![new_job(); 1_000]));
        }
        let last = world.add(|_| {});
        for queue in ["other", "q"] {
            let job = world.lease_as(1, |lease| lease.queue = name(queue))[0];
            world.nack(job, None, true).expect("dead");
        }
        let filter = ListFilter { state: Some(JobState::Dead), ..Default::default() };
        let page = list(&world.rows, &filter, None, 10);
        assert_eq!((page.jobs.iter().map(|job| job.seq).collect::<Vec<_>>(), page.next), (vec![dead, dead + 1], None));
        let of_project = |project| ListFilter { project: Some(name(project)), ..filter.clone() };
        assert_eq!(list(&world.rows, &of_project("p"), None, 1), list(&world.rows, &filter, None, 1));
        assert_eq!(list(&world.rows, &of_project("nobody"), None, 10), super::Page::default());
        let waiting = ListFilter { state: Some(JobState::Ready), ..Default::default() };
        assert_eq!(list(&world.rows, &waiting, Some(last - 1), 10).jobs.len(), 1);
    }

    #[test]
    fn a_page_looks_at_so_many_rows_and_no_more() {
        let mut world = World::new();
        let entry = |n: usize| crate::Entry {
            at: 1,
            commands: vec![crate::Envelope::plain(Command::Enqueue(vec![new_job(); n])).encode()],
        };
        for _ in 0..21 {
            crate::apply(&mut world.rows, 1, &entry(1_000));
        }
        let filter = ListFilter { project: Some(name("nobody")), ..Default::default() };
        let page = list(&world.rows, &filter, None, 10);
        assert_eq!((page.jobs.len(), page.next), (0, Some(20_000)));
        assert_eq!(list(&world.rows, &filter, page.next, 10).next, None);
    }
}
