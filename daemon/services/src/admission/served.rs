//! Which jobs the live workers of a queue may have.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

use crate::dispatch::Profile;

/// What live workers of one queue can be that is told apart; where there is more, anything is taken to be done.
const PROFILES_MAX: usize = 4_096;
/// Profiles that are tried for a job; where more have each of its labels, it is taken to be done.
const TRIES_MAX: usize = 64;

/// The workers of a queue, by what they have.
#[derive(Debug, Default)]
pub(crate) struct Served {
    /// Hashes of the profiles.
    profiles: HashSet<u64>,
    /// By the hash of their project and each of their labels with its value.
    by_label: HashMap<u64, Vec<Arc<Profile>>>,
    /// Hashes of the projects that workers are kept to, or of none.
    projects: HashSet<u64>,
    is_more: bool,
}

impl Served {
    /// A worker serves the queue.
    pub(crate) fn add(&mut self, profile: &Arc<Profile>) {
        let id = hash(profile);
        if self.profiles.len() >= PROFILES_MAX {
            self.is_more |= !self.profiles.contains(&id);
        } else if self.profiles.insert(id) {
            let whose = profile.project.as_ref().map(|project| project.as_str());
            self.projects.insert(hash(whose));
            for label in &profile.labels {
                self.by_label.entry(hash((whose, label))).or_default().push(profile.clone());
            }
        }
    }

    /// Whether any worker may have jobs of a project that require this. Where there is no worker at all nothing is
    /// known of those to come.
    pub(crate) fn may_have(&self, project: &str, requirements: &BTreeMap<String, String>) -> bool {
        if self.is_more || self.profiles.is_empty() {
            return true;
        }
        let fits =
            |profile: &Arc<Profile>| requirements.iter().all(|(label, value)| profile.labels.get(label) == Some(value));
        [None, Some(project)].into_iter().filter(|whose| self.projects.contains(&hash(whose))).any(|whose| {
            let having = |label| self.by_label.get(&hash((whose, label))).map_or(&[][..], Vec::as_slice);
            let fewest = requirements.iter().map(having).min_by_key(|profiles| profiles.len());
            fewest.is_none_or(|fewest| fewest.len() > TRIES_MAX || fewest.iter().any(fits))
        })
    }

    /// A number that changes with what the workers may have.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.profiles.iter().fold(u64::from(self.is_more), |sum, id| sum.wrapping_add(*id))
    }
}

fn hash(what: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(what)
}

#[cfg(test)]
mod tests {
    use bravo_model::Name;

    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(label, value)| ((*label).to_owned(), (*value).to_owned())).collect()
    }

    fn worker(project: Option<&str>, pairs: &[(&str, &str)]) -> Arc<Profile> {
        Arc::new(Profile { project: project.map(|name| Name::parse("name", name).unwrap()), labels: labels(pairs) })
    }

    #[test]
    fn what_no_live_worker_may_have_is_known_and_nothing_is_where_there_is_none() {
        let (gpu, nothing) = (labels(&[("gpu", "yes")]), labels(&[]));
        let mut served = Served::default();
        assert!(served.may_have("p", &gpu), "some may come");
        served.add(&worker(Some("q"), &[("gpu", "yes")]));
        assert!(!served.may_have("p", &gpu) && served.may_have("q", &gpu));
        assert!(!served.may_have("p", &nothing) && served.may_have("q", &nothing));
        served.add(&worker(None, &[]));
        assert!(!served.may_have("p", &gpu) && served.may_have("p", &nothing));
    }

    #[test]
    fn workers_of_many_projects_that_share_a_label_are_told_apart() {
        let mut served = Served::default();
        (0..1_000).for_each(|n| served.add(&worker(Some(&format!("p-{n}")), &[("os", "linux")])));
        let linux = labels(&[("os", "linux")]);
        assert!(served.may_have("p-999", &linux) && !served.may_have("p-1000", &linux));
    }

    #[test]
    fn workers_with_a_label_of_their_own_are_told_apart_up_to_a_bound() {
        let mut served = Served::default();
        for n in 0..PROFILES_MAX {
            let before = served.fingerprint();
            served.add(&worker(None, &[("host", &n.to_string()), ("zone", ["a", "b"][n % 2])]));
            assert_ne!(served.fingerprint(), before);
        }
        served.add(&worker(None, &[("host", "0"), ("zone", "a")]));
        assert!(served.may_have("p", &labels(&[("host", "7"), ("zone", "b")])));
        assert!(!served.may_have("p", &labels(&[("host", "7"), ("zone", "a")])), "nobody has both");
        assert!(!served.may_have("p", &labels(&[("host", "gone")])));
        served.add(&worker(None, &[]));
        assert!(served.may_have("p", &labels(&[("host", "gone")])), "who knows");
    }
}
