//! How messages come off gRPC: as prost reads them, unless they have so many parts that these would take far more memory
//! than their bytes. An empty job is two bytes on the wire.

use std::marker::PhantomData;

use bytes::{Buf, Bytes};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::ProstCodec;

use crate::problem::status_of;
use crate::{Code, Refusal};

/// Fields of one message, each element of a list counted; no list may have as many.
const FIELDS_MAX: usize = 50_000;

/// The codec of all services.
pub struct Bounded<T, U>(PhantomData<(T, U)>);

/// Its reading half.
pub struct BoundedDecoder<D>(D);

impl<T, U> Default for Bounded<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for Bounded<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = <ProstCodec<T, U> as Codec>::Encoder;
    type Decoder = BoundedDecoder<<ProstCodec<T, U> as Codec>::Decoder>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::default().encoder()
    }

    fn decoder(&mut self) -> Self::Decoder {
        BoundedDecoder(ProstCodec::<T, U>::default().decoder())
    }
}

impl<D: Decoder<Error = Status>> Decoder for BoundedDecoder<D> {
    type Item = D::Item;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<Self::Item>, Status> {
        check_fields(bytes.chunk()).map_err(status_of)?;
        self.0.decode(bytes)
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer_settings()
    }
}

/// Reads a message that came encoded in a field of another one.
pub(crate) fn decode<T: Message + Default>(field: &str, bytes: Bytes) -> Result<T, Refusal> {
    check_fields(&bytes)?;
    T::decode(bytes).map_err(|error| Refusal::new(Code::InvalidArgument, format!("{field}: {error}")))
}

fn check_fields(message: &[u8]) -> Result<(), Refusal> {
    if has_more_fields(message, FIELDS_MAX) {
        return Err(Refusal::new(Code::PayloadTooLarge, format!("a message has at most {FIELDS_MAX} parts")));
    }
    Ok(())
}

/// What cannot be read is for prost to refuse.
fn has_more_fields(mut message: &[u8], most: usize) -> bool {
    for _ in 0..most {
        let Ok((tag, kind)) = decode_key(&mut message) else { return false };
        if skip_field(kind, tag, &mut message, DecodeContext::default()).is_err() {
            return false;
        }
    }
    message.has_remaining()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::{EnqueueRequest, NewJob};

    #[test]
    fn a_message_of_many_small_parts_is_not_unfolded() {
        let of = |jobs| EnqueueRequest { jobs: vec![NewJob::default(); jobs], ..Default::default() }.encode_to_vec();
        assert!(!has_more_fields(&of(1_000), FIELDS_MAX) && has_more_fields(&of(FIELDS_MAX + 1), FIELDS_MAX));
        assert!(!has_more_fields(&[0xff; 60], FIELDS_MAX) && !has_more_fields(&[], FIELDS_MAX));
    }
}
