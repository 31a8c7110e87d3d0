//! Events that are announced to scaling: from what was asked to what the model keeps, and back.

use bravo_model::scaling_event::{Announcement, ScalingEvent, Score};
use bravo_model::{Name, Time};

use super::scaling::agent_type;
use crate::{Refusal, proto};

/// An event as it is kept. Whether its numbers make sense depends on the time, so the model says that.
pub fn announcement(asked: &proto::PutScalingEventRequest) -> Result<Announcement, Refusal> {
    Ok(Announcement {
        agent_type: agent_type(&asked.agent_type)?,
        name: Name::parse("name", &asked.name)?,
        from: asked.from_ms,
        until: asked.until_ms,
        // The cast saturates, and makes 0 of what is no number: both are out of bounds.
        percent: (asked.factor * 100.0).round() as u32,
    })
}

/// How many times the usual jobs an event brings.
pub fn factor(announced: &Announcement) -> f64 {
    f64::from(announced.percent) / 100.0
}

/// An event as it is told at `now`.
pub fn told(event: &ScalingEvent, now: Time) -> proto::ScalingEvent {
    let announced = &event.announced;
    let state = match now {
        _ if event.is_scored() => "over",
        now if now < announced.from => "announced",
        _ => "running",
    };
    proto::ScalingEvent {
        agent_type: announced.agent_type.to_string(),
        name: announced.name.to_string(),
        from_ms: announced.from,
        until_ms: announced.until,
        factor: factor(announced),
        state: state.to_owned(),
        score: event.score.map(score),
    }
}

fn score(of: Score) -> proto::ScalingEventScore {
    let usual_jobs = of.usual_centijobs as f64 / 100.0;
    proto::ScalingEventScore {
        factor: (usual_jobs >= 1.0).then(|| of.jobs as f64 / usual_jobs),
        usual_jobs,
        jobs: of.jobs,
        seen_ms: of.seen_ms,
        agents_at_start: of.agents_at_start,
        agents_max: of.agents_max,
        waiting_max: of.waiting_max,
        wait_ms_max: of.wait_ms_max,
    }
}
