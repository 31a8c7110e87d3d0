//! Reads a fuzzer's bytes as a recipe. Any bytes are one: behind their end there are zeros.

/// Begins a repetition. No text has these bytes.
const REPEAT: [u8; 2] = [0xfe, 0xfd];
const STRETCHED_BYTES_MAX: usize = 256 << 10;

/// Writes out repetitions, so that short inputs reach deep nesting and long lists. Behind [`REPEAT`] one byte tells how many
/// of the bytes before it are repeated, and one how often, as a power of two.
pub(super) fn stretched(mut input: &[u8]) -> Vec<u8> {
    let mut all = Vec::with_capacity(input.len());
    while let Some((first, rest)) = input.split_first() {
        input = if let Some([length, power, rest @ ..]) = input.strip_prefix(&REPEAT) {
            let piece = all[all.len().saturating_sub(usize::from(*length))..].to_vec();
            let room = STRETCHED_BYTES_MAX.saturating_sub(all.len()) / piece.len().max(1);
            all.extend(piece.repeat(room.min(1 << (power % 16))));
            rest
        } else {
            all.push(*first);
            rest
        };
    }
    all
}

/// What is left of an input.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    pub(super) fn byte(&mut self) -> u8 {
        self.take(1).first().copied().unwrap_or_default()
    }

    /// Seven bits from each byte, as in postcard.
    pub(super) fn number(&mut self) -> u64 {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte();
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                break;
            }
        }
        number
    }

    /// A length, and so many bytes.
    pub(super) fn bytes(&mut self) -> &'a [u8] {
        let length = self.number();
        self.take(length as usize)
    }

    /// Flips, zeroes, adds or cuts bytes, in three places at most. Answers whether they differ now.
    pub(super) fn damage(&mut self, bytes: &mut Vec<u8>) -> bool {
        let places = self.byte() % 4;
        if places == 0 {
            return false;
        }
        let before = bytes.clone();
        for _ in 0..places {
            let (how, at) = (self.byte(), self.number() as usize % (bytes.len() + 1));
            match how % 4 {
                0 => bytes[at..].iter_mut().zip(self.bytes()).for_each(|(byte, mask)| *byte ^= mask),
                1 => bytes[at..].iter_mut().take(self.number() as usize).for_each(|byte| *byte = 0),
                2 => drop(bytes.splice(at..at, self.bytes().iter().copied())),
                _ => bytes.truncate(at),
            }
        }
        *bytes != before
    }

    fn take(&mut self, length: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(length.min(self.0.len()));
        self.0 = rest;
        taken
    }
}
