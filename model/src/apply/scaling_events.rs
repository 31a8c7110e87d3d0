//! Events that are announced to scaling (meta).

use super::Answer;
use crate::code::{Code, Refusal};
use crate::reply::Reply;
use crate::scaling_event::{Announcement, Change, ScalingEvent, Score};
use crate::state::State;
use crate::txn::Key;
use crate::{limits, table, view};

impl State<'_> {
    pub(super) fn change_scaling_events(&mut self, change: Change) -> Answer {
        match change {
            Change::Put(announced) => self.put_scaling_event(announced)?,
            Change::Delete { agent_type, name } => {
                let place = table::scaling_event(&agent_type, &name);
                if !self.txn.contains(&place) {
                    return Err(Refusal::new(Code::NotFound, format!("there is no event {name} of {agent_type}")));
                }
                self.txn.delete(&place);
            }
            Change::Score(scores) => self.score_scaling_events(scores),
        }
        Ok(Reply::Done)
    }

    fn put_scaling_event(&mut self, announced: Announcement) -> Result<(), Refusal> {
        announced.validate(self.now())?;
        let place = place_of(&announced);
        let before: Option<ScalingEvent> = self.read(&place);
        if before.is_none() {
            self.room_for_scaling_event()?;
        }
        // An event that turns out longer or larger is still the same one.
        let score = before.filter(|before| before.announced.from == announced.from).and_then(|before| before.score);
        self.put(place, &ScalingEvent { announced, score: score.map(|score| Score { is_final: false, ..score }) });
        Ok(())
    }

    /// The event that ended first gives way to a new one.
    fn room_for_scaling_event(&mut self) -> Result<(), Refusal> {
        let events = view::scaling_events(self.rows(), None);
        if events.len() < limits::SCALING_EVENTS_MAX {
            return Ok(());
        }
        let over = events.iter().map(|event| &event.announced).filter(|announced| announced.until <= self.now());
        let Some(first) = over.min_by_key(|announced| announced.until) else {
            let detail = format!("{} events are announced, and no more may be", events.len());
            return Err(Refusal::retry_after(Code::RateLimited, detail, 60_000));
        };
        self.txn.delete(&place_of(first));
        Ok(())
    }

    fn score_scaling_events(&mut self, scores: Vec<(Announcement, Score)>) {
        for (announced, score) in scores {
            let place = place_of(&announced);
            let Some(kept) = self.read::<ScalingEvent>(&place) else { continue };
            // A former leader's score may arrive after that of the present one.
            let is_newer = kept.score.is_none_or(|kept| !kept.is_final && kept.seen_ms <= score.seen_ms);
            if kept.announced == announced && is_newer {
                self.put(place, &ScalingEvent { announced, score: Some(score) });
            }
        }
        for event in view::scaling_events(self.rows(), None) {
            if event.announced.is_old(self.now()) {
                self.txn.delete(&place_of(&event.announced));
            }
        }
    }
}

fn place_of(announced: &Announcement) -> Key {
    table::scaling_event(&announced.agent_type, &announced.name)
}
