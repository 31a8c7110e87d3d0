//! What a node has heard of one stream, for all who watch it there.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bravo_cluster::protocol::{StreamItem, StreamPart};
use bravo_model::{JobState, limits};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::ring::{Ring, bytes_of};

/// Bytes of a stream that are kept at a node that has no room for more of them, beside the part heard last.
const BYTES_MIN: usize = 32 << 10;
/// Bytes of events that a watcher takes at a time.
const PART_BYTES: usize = 64 << 10;

/// How a stream ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The run is over.
    Over(JobState),
    /// The run is not there any more.
    Gone,
}

/// What a watcher hears.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Heard {
    /// An event, or that some are lost, with its position.
    Item(StreamItem),
    /// There is no more.
    End(End),
}

/// Bytes that a node has heard of all streams.
pub(super) struct Room {
    pub(super) taken: AtomicUsize,
    pub(super) bytes_max: usize,
}

/// One stream at a node. It is followed for as long as somebody watches it.
pub(super) struct Line {
    inner: Mutex<(Ring, Option<End>)>,
    grew: watch::Sender<()>,
    room: Arc<Room>,
    _followed: DropGuard,
}

impl Line {
    /// A stream of which nothing is heard yet. Whoever follows it stops when `followed` is cancelled.
    pub(super) fn new(room: Arc<Room>, followed: CancellationToken) -> Self {
        Self { inner: Mutex::default(), grew: watch::channel(()).0, room, _followed: followed.drop_guard() }
    }

    /// Hands on what the leader said.
    pub(super) fn hear(&self, part: StreamPart) {
        let (ring, end) = &mut *self.inner.lock();
        let before = ring.bytes();
        let part_bytes: usize = part.items.iter().map(|(_, event)| bytes_of(event)).sum();
        for (at, event) in part.items {
            ring.push(at, event, limits::STREAM_BYTES);
        }
        // No watcher has seen this part yet. It stays until the next one, which is empty if the stream is quiet.
        if part.ended.is_none() && self.room.taken.load(Ordering::Relaxed) > self.room.bytes_max {
            ring.trim(BYTES_MIN + part_bytes);
        }
        // Wraps around where it has become less.
        self.room.taken.fetch_add(ring.bytes().wrapping_sub(before), Ordering::Relaxed);
        *end = part.ended.map(End::Over);
        self.grew.send_replace(());
    }

    /// There is no more to hear.
    pub(super) fn end(&self, end: End) {
        self.inner.lock().1 = Some(end);
        self.grew.send_replace(());
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.room.taken.fetch_sub(self.inner.get_mut().0.bytes(), Ordering::Relaxed);
    }
}

/// One who watches a stream.
pub struct Watcher {
    line: Arc<Line>,
    grew: watch::Receiver<()>,
    after: u64,
    ready: std::vec::IntoIter<StreamItem>,
}

impl Watcher {
    /// From after a position on; 0: the beginning.
    pub(super) fn new(line: Arc<Line>, after: u64) -> Self {
        Self { grew: line.grew.subscribe(), line, after, ready: Vec::new().into_iter() }
    }

    /// The position to go on after.
    pub fn position(&self) -> u64 {
        self.after
    }

    /// What comes next. May be given up and asked again.
    pub async fn next(&mut self) -> Heard {
        loop {
            if let Some((at, event)) = self.ready.next() {
                self.after = at;
                return Heard::Item((at, event));
            }
            self.grew.borrow_and_update();
            let (found, end) = {
                let (ring, end) = &*self.line.inner.lock();
                (ring.after(self.after, PART_BYTES), *end)
            };
            match end {
                Some(end) if found.is_empty() => return Heard::End(end),
                None if found.is_empty() => {
                    // The line lives as long as its watcher.
                    let _ = self.grew.changed().await;
                }
                _ => self.ready = found.into_iter(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{says, texts};
    use super::*;

    fn line(bytes_max: usize) -> Arc<Line> {
        let room = Arc::new(Room { taken: AtomicUsize::new(0), bytes_max });
        Arc::new(Line::new(room, CancellationToken::new()))
    }

    fn part(items: &[(u64, &str)], ended: Option<JobState>) -> StreamPart {
        StreamPart { items: items.iter().map(|(at, text)| (*at, Some(says("s", text)))).collect(), ended }
    }

    async fn rest(mut watcher: Watcher) -> (Vec<String>, End) {
        let mut items = Vec::new();
        loop {
            match watcher.next().await {
                Heard::Item(item) => items.push(item),
                Heard::End(end) => return (texts(&items), end),
            }
        }
    }

    #[tokio::test]
    async fn all_who_watch_hear_the_same_from_where_they_were() {
        let line = line(1 << 20);
        let early = tokio::spawn(rest(Watcher::new(line.clone(), 0)));
        tokio::task::yield_now().await;
        line.hear(part(&[(3, "a"), (5, "b")], None));
        let back = tokio::spawn(rest(Watcher::new(line.clone(), 3)));
        tokio::task::yield_now().await;
        line.hear(part(&[(9, "c")], None));
        line.hear(part(&[], Some(JobState::Succeeded)));
        let end = End::Over(JobState::Succeeded);
        assert_eq!(early.await.unwrap(), (vec!["s a".into(), "s b".into(), "s c".into()], end));
        assert_eq!(back.await.unwrap(), (vec!["s b".into(), "s c".into()], end));
    }

    #[tokio::test]
    async fn a_node_without_room_keeps_little_of_a_stream_and_gives_it_back() {
        let line = line(0);
        let text = "x".repeat(1_000);
        let items: Vec<(u64, &str)> = (1..=100).map(|at| (at, text.as_str())).collect();
        line.hear(part(&items, None));
        line.hear(part(&items.iter().map(|(at, text)| (at + 100, *text)).collect::<Vec<_>>(), None));
        let first = Watcher::new(line.clone(), 100).next().await;
        assert!(matches!(first, Heard::Item((101, Some(_)))), "a watcher that keeps up misses nothing");
        line.hear(part(&[], None));
        line.end(End::Gone);
        let room = line.room.clone();
        assert!(room.taken.load(Ordering::Relaxed) <= BYTES_MIN);
        let (heard, end) = rest(Watcher::new(line, 0)).await;
        assert_eq!((heard[0].as_str(), heard.len() < 35, end), ("missed", true, End::Gone));
        assert_eq!(room.taken.load(Ordering::Relaxed), 0);
    }
}
