//! Spans wait as the requests that will carry them: each is written once, while its job is in the processor's cache, and is not
//! copied until the kernel takes it.

use std::collections::VecDeque;
use std::sync::Arc;

use bravo_model::trace::{Names, Span};
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;

use super::queue::Waiting;
use super::resource::Origin;
use super::sender::{REQUEST_BYTES_MAX, Request};
use super::spans::Spans;
use super::wire::{Wire, sized};

/// One buffer is filled while another is sent.
const SPARE_MAX: usize = 2;

/// Buffers of requests that were sent. A new one would cost a page fault for every fourth job.
type Spare = Arc<Mutex<Vec<Vec<u8>>>>;

/// The spans of one node that wait.
pub(super) struct Requests {
    resource: Vec<u8>,
    scope: Vec<u8>,
    /// Bytes that each buffer leaves for what stands before its spans, whose length depends on them.
    head_bytes_max: usize,
    batch_max: usize,
    spans: Spans,
    /// With the number of their spans. The last one takes more.
    waiting: VecDeque<(Wire, usize)>,
    count: usize,
    spare: Spare,
}

impl Requests {
    pub(super) fn new(origin: &Origin, batch_max: usize) -> Self {
        let (resource, scope) = (origin.resource.encode_to_vec(), origin.scope.encode_to_vec());
        let head_bytes_max = head(&resource, &scope, u32::MAX as usize / 2).len();
        let (spans, waiting, spare) = Default::default();
        Self { resource, scope, head_bytes_max, batch_max, spans, waiting, count: 0, spare }
    }
}

impl<'a> Extend<(&'a Span, &'a [Names])> for Requests {
    fn extend<I: IntoIterator<Item = (&'a Span, &'a [Names])>>(&mut self, spans: I) {
        for (span, names) in spans {
            if self
                .waiting
                .back()
                .is_none_or(|(last, count)| *count >= self.batch_max || last.0.len() >= REQUEST_BYTES_MAX)
            {
                let mut buffer = self.spare.lock().pop().unwrap_or_default();
                buffer.resize(self.head_bytes_max, 0);
                self.waiting.push_back((Wire(buffer), 0));
            }
            if let Some((last, count)) = self.waiting.back_mut() {
                last.message(2, |wire| self.spans.write(wire, span, names));
                *count += 1;
                self.count += 1;
            }
        }
    }
}

impl Waiting for Requests {
    type Batch = Request;

    fn count(&self) -> usize {
        self.count
    }

    fn take(&mut self, _: usize) -> Option<Request> {
        let (Wire(mut buffer), count) = self.waiting.pop_front()?;
        self.count -= count;
        let head = head(&self.resource, &self.scope, buffer.len() - self.head_bytes_max);
        let start = self.head_bytes_max - head.len();
        buffer[start..self.head_bytes_max].copy_from_slice(&head);
        Some(Request { bytes: Bytes::from_owner(Lent { buffer, spare: self.spare.clone() }).slice(start..), count })
    }
}

/// One `ResourceSpans` with one `ScopeSpans`, up to so many bytes of spans.
fn head(resource: &[u8], scope: &[u8], spans_bytes: usize) -> Vec<u8> {
    let of_scope = sized(scope.len()) + spans_bytes;
    let mut head = Wire::default();
    head.head(1, sized(resource.len()) + sized(of_scope));
    head.bytes(1, resource);
    head.head(2, of_scope);
    head.bytes(1, scope);
    head.0
}

/// A buffer that comes back when the connection has let go of it.
struct Lent {
    buffer: Vec<u8>,
    spare: Spare,
}

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        let mut spare = self.spare.lock();
        if spare.len() < SPARE_MAX {
            spare.push(std::mem::take(&mut self.buffer));
        }
    }
}
