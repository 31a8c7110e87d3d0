//! What a partition has for an asker. The leases of one entry are asked for together and answered together, so most of them
//! need no lookup of their own.

use bravo_common::ids::GroupId;
use bravo_common::last::Last;
use bravo_model::command::Lease;
use bravo_model::view::Offer;
use bravo_model::{Name, Time};

use super::Profile;

/// A group, the version of its rows, and the time.
type Moment = (GroupId, u64, Time);

/// The last offer that holds for all workers of a line.
#[derive(Default)]
pub(super) struct Offers(Last<(Moment, Name, Profile), Offer>);

impl Offers {
    /// What `look` finds, or has just found for a worker that may have the same jobs.
    pub(super) fn to(&self, lease: &Lease, moment: Moment, look: impl FnOnce() -> Offer) -> Offer {
        let Lease { queue, project, labels, .. } = lease;
        let kept =
            self.0.get(|(at, of, line)| (*at, of, &line.project, &line.labels) == (moment, queue, project, labels));
        kept.unwrap_or_else(|| {
            let offer = look();
            if !offer.depends_on_slots {
                let line = Profile { project: project.clone(), labels: labels.clone() };
                self.0.keep((moment, queue.clone(), line), offer);
            }
            offer
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOMENT: Moment = (1, 7, 1_000);

    fn name(text: &str) -> Name {
        Name::parse("name", text).unwrap()
    }

    fn lease() -> Lease {
        Lease::new(name("q"), name("w"), 1)
    }

    /// Whether the second asker is given the offer of the first.
    fn is_shared(depends_on_slots: bool, second: &Lease, moment: Moment) -> bool {
        let (offers, first) = (Offers::default(), Offer { ready: 5, depends_on_slots, ..Offer::default() });
        assert_eq!(offers.to(&lease(), MOMENT, || first), first);
        offers.to(second, moment, Offer::default) == first
    }

    #[test]
    fn workers_of_a_line_share_an_offer_unless_sticky_jobs_are_in_sight() {
        let other = Lease::new(name("q"), name("other"), 9);
        assert!(is_shared(false, &other, MOMENT));
        assert!(!is_shared(true, &other, MOMENT));
    }

    #[test]
    fn another_line_group_version_or_time_looks_again() {
        for other in [
            Lease { queue: name("other"), ..lease() },
            Lease { project: Some(name("p")), ..lease() },
            Lease { labels: [("gpu".into(), "yes".into())].into(), ..lease() },
        ] {
            assert!(!is_shared(false, &other, MOMENT), "{other:?}");
        }
        for moment in [(2, 7, 1_000), (1, 8, 1_000), (1, 7, 1_001)] {
            assert!(!is_shared(false, &lease(), moment), "{moment:?}");
        }
    }
}
