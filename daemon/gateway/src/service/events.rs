//! Follows what happens to jobs and workflows, as it is applied on this node. The others note it too, so that whoever
//! watches may go on anywhere.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bravo_api::convert::events::event;
use bravo_api::proto::watch_response::Event;
use bravo_api::proto::{MissedEvents, WatchResponse};
use bravo_cluster::Cluster;
use bravo_cluster::events::{Noted, Place, Watcher};
use bravo_cluster::protocol::TellWatched;
use bravo_common::ids::META_GROUP;
use bravo_common::telemetry::events::RequestShed;
use bravo_model::happened::Happened;
use bravo_model::{Code, Name, Refusal, view, webhook};
use futures_util::future::join_all;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::app::App;
use crate::auth::{Caller, KEY_EVERY};

/// Events that are taken from the feed at a time.
const AT_ONCE: usize = 500;
/// Longest wait for the other nodes to know that somebody watches.
const TOLD_MAX: Duration = Duration::from_secs(1);
/// How long a stream says nothing at most.
const QUIET: Duration = Duration::from_secs(15);

/// A stream under way.
pub(crate) struct Watch {
    app: Arc<App>,
    watcher: Watcher,
    caller: Caller,
    nothing: bool,
    queue: Option<Name>,
    project: Option<Name>,
    ready: VecDeque<Noted>,
    /// Its caller knows where it begins.
    is_placed: bool,
    /// The cluster's number, once this node knows it.
    cluster_number: Option<u64>,
    /// The caller's cursor was of another cluster, and it has not heard `missed` yet.
    is_from_elsewhere: bool,
    _place: OwnedSemaphorePermit,
}

impl Watch {
    /// From now on, or behind the cursor of an earlier stream, which the caller knows as `what`. Empty filters
    /// let everything pass; one by queue leaves workflows out, since they are in none. Streams take a place
    /// among the calls that wait.
    pub(crate) async fn start(
        app: &Arc<App>,
        caller: &Caller,
        queue: &str,
        project: &str,
        (what, cursor): (&str, Option<&str>),
    ) -> Result<Self, Refusal> {
        let name = |field: &str, text: &str| (!text.is_empty()).then(|| Name::parse(field, text)).transpose();
        let (queue, mut project) = (name("queue", queue)?, name("project_id", project)?);
        // Nothing ever happens in another project.
        let nothing = !caller.narrow(&mut project);
        let cluster_number = cluster_number(&app.cluster);
        let after = cursor.map(|cursor| places(what, cursor, app.cluster.partitions(), cluster_number)).transpose()?;
        let is_from_elsewhere = matches!(after, Some(None));
        let place = app.waiting.clone().try_acquire_owned().map_err(|_| {
            RequestShed { reason: "limits.waiting_leases_max" }.emit();
            Refusal::retry_after(Code::Shed, "as many calls wait at this node as may", 1_000)
        })?;
        // First, since a member that is down makes telling the others take a while.
        let watcher = app.feed.watch(after.flatten());
        if app.feed.is_to_tell() {
            tell_others(&app.cluster).await;
        }
        Ok(Self {
            app: app.clone(),
            caller: caller.clone(),
            watcher,
            nothing,
            queue,
            project,
            ready: VecDeque::new(),
            is_placed: false,
            cluster_number,
            is_from_elsewhere,
            _place: place,
        })
    }

