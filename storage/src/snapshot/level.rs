//! How hard a frame is compressed. Encrypted or packed payloads hardly get smaller, and trying would take most of a snapshot's time.

/// Snapshots are written far more often than they are read; level 1 keeps them cheap.
pub(super) const USUAL: i32 = 1;
/// Up to this size a frame gets no tables of codes. Making and reading those would take most of its time, for a few bytes.
const TINY_BYTES: usize = 2 << 10;
const TINY: i32 = -1;
/// Looks at few of the bytes.
const HASTY: i32 = -50;
/// However many frames stayed large, one in so many is tried as usual.
const TRIED_EVERY: u64 = 16;

/// The level of zstd for so many bytes of rows, if nothing is known of them.
pub(super) fn by_size(bytes: usize) -> i32 {
    if bytes <= TINY_BYTES { TINY } else { USUAL }
}

/// Levels for the frames of one file, by how those before them came out.
#[derive(Default)]
pub(super) struct Levels {
    table: u8,
    /// Frames of it in a row that lost less than an eighth.
    in_vain: u64,
}

impl Levels {
    /// For the next frame. Tries get rarer step by step, so a few frames that stay large cost little room behind them.
    pub(super) fn next(&self, table: u8, bytes: usize) -> i32 {
        let is_tried =
            table != self.table || self.in_vain.is_power_of_two() || self.in_vain.is_multiple_of(TRIED_EVERY);
        if is_tried || bytes <= TINY_BYTES { by_size(bytes) } else { HASTY }
    }

    /// So many bytes of a table's rows made a frame of this size.
    pub(super) fn note(&mut self, table: u8, bytes: usize, frame_bytes: usize) {
        if bytes > TINY_BYTES {
            let before = if table == self.table { self.in_vain } else { 0 };
            *self = Self { table, in_vain: if frame_bytes > bytes - bytes / 8 { before + 1 } else { 0 } };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: usize = 80_000;

    /// Which of so many frames are tried as usual, if all come out at this size.
    fn tried(levels: &mut Levels, table: u8, frames: usize, frame_bytes: usize) -> Vec<usize> {
        let is_tried = |_: &usize| {
            let level = levels.next(table, BYTES);
            levels.note(table, BYTES, frame_bytes);
            level == USUAL
        };
        (0..frames).filter(is_tried).collect()
    }

    #[test]
    fn tries_get_rarer_while_frames_stay_large_and_one_that_shrinks_ends_that() {
        let mut levels = Levels::default();
        assert_eq!(tried(&mut levels, 1, 50, 70_001), [0, 1, 2, 4, 8, 16, 32, 48]);
        assert_eq!(tried(&mut levels, 1, 5, 70_000), [1, 2, 3, 4]);
    }

    #[test]
    fn another_table_begins_anew_and_tiny_frames_say_nothing() {
        let mut levels = Levels::default();
        tried(&mut levels, 1, 5, BYTES);
        assert_eq!(levels.next(1, TINY_BYTES), TINY);
        levels.note(1, TINY_BYTES, 1);
        assert_eq!(levels.next(1, BYTES), HASTY);
        assert_eq!(tried(&mut levels, 2, 4, BYTES), [0, 1, 2]);
    }
}
