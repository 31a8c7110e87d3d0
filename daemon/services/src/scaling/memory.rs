//! What a controller learned, and what is remembered of the nodes, as it is kept in meta: a format number, then postcard,
//! packed. Both know how long their ticks are: with others they mean nothing.
//!
//! What was learned of events follows the rest of a controller's memory. Version 0.4.0 reads as far as it knows and ignores
//! what follows, so the format number is the same.

use bravo_model::Time;
use bravo_model::limits::SCALING_MEMORY_BYTES_MAX;
use bravo_scaling::{History, State};
use bytes::Bytes;
use serde::Serialize;

use super::look::Totals;
use super::own;

/// The first byte. A memory of another format is not read: the controller begins anew.
const FORMAT: u8 = 5;
/// The first byte of what is remembered of the nodes.
const FORMAT_OWN: u8 = 4;
/// Bytes of a memory once it is unpacked.
const UNPACKED_MAX: usize = 4 << 20;
const LEVEL: i32 = 3;

/// Packs what was learned, and what had gone through the queues by then; none if it is too large to be kept.
pub(super) fn pack(tick_ms: u64, state: &State, totals: &Totals) -> Option<Bytes> {
    packed(FORMAT, &(tick_ms, state, totals, &state.events)).or_else(|| packed(FORMAT, &(tick_ms, state, totals)))
}

/// Unpacks it; none if it is of other ticks.
pub(super) fn unpack(tick_ms: u64, bytes: &[u8]) -> Option<(State, Totals)> {
    let plain = unpacked(FORMAT, bytes)?;
    let ((of_ms, mut state, totals), rest) = postcard::take_from_bytes::<(u64, State, Totals)>(&plain).ok()?;
    state.events = postcard::from_bytes(rest).unwrap_or_default();
    (of_ms == tick_ms).then_some((state, totals))
}

/// Packs what is remembered of the nodes, and when they were looked at last.
pub(super) fn pack_own(tick_ms: u64, at: Time, memory: [&History; 3]) -> Option<Bytes> {
    packed(FORMAT_OWN, &(tick_ms, at, memory))
}

/// Unpacks it; none if it is of other ticks.
pub(super) fn unpack_own(tick_ms: u64, bytes: &[u8]) -> Option<own::Memory> {
    let (of_ms, at, gauges) = postcard::from_bytes::<(u64, Time, [History; 3])>(&unpacked(FORMAT_OWN, bytes)?).ok()?;
    (of_ms == tick_ms).then_some(own::Memory { at: Some(at), gauges })
}

fn packed(format: u8, what: &impl Serialize) -> Option<Bytes> {
    let mut bytes = vec![format];
    bytes.extend(zstd::bulk::compress(&postcard::to_vec(what).ok()?, LEVEL).ok()?);
    (bytes.len() <= SCALING_MEMORY_BYTES_MAX).then(|| bytes.into())
}

fn unpacked(format: u8, bytes: &[u8]) -> Option<Vec<u8>> {
    let packed = bytes.strip_prefix(&[format])?;
    zstd::bulk::decompress(packed, UNPACKED_MAX).ok()
}

#[cfg(test)]
mod tests {
    use bravo_scaling::{Controller, Event, Observation, Settings};

    use super::*;

    #[test]
    fn the_memory_of_four_weeks_fits_and_comes_back_as_it_was() {
        let mut controller =
            Controller::new(Settings { policy: bravo_scaling::Policy::Reactive, ..Settings::default() });
        let mut state = controller.state().clone();
        for tick in 0..170_000_u32 {
            // As hard to pack as can be.
            state.history.push(tick.wrapping_mul(2_654_435_761));
            state.completed.push(tick.wrapping_mul(2_246_822_519));
        }
        controller = Controller::resume(controller.settings().clone(), state);
        controller.step(&Observation { t: 15.0, arrivals: 3, ..Observation::default() });
        let totals = Totals::default();
        let bytes = pack(15_000, controller.state(), &totals).unwrap();
        assert!(bytes.len() > 30_000, "{} bytes", bytes.len());
        assert_eq!(unpack(15_000, &bytes), Some((controller.state().clone(), totals)));
        assert_eq!(unpack(1_000, &bytes), None, "of other ticks");
    }

    #[test]
    fn what_is_remembered_of_the_nodes_fits_and_comes_back_and_is_no_controllers_memory() {
        let mut history = History::default();
        for tick in 0..170_000_u32 {
            history.push(tick.wrapping_mul(2_654_435_761));
        }
        let bytes = pack_own(15_000, 7, [&history; 3]).unwrap();
        let memory = unpack_own(15_000, &bytes).unwrap();
        assert_eq!((memory.at, memory.gauges), (Some(7), [history.clone(), history.clone(), history]));
        assert!(unpack_own(1_000, &bytes).is_none(), "of other ticks");
        assert_eq!(unpack(15_000, &bytes), None);
    }

    #[test]
    fn what_was_learned_of_events_comes_back_and_version_0_4_reads_and_writes_the_rest() {
        let mut controller = Controller::new(Settings::default());
        controller.expect([Event { name: "sale".into(), from_s: 300.0, until_s: 600.0, factor: 3.0 }]);
        for tick in 0..80 {
            let arrivals = if (21..=40).contains(&tick) { 9 } else { 3 };
            controller.step(&Observation { t: f64::from(tick) * 15.0, arrivals, ..Observation::default() });
        }
        let (state, totals) = (controller.state().clone(), Totals::default());
        let bytes = pack(15_000, &state, &totals).unwrap();
        assert_eq!(unpack(15_000, &bytes), Some((state.clone(), totals)));
        let (_, old, _): (u64, State, Totals) = postcard::from_bytes(&unpacked(FORMAT, &bytes).unwrap()).unwrap();
        assert!(old.history == state.history && old.events != state.events);
        let of_old = packed(FORMAT, &(15_000_u64, &old, &totals)).unwrap();
        assert_eq!(unpack(15_000, &of_old), Some((old, totals)));
    }

    #[test]
    fn what_is_no_memory_is_not_taken_for_one() {
        for bytes in [&b""[..], b"\x04abc", b"\x05not packed"] {
            assert_eq!(unpack(15_000, bytes), None);
            assert!(unpack_own(15_000, bytes).is_none());
        }
    }
}
