//! Postcard into a buffer that is there already.

use std::convert::Infallible;

use serde::Serialize;

/// A value refused to be encoded.
pub(crate) type Error = postcard::SerializerError<Infallible, Infallible>;

/// Appends the bytes that `postcard::to_vec` gives. `postcard::to_extend` would copy a payload byte by byte.
pub(crate) fn append(buffer: &mut Vec<u8>, value: &impl Serialize) -> Result<(), Error> {
    postcard::serialize_with_flavor(value, buffer)
}
