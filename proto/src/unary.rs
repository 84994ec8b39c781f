//! Unary calls without their message types.
//!
//! tonic compiles its whole path of a call again for each pair of request and response, and Millet has over a hundred
//! such pairs. So the generated clients and servers box a message here, and tonic is compiled once, for the boxes.
//! `tests/generated.rs` puts these functions into tonic's output. The bytes on the wire are the same.

use std::any::Any;

use prost::{Message, Name};
use tonic::{
    Request, Response, Status,
    client::{Grpc, GrpcService},
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    codegen::{Body, BoxFuture, StdError, http::uri::PathAndQuery},
    server::UnaryService,
};

use crate::codec::Bounded;

/// A message that is to be sent.
pub(crate) struct Outgoing(Box<dyn Encode>);

trait Encode: Send + Sync {
    fn encode_to(&self, buffer: &mut EncodeBuf<'_>);
}

impl<M: Message> Encode for M {
    fn encode_to(&self, buffer: &mut EncodeBuf<'_>) {
        self.encode_raw(buffer);
    }
}

fn outgoing<M: Message + 'static>(message: M) -> Outgoing {
    Outgoing(Box::new(message))
}

/// A message that has been received.
pub(crate) struct Incoming(Box<dyn Any + Send + Sync>);

impl Incoming {
    fn read<M: Message + Default + Name + 'static>(buffer: &mut DecodeBuf<'_>) -> Result<Self, Status> {
        Ok(Self(Box::new(crate::codec::decode_buffer::<M>(buffer)?)))
    }

    fn into_message<M: 'static>(self) -> M {
        let Ok(message) = self.0.downcast() else { unreachable!("a call has the codec of its own method") };
        *message
    }
}

/// Writes any message, and reads those of one type.
#[derive(Clone, Copy)]
pub(crate) struct BoxCodec(fn(&mut DecodeBuf<'_>) -> Result<Incoming, Status>);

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

    fn encode(&mut self, message: Outgoing, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.0.encode_to(buffer);
        Ok(())
    }
}

impl Decoder for BoxCodec {
    type Item = Incoming;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Incoming>, Status> {
        (self.0)(buffer).map(Some)
    }
}

/// Makes a client's call. The codec only names the types.
pub(crate) async fn call<T, Q, A>(
    client: &mut Grpc<T>,
    request: Request<Q>,
    path: PathAndQuery,
    _: Bounded<Q, A>,
) -> Result<Response<A>, Status>
where
    T: GrpcService<tonic::body::Body>,
    T::ResponseBody: Body + Send + 'static,
    <T::ResponseBody as Body>::Error: Into<StdError>,
    Q: Message + 'static,
    A: Message + Default + Name + 'static,
{
    let response = client.unary(request.map(outgoing), path, BoxCodec(Incoming::read::<A>)).await?;
    Ok(response.map(Incoming::into_message))
}

/// A server's method.
pub(crate) struct BoxMethod(Box<dyn FnMut(Request<Incoming>) -> Answer + Send + Sync>);

type Answer = BoxFuture<Response<Outgoing>, Status>;

impl UnaryService<Incoming> for BoxMethod {
    type Response = Outgoing;
    type Future = Answer;

    fn call(&mut self, request: Request<Incoming>) -> Self::Future {
        (self.0)(request)
    }
}

/// Boxes a server's method, and gives the codec that reads its requests.
pub(crate) fn boxed<S, Q>(mut method: S) -> (BoxMethod, BoxCodec)
where
    S: UnaryService<Q, Response: Message + 'static, Future: Send + 'static> + Send + Sync + 'static,
    Q: Message + Default + Name + 'static,
{
    let method = BoxMethod(Box::new(move |request| {
        let response = method.call(request.map(Incoming::into_message));
        Box::pin(async { Ok(response.await?.map(outgoing)) })
    }));
    (method, BoxCodec(Incoming::read::<Q>))
}
