//! How many more jobs may be given to somebody until that is looked at again.

use parking_lot::Mutex;

/// A number of jobs that goes down as they are given; unbounded unless set.
#[derive(Debug, Default)]
pub struct Quota(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    set: Option<u32>,
    /// Jobs that were given since it was set.
    given: u32,
    /// Jobs that partitions are being asked for.
    asked: u32,
}

impl State {
    fn left(&self) -> u32 {
        self.set.map_or(u32::MAX, |set| set.saturating_sub(self.given).saturating_sub(self.asked))
    }
}

impl Quota {
    /// Whether nothing may be given now.
    pub fn is_used_up(&self) -> bool {
        self.0.lock().left() == 0
    }

    /// Takes up to `max` for an ask; what was taken.
    pub fn take(&self, max: u32) -> u32 {
        let mut state = self.0.lock();
        let taken = state.left().min(max);
        state.asked = state.asked.saturating_add(taken);
        taken
    }

    /// Of what was taken, so many jobs were given to somebody.
    pub fn settle(&self, taken: u32, given: u32) {
        let mut state = self.0.lock();
        state.asked = state.asked.saturating_sub(taken);
        state.given = state.given.saturating_add(given);
    }

    /// Sets it anew, by how many were given since that was done last; `u32::MAX` is no bound. Answers whether there was
    /// nothing and now is.
    pub fn renew(&self, jobs: impl FnOnce(u32) -> u32) -> bool {
        let mut state = self.0.lock();
        let was_used_up = state.left() == 0;
        let jobs = jobs(state.set.map_or(0, |set| state.given.min(set)));
        (state.set, state.given) = ((jobs < u32::MAX).then_some(jobs), 0);
        was_used_up && jobs > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sets it anew; how many were given.
    fn renew(quota: &Quota, jobs: u32) -> u32 {
        let mut told = 0;
        quota.renew(|given| {
            told = given;
            jobs
        });
        told
    }

    #[test]
    fn it_goes_down_as_jobs_are_given_and_tells_how_many_were() {
        let quota = Quota::default();
        assert_eq!((quota.take(1_000), quota.is_used_up()), (1_000, false));
        quota.settle(1_000, 1_000);
        assert_eq!(renew(&quota, 3), 0, "unbounded, nobody counts");
        assert_eq!((quota.take(2), quota.take(2), quota.take(2), quota.is_used_up()), (2, 1, 0, true));
        quota.settle(3, 2);
        assert_eq!((renew(&quota, 0), quota.is_used_up()), (2, true));
        assert!(quota.renew(|_| u32::MAX), "there was nothing and now there is");
    }

    #[test]
    fn an_ask_that_is_under_way_holds_its_jobs_and_counts_only_with_those_that_it_brings() {
        let quota = Quota::default();
        renew(&quota, 3);
        assert_eq!((quota.take(9), renew(&quota, 3), quota.take(9)), (3, 0, 0));
        quota.settle(3, 1);
        assert_eq!((quota.take(9), renew(&quota, 2)), (2, 1));
    }
}
