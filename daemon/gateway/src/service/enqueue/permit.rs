//! Whether jobs may come in: their projects' quotas have room for them, and they will start in time.

use std::collections::BTreeMap;
use std::time::Instant;

use bravo_api::proto;
use bravo_model::command::NewJob;
use bravo_model::{Name, Refusal};
use bravo_services::admission::Admitted;

use crate::app::App;
use crate::rate::Charged;
use crate::service::quotas::{self, Added};

/// Lets the jobs of a call in. What it took is given back if they do not come in after all.
#[derive(Default)]
pub(super) struct Permit {
    admitted: Admitted,
    /// What projects were charged.
    charged: Charged,
    /// Places of the jobs in the call, and whose they are; none if nobody was charged.
    places: Vec<(usize, Name)>,
}

impl Permit {
    /// That of a whole call.
    pub(super) fn get(app: &App, jobs: &[NewJob]) -> Result<Self, Refusal> {
        Self::get_for_some(app, jobs, |place| place)
    }

    /// That of some jobs of a call. `place` says where in it each of them stands.
    pub(super) fn get_for_some(app: &App, jobs: &[NewJob], place: impl Fn(usize) -> usize) -> Result<Self, Refusal> {
        let charged = charge(app, jobs)?;
        match app.admission.admit_some(jobs, &place) {
            Ok(admitted) => {
                let counted: &[NewJob] = if charged.is_empty() { &[] } else { jobs };
                let places = counted.iter().enumerate().map(|(at, job)| (place(at), job.project.clone())).collect();
                Ok(Self { admitted, charged, places })
            }
            Err(refusal) => {
                app.quota_rates.give_back(charged);
                Err(refusal)
            }
        }
    }

    /// The same for the whole call, of which only the jobs at these places needed one.
    pub(super) fn among(self, places: &[usize]) -> Self {
        Self { admitted: self.admitted.among(places), ..self }
    }

    /// Whether any project was charged.
    pub(super) fn is_charged(&self) -> bool {
        !self.charged.is_empty()
    }

    /// The jobs carry what their callers are told of them.
    pub(super) fn tell(&self, jobs: &mut [NewJob]) {
        jobs.iter_mut().zip(&self.admitted.etas).for_each(|(job, eta)| job.eta = *eta);
    }

    /// None of the jobs comes in.
    pub(super) fn give_back(self, app: &App) {
        app.admission.take_back(&self.admitted);
        app.quota_rates.give_back(self.charged);
    }

    /// Gives back what the call did not use, now that its outcome is known: all if it was refused, and else what its
    /// projects were charged for duplicates.
    pub(super) fn settle(
        self,
        app: &App,
        began: Instant,
        answer: Result<proto::EnqueueResponse, Refusal>,
    ) -> Result<proto::EnqueueResponse, Refusal> {
        let Self { admitted, charged, places } = self;
        let answer = match answer {
            Ok(answer) => answer,
            Err(refusal) => {
                app.admission.take_back(&admitted);
                return quotas::settle(app, charged, Err(refusal));
            }
        };
        let is_duplicate = |place: usize| answer.jobs.get(place).is_some_and(|job| job.duplicate);
        let mut duplicates: BTreeMap<&Name, u64> = BTreeMap::new();
        for (_, project) in places.iter().filter(|(place, _)| is_duplicate(*place)) {
            *duplicates.entry(project).or_default() += 1;
        }
        if !duplicates.is_empty() {
            app.quota_rates.give_back_some(charged, |project| duplicates.get(project).copied().unwrap_or(0));
        }
        app.admission.answered(admitted, began.elapsed(), &answer);
        Ok(answer)
    }
}

/// Holds each project's share of the call against its quota.
fn charge(app: &App, jobs: &[NewJob]) -> Result<Charged, Refusal> {
    if !quotas::exist(app) {
        return Ok(Charged::default());
    }
    let mut shares: BTreeMap<&Name, Added> = BTreeMap::new();
    for job in jobs {
        let Added { jobs, bytes } = shares.entry(&job.project).or_default();
        *jobs += 1;
        *bytes += job.payload.bytes.len() as u64;
    }
    quotas::take(app, shares)
}
