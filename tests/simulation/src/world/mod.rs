//! The world in which nodes run: hosts with clocks and disks, a network between them, and threads that take turns.
//!
//! One thread runs at a time, until it has to wait. Time stands still meanwhile. When no thread can run, time jumps to the
//! next event. All choices come from one seeded generator, so a seed gives the same bytes each time.
//!
//! The daemon's code knows nothing of this: it calls the C library, and [`crate::calls`] brings these calls here.

mod clock;
mod datagrams;
mod disk;
mod durable;
mod poll;
mod sockets;
mod streams;
mod threads;
mod turn;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::net::Ipv4Addr;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

pub(crate) use self::clock::Clock;
pub(crate) use self::datagrams::Link;
pub(crate) use self::disk::Disk;
pub(crate) use self::sockets::Kind;
pub(crate) use self::threads::{ProcessId, Seat};
pub(crate) use self::turn::{begin, end, enter, is_simulated, try_with, wait, when_all_wait, with};

/// Index of a host. Clients are on the first.
pub(crate) type HostId = usize;
/// What a call of the C library gives, or its `errno`.
pub(crate) type Called<T> = Result<T, i32>;

/// The host of clients, whose clock is the true one.
pub(crate) const CLIENTS: HostId = 0;
/// How many hosts there are.
pub(crate) const HOSTS: usize = 7;

/// When something happens, and as the how-manieth of that moment.
type EventId = (Duration, u64);
type Event = Box<dyn FnOnce(&mut World) + Send>;

/// A machine.
#[derive(Default)]
pub(crate) struct Host {
    pub(crate) clock: Clock,
    pub(crate) disk: Disk,
}

/// Everything outside of the nodes.
pub(crate) struct World {
    /// The true time since the run began.
    now: Duration,
    pub(crate) dice: StdRng,
    pub(crate) hosts: Vec<Host>,
    /// By sender and receiver.
    pub(crate) links: [[Link; HOSTS]; HOSTS],
    /// Larger datagrams are lost.
    pub(crate) datagram_bytes: usize,
    /// A host that was found in a busy loop.
    pub(crate) spinning: Option<HostId>,
    events: BTreeMap<EventId, Event>,
    events_planned: u64,
    threads: threads::Threads,
    sockets: sockets::Sockets,
    /// What nodes logged and what was done to them. Written at once, so that a run that hangs leaves it too.
    journal: File,
    /// Over all that was sent and logged, and when.
    traffic: blake3::Hasher,
}

/// The address of a host. Nothing is ever sent there for real.
pub(crate) fn address(host: HostId) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, 10 + host as u8)
}

fn host_at(ip: Ipv4Addr) -> Option<HostId> {
    (0..HOSTS).find(|host| address(*host) == ip)
}

impl World {
    fn new(seed: u64, journal: File) -> Self {
        Self {
            now: Duration::ZERO,
            dice: StdRng::seed_from_u64(seed),
            hosts: (0..HOSTS).map(|_| Host::default()).collect(),
            links: Default::default(),
            datagram_bytes: usize::MAX,
            spinning: None,
            events: BTreeMap::new(),
            events_planned: 0,
            threads: threads::Threads::default(),
            sockets: sockets::Sockets::default(),
            journal,
            traffic: blake3::Hasher::new(),
        }
    }

    /// The true time since the run began.
    pub(crate) fn now(&self) -> Duration {
        self.now
    }

    /// Sets the time back to the beginning, while nothing waits for it.
    pub(crate) fn rewind(&mut self) {
        assert!(self.events.is_empty());
        self.now = Duration::ZERO;
    }

    /// Writes a line of the journal, in the name of the host whose thread runs.
    pub(crate) fn note(&mut self, text: &str) {
        let (seconds, host) = (self.now.as_secs_f64(), self.host());
        let who = if host == CLIENTS { "world ".to_owned() } else { format!("host {host}") };
        let line = format!("{seconds:10.6} {who} {}\n", text.trim_end());
        self.sent(line.as_bytes());
        self.journal.write_all(line.as_bytes()).expect("the journal is written");
    }

    /// Stands for all that was sent and logged so far.
    pub(crate) fn digest(&self) -> String {
        self.traffic.finalize().to_hex()[..16].to_owned()
    }

    fn sent(&mut self, bytes: &[u8]) {
        self.traffic.update(&self.now.as_nanos().to_le_bytes()).update(bytes);
    }

    fn after(&mut self, time: Duration, event: impl FnOnce(&mut Self) + Send + 'static) -> EventId {
        self.events_planned += 1;
        let id = (self.now.saturating_add(time), self.events_planned);
        self.events.insert(id, Box::new(event));
        id
    }

    fn next_event(&mut self) {
        let ((at, _), event) = self.events.pop_first().expect("all threads wait, and for no time");
        self.now = self.now.max(at);
        event(self);
    }

    /// A time between half of `usual` and one and a half, and now and then ten times as long.
    fn about(&mut self, usual: Duration) -> Duration {
        let factor = self.dice.random_range(0.5..1.5);
        usual.mul_f64(if self.dice.random_ratio(1, 50) { 10.0 * factor } else { factor })
    }
}
