//! Which work is traced, and under which ids.

use super::{Context, Under};

/// Decides by a trace's id and its caller's flag alone, so that all nodes and all spans of a trace come to the same.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sampler {
    /// Tells the ids of one cluster from those of others.
    pub cluster: u64,
    /// Where there is a caller's span, its flag decides.
    pub follows_parent: bool,
    /// The share of other traces that is kept, from 0 to 1.
    pub ratio: f64,
}

/// A job or a workflow, as ids are made of it.
#[derive(Clone, Copy)]
pub(super) struct Ids(u64);

/// What an id is for. Nodes of different versions must agree, so the numbers stay.
#[derive(Clone, Copy)]
pub(super) enum Role {
    Job = 1,
    Workflow = 2,
    Trace = 3,
    Scheduled = 4,
    Ready = 5,
    Process = 6,
    Settle = 7,
    Wait = 8,
}

impl Sampler {
    /// The ids of a job or a workflow.
    pub(super) fn ids(&self, of: Role, partition: u16, seq: u64) -> Ids {
        Ids(mix(mix(self.cluster ^ ((of as u64) << 16 | u64::from(partition))) ^ seq))
    }

    /// Where the first span of what has this metadata goes; none if it is not traced.
    pub(super) fn place(&self, metadata: &[u8], ids: Ids) -> Option<Under> {
        let Some(Context { trace, span, flags, state }) = Context::of(metadata) else {
            let trace = u128::from(ids.of(Role::Trace, 0)) << 64 | u128::from(ids.of(Role::Trace, 1));
            return self.keeps(trace).then_some(Under { trace, parent: None, is_remote: false, state: None });
        };
        let is_kept = if self.follows_parent { flags & 1 == 1 } else { self.keeps(trace) };
        is_kept.then_some(Under { trace, parent: Some(span), is_remote: true, state })
    }

    /// By the lower half of the id, which is random in the ids of all libraries.
    fn keeps(&self, trace: u128) -> bool {
        self.ratio >= 1.0 || (trace as u64) < (self.ratio * u64::MAX as f64) as u64
    }
}

impl Ids {
    /// The id of the span that its others are under.
    pub(super) fn own(self) -> u64 {
        self.0.max(1)
    }

    /// The id of one of its others; `which` tells apart those of one role.
    pub(super) fn of(self, role: Role, which: u64) -> u64 {
        mix(mix(self.0 ^ role as u64) ^ which).max(1)
    }
}

/// Spreads each bit over all others, and gives no two numbers the same result: the step of the generator SplitMix64.
pub(super) fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}
