//! Writes protobuf straight into one buffer.
//!
//! The generated types own each key, value and id: some thirty allocations for a span, and four spans for a job. That would cost
//! a good part of what the job itself does. All is inlined, so that keys and their lengths are constants where they are written.

/// How a field's value is written.
const VARINT: u32 = 0;
const FIXED_64: u32 = 1;
const SIZED: u32 = 2;
const FIXED_32: u32 = 5;
/// The field of a span that has its attributes.
const ATTRIBUTES: u32 = 9;

/// The fields of a message.
#[derive(Default)]
pub(super) struct Wire(pub(super) Vec<u8>);

impl Wire {
    /// Text, bytes, or a message that is encoded already.
    #[inline(always)]
    pub(super) fn bytes(&mut self, field: u32, bytes: &[u8]) {
        self.head(field, bytes.len());
        self.0.extend_from_slice(bytes);
    }

    /// A message that is written in place, as a field with a number below 16.
    #[inline(always)]
    pub(super) fn message(&mut self, field: u32, write: impl FnOnce(&mut Self)) {
        // Nearly every span's length takes two bytes.
        let at = self.0.len() + 1;
        self.0.extend_from_slice(&[short_key(field), 0, 0]);
        write(self);
        let bytes = self.0.len() - at - 2;
        if varint_bytes(bytes as u64) == 2 {
            (self.0[at], self.0[at + 1]) = (bytes as u8 | 0x80, (bytes >> 7) as u8);
        } else {
            let mut length = Self::default();
            length.varint(bytes as u64);
            self.0.splice(at..at + 2, length.0);
        }
    }

    /// What stands before so many bytes of a field.
    #[inline(always)]
    pub(super) fn head(&mut self, field: u32, bytes: usize) {
        if field < 16 && bytes < 0x80 {
            return self.0.extend_from_slice(&[short_key(field), bytes as u8]);
        }
        self.key(field, SIZED);
        self.varint(bytes as u64);
    }

    #[inline(always)]
    pub(super) fn number(&mut self, field: u32, number: u64) {
        self.key(field, VARINT);
        self.varint(number);
    }

    #[inline(always)]
    pub(super) fn fixed(&mut self, fields: &Fixed) {
        self.0.extend_from_slice(&fields.bytes[..fields.len]);
    }

    /// An attribute of a span.
    #[inline(always)]
    pub(super) fn text_attribute(&mut self, key: &str, text: &str) {
        // Nearly always each of the four lengths takes one byte.
        if let all @ ..0x80 = key.len() + text.len() + 6 {
            self.0.extend_from_slice(&[short_key(ATTRIBUTES), all as u8, short_key(1), key.len() as u8]);
            self.0.extend_from_slice(key.as_bytes());
            self.0.extend_from_slice(&[short_key(2), text.len() as u8 + 2, short_key(1), text.len() as u8]);
            return self.0.extend_from_slice(text.as_bytes());
        }
        self.attribute(key, sized(text.len()));
        self.bytes(1, text.as_bytes());
    }

    /// An attribute of a span.
    #[inline(always)]
    pub(super) fn number_attribute(&mut self, key: &str, number: u64) {
        self.attribute(key, 1 + varint_bytes(number));
        self.number(3, number);
    }

    /// A `KeyValue`, up to the fields of its `AnyValue`.
    #[inline(always)]
    fn attribute(&mut self, key: &str, value_bytes: usize) {
        self.head(ATTRIBUTES, sized(key.len()) + sized(value_bytes));
        self.bytes(1, key.as_bytes());
        self.head(2, value_bytes);
    }

    #[inline(always)]
    fn key(&mut self, field: u32, kind: u32) {
        self.varint((field << 3 | kind).into());
    }

    #[inline(always)]
    fn varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
    }
}

/// A few fields of known lengths. Their places are constants, and they are appended in one go.
pub(super) struct Fixed {
    bytes: [u8; 64],
    len: usize,
}

impl Fixed {
    #[inline(always)]
    pub(super) fn new() -> Self {
        Self { bytes: [0; 64], len: 0 }
    }

    #[inline(always)]
    pub(super) fn bytes<const N: usize>(&mut self, field: u32, bytes: [u8; N]) {
        self.key(field, SIZED);
        self.put([N as u8]);
        self.put(bytes);
    }

    #[inline(always)]
    pub(super) fn number_64(&mut self, field: u32, number: u64) {
        self.key(field, FIXED_64);
        self.put(number.to_le_bytes());
    }

    #[inline(always)]
    pub(super) fn number_32(&mut self, field: u32, number: u32) {
        self.key(field, FIXED_32);
        self.put(number.to_le_bytes());
    }

    #[inline(always)]
    fn key(&mut self, field: u32, kind: u32) {
        match field << 3 | kind {
            key @ ..0x80 => self.put([key as u8]),
            key => self.put([key as u8 | 0x80, (key >> 7) as u8]),
        }
    }

    #[inline(always)]
    fn put<const N: usize>(&mut self, bytes: [u8; N]) {
        // Optimised for size, `copy_from_slice` would be a call.
        self.bytes[self.len..].as_chunks_mut().0[0] = bytes;
        self.len += N;
    }
}

/// The key of a field with a length and a number below 16.
const fn short_key(field: u32) -> u8 {
    (field << 3 | SIZED) as u8
}

/// All that a field with a number below 16 and so many bytes takes.
#[inline(always)]
pub(super) fn sized(bytes: usize) -> usize {
    1 + varint_bytes(bytes as u64) + bytes
}

#[inline(always)]
fn varint_bytes(number: u64) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::common::v1::any_value::Value;
    use opentelemetry_proto::tonic::trace::v1::ScopeSpans;
    use prost::Message;

    use super::*;

    #[test]
    fn texts_of_all_lengths_are_written_as_prost_writes_them() {
        for text in (1..300).chain(8_150..8_200).map(|length| "x".repeat(length)) {
            let mut wire = Wire::default();
            wire.message(2, |span| {
                span.bytes(5, text.as_bytes());
                span.text_attribute("key", &text);
            });
            let read = ScopeSpans::decode(&wire.0[..]).unwrap();
            assert_eq!(read.encode_to_vec(), wire.0);
            let (span, attribute) = (&read.spans[0], &read.spans[0].attributes[0]);
            assert_eq!((&span.name, &*attribute.key), (&text, "key"));
            assert_eq!(attribute.value.clone().unwrap().value, Some(Value::StringValue(text)));
        }
    }
}
