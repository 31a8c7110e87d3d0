//! What an archive has of one group, by the names of its files, and which times that can restore.

use bravo_api::Timestamp;
use bravo_common::ids::{GroupId, group_name};
use bravo_model::Time;

use super::names::{LogFile, Piece, Snapshot};
use super::target::{Files, Head};

/// Times that can be restored, with both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    /// The first one.
    pub from: Time,
    /// The last one.
    pub until: Time,
}

/// The files of one group.
pub(super) struct Catalog {
    pub(super) group: GroupId,
    pub(super) head: Option<Head>,
    /// Those that have all their pieces, oldest first.
    pub(super) snapshots: Vec<Snapshot>,
    pub(super) pieces: Vec<Piece>,
    pub(super) log: Vec<LogFile>,
}

/// A snapshot, and files of the log that go on from it without a hole. They may overlap.
pub(super) struct Chain {
    pub(super) snapshot: Snapshot,
    pub(super) log: Vec<LogFile>,
    /// Its last entry.
    pub(super) last: u64,
    /// It has all that was acknowledged before this time.
    pub(super) until: Time,
}

impl Span {
    pub(super) fn contains(&self, at: Time) -> bool {
        (self.from..=self.until).contains(&at)
    }

    /// The times that are in both.
    pub(super) fn common(some: &[Self], others: &[Self]) -> Vec<Self> {
        let both = |a: Self, b: &Self| Self { from: a.from.max(b.from), until: a.until.min(b.until) };
        let pairs = some.iter().flat_map(|a| others.iter().map(move |b| both(*a, b)));
        pairs.filter(|span| span.from <= span.until).collect()
    }
}

impl Catalog {
    /// Lists the files. The head must have been read before, so that all that it speaks of is among them.
    pub(super) async fn list(files: &Files, group: GroupId, head: Option<Head>) -> anyhow::Result<Self> {
        let pieces: Vec<Piece> = files.list(group).await?;
        let whole = pieces.chunk_by(|a, b| a.of == b.of).filter(|all| all.len() as u64 == all[0].of.pieces);
        let snapshots = whole.map(|all| all[0].of).collect();
        Ok(Self { group, head, snapshots, pieces, log: files.list(group).await? })
    }

    /// What follows a snapshot, as far as it is needed for a time.
    pub(super) fn chain(&self, snapshot: Snapshot, to: Time) -> Chain {
        let mut chain =
            Chain { snapshot, log: Vec::new(), last: snapshot.index, until: snapshot.made.max(snapshot.from) };
        for file in &self.log {
            if chain.until >= to || file.first.saturating_sub(1) > chain.last {
                break;
            }
            if file.last > chain.last {
                chain.log.push(*file);
                chain.last = file.last;
            }
            chain.until = chain.until.max(file.until);
        }
        if let Some(head) = self.head.filter(|head| head.index <= chain.last) {
            chain.until = chain.until.max(head.until);
        }
        chain
    }

    /// The chain of the last snapshot that has nothing newer than a time. It may end before that time.
    pub(super) fn chain_for(&self, at: Time) -> Option<Chain> {
        self.snapshots.iter().rfind(|snapshot| snapshot.from <= at).map(|snapshot| self.chain(*snapshot, at))
    }

    /// The times that can be restored, in order.
    pub(super) fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for snapshot in &self.snapshots {
            let span = Span { from: snapshot.from, until: self.chain(*snapshot, Time::MAX).until };
            match spans.last_mut().filter(|last| span.from <= last.until) {
                Some(last) => last.until = last.until.max(span.until),
                None => spans.push(span),
            }
        }
        spans
    }

    /// Why a time cannot be restored.
    pub(super) fn why_not(&self, at: Time) -> String {
        let (group, time) = (group_name(self.group), Timestamp(at));
        let Some(chain) = self.chain_for(at) else {
            return format!("the backup has no whole snapshot of {group} from {time} or before");
        };
        let (first, until) = (chain.last.saturating_add(1), Timestamp(chain.until));
        let next = self.log.iter().map(|file| file.first.saturating_sub(1)).find(|before| *before >= first);
        match next.or(self.head.map(|head| head.index).filter(|index| *index >= first)) {
            Some(last) => format!(
                "entries {first} to {last} of {group}, made after {until}, are not in the backup: a file is missing, \
                 or the target was down for too long"
            ),
            None => format!("the backup of {group} ends at {until}, before {time}"),
        }
    }
}