    /// The next event, or the place alone: first of all, and when there was none for a while, since it moves on with those
    /// that are not wanted. None when the node takes its leave.
    pub(crate) async fn next(&mut self) -> Option<WatchResponse> {
        let (began, quiet) = (Instant::now(), if self.is_placed { QUIET } else { Duration::ZERO });
        self.is_placed = true;
        loop {
            self.cluster_number = self.cluster_number.or_else(|| cluster_number(&self.app.cluster));
            if std::mem::take(&mut self.is_from_elsewhere) || self.watcher.has_missed() {
                return Some(WatchResponse { cursor: self.cursor(), event: Some(Event::Missed(MissedEvents {})) });
            }
            while let Some(noted) = self.ready.pop_front() {
                self.watcher.at(&noted);
                if self.wants(&noted.happened) {
                    let event = Some(event(noted.partition, noted.happened));
                    return Some(WatchResponse { cursor: self.cursor(), event });
                }
            }
            if self.app.door.holds(&self.app.cluster, &self.caller).is_err() {
                return None;
            }
            if began.elapsed() >= quiet {
                return Some(WatchResponse { cursor: self.cursor(), event: None });
            }
            if self.app.feed.is_to_tell() {
                let cluster = self.app.cluster.clone();
                self.app.cluster.tasks.spawn_request(async move { tell_others(&cluster).await });
            }
            tokio::select! {
                more = self.watcher.next(AT_ONCE) => self.ready = more?.into(),
                () = tokio::time::sleep(KEY_EVERY) => {}
                () = self.app.drain.cancelled() => return None,
            }
        }
    }

    /// The place behind all that was looked at, whether or not it was told.
    fn cursor(&self) -> String {
        cursor(self.watcher.places(), self.cluster_number)
    }

    fn wants(&self, happened: &Happened) -> bool {
        !self.nothing
            && self.queue.as_ref().is_none_or(|wanted| happened.queue() == Some(wanted))
            && self.project.as_ref().is_none_or(|wanted| wanted == happened.project())
            // Deliveries are shown to those who ask for them.
            && (self.queue.is_some() || !happened.queue().is_some_and(webhook::is_queue))
    }
}

/// Tells the other nodes that somebody watches. One that hears it late has less to tell who comes to it.
async fn tell_others(cluster: &Arc<Cluster>) {
    let (done, told) = oneshot::channel();
    let own = cluster.clone();
    cluster.tasks.spawn_request(async move {
        let others = own.other_members();
        join_all(others.map(|node| own.call(node, TellWatched))).await;
        done.send(())
    });
    let _ = tokio::time::timeout(TOLD_MAX, told).await;
}

fn cluster_number(cluster: &Cluster) -> Option<u64> {
    view::cluster_number(&*cluster.group(META_GROUP)?.replica.state.read())
}

/// The cluster's number comes last, where nodes that do not expect it ignore it.
fn cursor(places: &[Place], cluster_number: Option<u64>) -> String {
    let mut bytes = postcard::to_vec(places).unwrap_or_default();
    bytes.extend(cluster_number.into_iter().flat_map(u64::to_le_bytes));
    URL_SAFE_NO_PAD.encode(bytes)
}

/// The places of a cursor. None if it is of another cluster, as after a restore: its log indexes mean nothing here.
fn places(
    what: &str,
    cursor: &str,
    partitions: u16,
    cluster_number: Option<u64>,
) -> Result<Option<Vec<Place>>, Refusal> {
    let bytes = URL_SAFE_NO_PAD.decode(cursor.trim()).unwrap_or_default();
    let read = postcard::take_from_bytes::<Vec<Place>>(&bytes).ok();
    let Some((places, rest)) = read.filter(|(places, _)| places.len() == usize::from(partitions)) else {
        return Err(Refusal::new(Code::InvalidArgument, format!("{what}: not one of this stream")));
    };
    let named = rest.first_chunk().copied().map(u64::from_le_bytes);
    Ok(named.zip(cluster_number).is_none_or(|(named, own)| named == own).then_some(places))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLACES: [Place; 2] = [(300, 2), (7, u32::MAX)];

    #[test]
    fn a_cursor_counts_unless_it_is_known_to_be_of_another_cluster() {
        let read = |named, own| places("cursor", &cursor(&PLACES, named), 2, own).unwrap();
        assert_eq!(read(Some(1), Some(2)), None);
        for (named, own) in [(Some(1), Some(1)), (None, Some(1)), (Some(1), None)] {
            assert_eq!(read(named, own).unwrap(), PLACES);
        }
    }

    #[test]
    fn a_node_that_expects_places_alone_reads_a_cursor() {
        let bytes = URL_SAFE_NO_PAD.decode(cursor(&PLACES, Some(1))).unwrap();
        assert_eq!(postcard::from_bytes::<Vec<Place>>(&bytes).unwrap(), PLACES);
    }
}
