//! Pools of agents, their forecasts, and the events that are announced for them.

use bravo_client::Timestamp;
use bravo_client::json::{ForecastPointAnswer, ScalingAnswer, ScalingEventAnswer, ScalingListAnswer};

use super::{span, when};
use crate::output::or_dash;
use crate::top::action::Action;
use crate::top::page::{Page, Row, Tone};
use crate::top::place::Place;

const EVENT_HEAD: [&str; 8] = ["event", "agents", "begins", "lasts", "state", "factor", "came", "ready"];

pub(in crate::top) fn pools(list: &ScalingListAnswer) -> Page {
    let row = |pool: &ScalingAnswer| {
        let (has, needs) = (or_dash(pool.current), or_dash(pool.recommended));
        let bounds = format!("{}-{}", pool.min, pool.max);
        Row {
            tone: if pool.current < pool.recommended { Tone::Held } else { Tone::Plain },
            opens: Some(Place::Pool(pool.agent_type.clone())),
            ..Row::new([pool.agent_type.clone(), pool.mode.clone(), bounds, has, needs, pool.why.clone()])
        }
    };
    let events = list.scaling.iter().flat_map(|pool| &pool.events).map(|of| event(of, list.as_of));
    Page::new("Pools of agents")
        .table(&["agents", "mode", "bounds", "has", "needs", "why"], list.scaling.iter().map(row))
        .table(&EVENT_HEAD, events)
}

pub(in crate::top) fn pool(pool: &ScalingAnswer, events: &[ScalingEventAnswer], now: Timestamp) -> Page {
    let point = |(number, point): (usize, &ForecastPointAnswer)| {
        let (p50, p90) = (format!("{:.1}", point.p50), format!("{:.1}", point.p90));
        let cells = [when(point.at, pool.at), p50, p90, point.agents.to_string(), or_dash(point.factor)];
        Row { key: number.to_string(), ..Row::new(cells) }
    };
    let policy = format!("{}, {}, {} to {} agents", pool.mode, pool.policy, pool.min, pool.max);
    Page::new(format!("Pool {}", pool.agent_type))
        .fields([
            ("policy", Some(policy)),
            ("objective", pool.objective.start_delay_p95_ms.map(|ms| format!("95 % of jobs start within {ms} ms"))),
            ("has", pool.current.map(|agents| agents.to_string())),
            ("needs", pool.recommended.map(|agents| agents.to_string())),
            ("why", Some(pool.why.clone())),
        ])
        .table(
            &["forecast", "load p50", "load p90", "agents", "event factor"],
            pool.forecast.points.iter().enumerate().map(point),
        )
        .table(&EVENT_HEAD, events.iter().map(|of| event(of, now)))
}

fn event(of: &ScalingEventAnswer, now: Timestamp) -> Row {
    let cells = [
        of.name.clone(),
        of.agent_type.clone(),
        when(of.from, now),
        span(of.until.0.saturating_sub(of.from.0)),
        of.state.clone(),
        of.factor.to_string(),
        or_dash(of.score.and_then(|score| score.factor).map(|factor| format!("{factor:.1}"))),
        or_dash(of.score.and_then(|score| score.agents_at_start)),
    ];
    let withdraw = Action::Withdraw { agent_type: of.agent_type.clone(), event: of.name.clone() };
    let actions = (of.state != "over").then_some(withdraw).into_iter().collect();
    Row { key: format!("{} {}", of.agent_type, of.name), actions, ..Row::new(cells) }
}
