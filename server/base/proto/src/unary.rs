//! One path for unary calls of all methods.
//!
//! tonic's code for a call is generic over its messages, so it would be compiled again for each method.
//! Here it sees only boxes, at the price of a few allocations. `build.rs` sends the generated clients and
//! servers this way.

use std::any::Any;

use prost::Message;
use tonic::{
    Request, Response, Status,
    body::Body,
    client::{self, GrpcService},
    codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    codegen::{Body as HttpBody, BoxFuture, StdError, http::uri::PathAndQuery},
    server::UnaryService,
};
use tonic_prost::ProstDecoder;

use crate::codec::{buffer_settings, encode};

type Answer = BoxFuture<Response<Outgoing>, Status>;

/// Like [`client::Grpc::unary`].
///
/// # Errors
/// The status of the call, unless it is `OK`.
pub async fn call<T, Q, A>(
    grpc: &mut client::Grpc<T>,
    request: Request<Q>,
    path: PathAndQuery,
) -> Result<Response<A>, Status>
where
    T: GrpcService<Body>,
    T::ResponseBody: Send + 'static,
    <T::ResponseBody as HttpBody>::Error: Into<StdError>,
    Q: Message + 'static,
    A: Message + Default + 'static,
{
    let codec = BoxCodec::decoding::<A>();
    let response = grpc.unary(request.map(Outgoing::new), path, codec).await?;
    Ok(response.map(Incoming::into_message))
}

/// Returns a method of a server without its types, and the codec for it.
pub fn erase<S, Q>(mut method: S) -> (Method, BoxCodec)
where
    S: UnaryService<Q, Response: Message + 'static, Future: Send + 'static> + Send + 'static,
    Q: Message + Default + 'static,
{
    let method = Method(Box::new(move |request| {
        let response = method.call(request.map(Incoming::into_message));
        Box::pin(async { Ok(response.await?.map(Outgoing::new)) })
    }));
    (method, BoxCodec::decoding::<Q>())
}

/// A method of a server, for [`tonic::server::Grpc::unary`].
pub struct Method(Box<dyn FnMut(Request<Incoming>) -> Answer + Send>);

impl UnaryService<Incoming> for Method {
    type Response = Outgoing;
    type Future = Answer;

    fn call(&mut self, request: Request<Incoming>) -> Answer {
        self.0(request)
    }
}

/// A message that was decoded by a [`BoxCodec`].
pub struct Incoming(Box<dyn Any + Send + Sync>);

impl Incoming {
    fn into_message<M: 'static>(self) -> M {
        *self.0.downcast().expect("the codec was made for this type")
    }
}

/// A message that can be encoded.
pub struct Outgoing(Box<Encode>);

type Encode = dyn Fn(&mut EncodeBuf<'_>) -> Result<(), Status> + Send + Sync;

impl Outgoing {
    fn new(message: impl Message + 'static) -> Self {
        Self(Box::new(move |buffer| encode(&message, buffer)))
    }
}

/// Encodes any message, and decodes those of one type.
#[derive(Clone, Copy)]
pub struct BoxCodec(fn(&mut DecodeBuf<'_>) -> Result<Option<Incoming>, Status>);

impl BoxCodec {
    fn decoding<M: Message + Default + 'static>() -> Self {
        Self(|buffer| {
            let message = ProstDecoder::<M>::new(buffer_settings()).decode(buffer)?;
            Ok(message.map(|message| Incoming(Box::new(message))))
        })
    }
}

impl Codec for BoxCodec {
    type Encode = Outgoing;
    type Decode = Incoming;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        *self
    }

    fn decoder(&mut self) -> Self {
        *self
    }
}

impl Encoder for BoxCodec {
    type Item = Outgoing;
    type Error = Status;

    fn buffer_settings(&self) -> BufferSettings {
        buffer_settings()
    }

    fn encode(&mut self, message: Outgoing, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.0(buffer)
    }
}

impl Decoder for BoxCodec {
    type Item = Incoming;
    type Error = Status;

    fn buffer_settings(&self) -> BufferSettings {
        buffer_settings()
    }

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Incoming>, Status> {
        self.0(buffer)
    }
}
