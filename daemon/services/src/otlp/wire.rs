//! Writes protobuf straight into one buffer.
//!
//! The generated types own each key, value and id: some thirty allocations for a span, and four spans for a job. That would cost
//! a good part of what the job itself does.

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
    #[inline]
    pub(super) fn bytes(&mut self, field: u32, bytes: &[u8]) {
        self.head(field, bytes.len());
        self.0.extend_from_slice(bytes);
    }

    /// What stands before so many bytes of a field.
    #[inline]
    pub(super) fn head(&mut self, field: u32, bytes: usize) {
        self.key(field, SIZED);
        self.varint(bytes as u64);
    }

    #[inline]
    pub(super) fn number(&mut self, field: u32, number: u64) {
        self.key(field, VARINT);
        self.varint(number);
    }

    #[inline]
    pub(super) fn fixed_64(&mut self, field: u32, number: u64) {
        self.key(field, FIXED_64);
        self.0.extend_from_slice(&number.to_le_bytes());
    }

    #[inline]
    pub(super) fn fixed_32(&mut self, field: u32, number: u32) {
        self.key(field, FIXED_32);
        self.0.extend_from_slice(&number.to_le_bytes());
    }

    /// An attribute of a span.
    #[inline]
    pub(super) fn text_attribute(&mut self, key: &str, text: &str) {
        self.attribute(key, sized(text.len()));
        self.bytes(1, text.as_bytes());
    }

    /// An attribute of a span.
    #[inline]
    pub(super) fn number_attribute(&mut self, key: &str, number: u64) {
        self.attribute(key, 1 + varint_bytes(number));
        self.number(3, number);
    }

    /// A `KeyValue`, up to the fields of its `AnyValue`.
    #[inline]
    fn attribute(&mut self, key: &str, value_bytes: usize) {
        self.head(ATTRIBUTES, sized(key.len()) + sized(value_bytes));
        self.bytes(1, key.as_bytes());
        self.head(2, value_bytes);
    }

    #[inline]
    fn key(&mut self, field: u32, kind: u32) {
        self.varint((field << 3 | kind).into());
    }

    #[inline]
    fn varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
    }
}

/// All that a field with a number below 16 and so many bytes takes.
#[inline]
pub(super) fn sized(bytes: usize) -> usize {
    1 + varint_bytes(bytes as u64) + bytes
}

#[inline]
fn varint_bytes(number: u64) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}
