//! `bravo scaling expect`, `events` and `withdraw`: times in which more jobs come than usual.

use std::time::Duration;

use bravo_client::json::{ScalingEventAnswer, ScalingEventBody, ScalingEventListAnswer};
use bravo_client::{Client, Code, Error, Timestamp};

use crate::exit::Failure;
use crate::global::Global;
use crate::output::{Table, or_dash, remark, show};

#[derive(clap::Args)]
pub(super) struct Expect {
    /// The type of agents
    agent_type: String,
    /// When it begins: RFC 3339, `now`, or a time from now such as 90m
    #[arg(long, value_name = "TIME", value_parser = when)]
    from: When,
    /// When it is over, written likewise; at most 7 days later
    #[arg(long, value_name = "TIME", value_parser = when)]
    until: When,
    /// How many times the usual jobs come, 1 to 100
    #[arg(long)]
    factor: f64,
    /// Its name; its beginning if absent. An event of that name is replaced
    #[arg(long)]
    name: Option<String>,
}

#[derive(clap::Args)]
pub(super) struct List {
    /// Of this type of agents only
    agent_type: Option<String>,
}

#[derive(clap::Args)]
pub(super) struct Withdraw {
    /// The type of agents
    agent_type: String,
    /// The event
    name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum When {
    At(Timestamp),
    In(Duration),
}

impl When {
    fn at(self, now: Timestamp) -> Timestamp {
        match self {
            Self::At(time) => time,
            Self::In(span) => Timestamp(now.0.saturating_add(u64::try_from(span.as_millis()).unwrap_or(u64::MAX))),
        }
    }
}

fn when(text: &str) -> Result<When, &'static str> {
    if text == "now" {
        return Ok(When::In(Duration::ZERO));
    }
    let span = || humantime::parse_duration(text.strip_prefix('+').unwrap_or(text)).map(When::In);
    let time = text.parse().map(When::At).or_else(|_| span());
    time.map_err(|_| "a time with its zone such as 2027-01-31T09:00:00+01:00, `now`, or a time from now such as 90m")
}

pub(super) async fn expect(args: Expect, global: &Global) -> Result<(), Failure> {
    let (client, now) = (global.client()?, Timestamp::now());
    let body = ScalingEventBody { from: args.from.at(now), until: args.until.at(now), factor: args.factor };
    let name = args.name.unwrap_or_else(|| to_the_second(body.from));
    let event = ScalingEventAnswer::from(client.put_scaling_event(body.into_message(args.agent_type, name)).await?);
    show(global.output, &event, |event| table(std::slice::from_ref(event)))?;
    if let Some(doubt) = doubt(&client, &event.agent_type).await {
        remark(&format!("bravo: {doubt}"));
    }
    Ok(())
}

/// Why an event would start no agent. People should hear of a mistyped name now, and not when the jobs come.
async fn doubt(client: &Client, agent_type: &str) -> Option<String> {
    match client.scaling(agent_type).await {
        Ok(pool) if pool.policy.as_ref()?.mode == "off" => Some(format!("scaling is off for {agent_type}")),
        Err(Error::Refused(refusal)) if refusal.code == Code::NotFound => Some(refusal.detail),
        _ => None,
    }
}

pub(super) async fn list(args: List, global: &Global) -> Result<(), Failure> {
    let list = ScalingEventListAnswer::from(global.client()?.scaling_events(args.agent_type.as_deref()).await?);
    show(global.output, &list, |list| table(&list.events))
}

pub(super) async fn withdraw(args: Withdraw, global: &Global) -> Result<(), Failure> {
    Ok(global.client()?.delete_scaling_event(&args.agent_type, &args.name).await?)
}

fn to_the_second(time: Timestamp) -> String {
    let text = time.to_string();
    format!("{}Z", text.split('.').next().unwrap_or_default())
}

pub(super) fn table(events: &[ScalingEventAnswer]) -> String {
    let head = ["agents", "event", "from", "until", "state", "factor", "came", "ready", "most", "longest wait ms"];
    let mut table = Table::new(&head);
    for event in events {
        let seen = event.score.filter(|score| score.seen_ms > 0);
        table.row([
            event.agent_type.clone(),
            event.name.clone(),
            to_the_second(event.from),
            to_the_second(event.until),
            event.state.clone(),
            event.factor.to_string(),
            or_dash(seen.and_then(|score| score.factor).map(|factor| format!("{factor:.1}"))),
            or_dash(seen.and_then(|score| score.agents_at_start)),
            or_dash(seen.map(|score| score.agents_max)),
            or_dash(seen.map(|score| score.wait_ms_max)),
        ]);
    }
    table.render()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_a_zone_or_count_from_now() {
        let at = |text| when(text).ok().map(|when| to_the_second(when.at(Timestamp(1_000_000_000_500))));
        assert_eq!(at("now").unwrap(), "2001-09-09T01:46:40Z");
        assert_eq!([at("1h 30m").unwrap(), at("+90m").unwrap()], ["2001-09-09T03:16:40Z"; 2]);
        assert_eq!(at("2027-01-31 09:00:00+01:00").unwrap(), "2027-01-31T08:00:00Z");
        for unclear in ["2027-01-31T09:00:00", "9:00", "90", "-5m", ""] {
            assert_eq!(at(unclear), None, "{unclear}");
        }
    }
}
