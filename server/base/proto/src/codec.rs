//! The codec for gRPC messages.

use std::marker::PhantomData;

use prost::Message;
use tonic::{
    Status,
    codec::{BufferSettings, Codec, EncodeBuf, Encoder},
};
use tonic_prost::ProstDecoder;

/// Initial size of the two buffers of each call. With tonic's default of 8 KiB, a thousand waiting
/// requests would hold 8 MB.
const BUFFER_BYTES: usize = 512;

/// Messages of a stream are sent together up to this size, as by default.
const BATCH_BYTES: usize = 32 << 10;

pub(crate) fn buffer_settings() -> BufferSettings {
    BufferSettings::new(BUFFER_BYTES, BATCH_BYTES)
}

/// Like tonic's codec for prost, but allocates the buffer of a message once, at its full size.
/// Otherwise a large response would be copied each time its buffer grows.
#[derive(Debug)]
pub struct MessageCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for MessageCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for MessageCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = MessageEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        MessageEncoder(PhantomData)
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstDecoder::new(buffer_settings())
    }
}

/// The encoder of [`MessageCodec`].
#[derive(Debug)]
pub struct MessageEncoder<T>(PhantomData<T>);

impl<T: Message> Encoder for MessageEncoder<T> {
    type Item = T;
    type Error = Status;

    fn buffer_settings(&self) -> BufferSettings {
        buffer_settings()
    }

    fn encode(&mut self, message: T, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        encode(&message, buffer)
    }
}

pub(crate) fn encode(message: &impl Message, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
    buffer.reserve(message.encoded_len());
    let encoded = message.encode(buffer);
    encoded.map_err(|error| Status::internal(error.to_string()))
}
