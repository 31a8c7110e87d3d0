//! Pages of lists over all partitions: where each goes on, and how their rows are merged.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bravo_model::{Code, Refusal};

/// Bytes that callers put into the jobs of one page: with all else it is no more than gRPC clients take unless told
/// otherwise.
const PAGE_BYTES_MAX: usize = 5 << 19;

/// Where each partition goes on: after which sequence number, or none at its end.
#[derive(Debug, PartialEq)]
pub(super) struct Cursor(pub(super) Vec<Option<u64>>);

impl Cursor {
    /// Every partition from one number on.
    pub(super) fn start(partitions: u16, first: u64) -> Self {
        Self(vec![Some(first); partitions.into()])
    }

    pub(super) fn decode(text: &str, partitions: u16) -> Result<Self, Refusal> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok();
        let places = bytes.and_then(|bytes| postcard::from_bytes::<Vec<Option<u64>>>(&bytes).ok());
        let places = places.filter(|places| places.len() == usize::from(partitions));
        places.map(Self).ok_or_else(|| Refusal::new(Code::InvalidArgument, "cursor: not one of this list"))
    }

    /// Empty at the end of the list.
    pub(super) fn encode(&self) -> String {
        if self.0.iter().all(Option::is_none) {
            return String::new();
        }
        postcard::to_vec(&self.0).map(|bytes| URL_SAFE_NO_PAD.encode(bytes)).unwrap_or_default()
    }
}

/// Whether the next row of a page still fits, by the bytes of its texts; the first always does.
pub(super) fn within_page<T>(texts: impl Fn(&T) -> usize) -> impl FnMut(&T) -> bool {
    let (mut room, mut is_first) = (PAGE_BYTES_MAX, true);
    move |row| {
        let bytes = texts(row);
        let fits = is_first || bytes <= room;
        (room, is_first) = (room.saturating_sub(bytes), false);
        fits
    }
}

/// The first rows of all pages up to one that does not fit, and where each partition goes on. `place` tells a row's place in
/// the list as a whole, and its sequence number; within a partition the order stays as it is.
pub(super) fn merge<T>(
    pages: Vec<(u16, Vec<T>, Option<u64>)>,
    mut cursor: Cursor,
    limit: usize,
    place: impl Fn(&T) -> (u64, u64),
    mut fits: impl FnMut(&T) -> bool,
) -> (Vec<(u16, T)>, Cursor) {
    let mut merged = Vec::new();
    let mut ends = Vec::new();
    for (partition, rows, next) in pages {
        // Clocks of leaders differ by little; never let that turn round what one partition says.
        let mut latest = 0;
        ends.push((partition, rows.last().map(|row| place(row).1), next));
        merged.extend(rows.into_iter().map(|row| {
            latest = place(&row).0.max(latest);
            (latest, partition, row)
        }));
    }
    // Stable: rows of one partition with one place keep their order.
    merged.sort_by_key(|(at, partition, _)| (*at, *partition));
    merged.truncate(merged.iter().take(limit).take_while(|(.., row)| fits(row)).count());
    for (partition, last_read, next) in ends {
        let last_taken = merged.iter().rev().find(|(_, of, _)| *of == partition).map(|(.., row)| place(row).1);
        if let Some(goes_on) = cursor.0.get_mut(usize::from(partition)) {
            match last_taken {
                // All that was read is on the page (or there was nothing): go on behind it.
                taken if taken == last_read => *goes_on = next,
                Some(taken) => *goes_on = Some(taken),
                None => {}
            }
        }
    }
    (merged.into_iter().map(|(_, partition, row)| (partition, row)).collect(), cursor)
}
