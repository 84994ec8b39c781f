//! The bodies of requests and responses in the two protocols that `api` serves: gRPC and plain POST.

use std::pin::Pin;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, header::CONTENT_TYPE, request::Parts};
use http_body_util::Full;
use millet_core::limits::API_MESSAGE_BYTES;
use millet_proto::status::{Told, WHOLE, to_message};
use tonic::body::Body;

use crate::{
    api::{byte_budget::Reservation, headers::Form, post::Unframed},
    grpc::frame::{Answer, Unread, names_encoding, read_one, read_unframed},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// With `wants_whole_error`, an error that does not fit the status is also sent as the response's message.
    Grpc { wants_whole_error: bool },
    /// A request that `post` has rewritten and marked [`Unframed`].
    Post,
}

impl Protocol {
    pub(crate) fn of(head: &Parts) -> Self {
        match head.extensions.get::<Unframed>() {
            Some(Unframed) => Self::Post,
            None => Self::Grpc { wants_whole_error: head.headers.contains_key(WHOLE) },
        }
    }

    /// Whether a response may have many messages. The other callers of a stream method get one page a call.
    pub(crate) fn carries_streams(self) -> bool {
        self == Self::Grpc { wants_whole_error: false }
    }

    /// Reads the request's message, and charges its bytes to `reservation`.
    pub(crate) async fn read<B>(
        self,
        head: &Parts,
        body: Pin<&mut B>,
        form: Form,
        reservation: &mut Reservation<'_>,
    ) -> Result<Bytes, Unread>
    where
        B: http_body::Body<Data = Bytes>,
        B::Error: std::fmt::Display,
    {
        let method = head.uri.path().trim_start_matches('/');
        let hold = |bytes| reservation.hold(bytes);
        match self {
            Self::Grpc { .. } => {
                read_one(body, API_MESSAGE_BYTES, method, names_encoding(&head.headers), hold).await
            }
            Self::Post => Ok(form.message_in(read_unframed(body, API_MESSAGE_BYTES, method, hold).await?)),
        }
    }

    pub(crate) fn success(self, message: Bytes, form: Form) -> Response<Body> {
        match self {
            Self::Grpc { .. } => {
                let mut response = Response::new(Body::new(Answer::new(message)));
                response.headers_mut().insert(CONTENT_TYPE, form.content_type());
                response
            }
            Self::Post => Response::new(Body::new(Full::new(message))),
        }
    }

    pub(crate) fn failure(self, told: Told, form: Form) -> Response<Body> {
        let mut status = HeaderMap::new();
        if told.status.add_header(&mut status).is_err() {
            status.insert("grpc-status", HeaderValue::from_static("2"));
        }
        let mut response = Response::new(Body::default());
        match (self, told.cut) {
            (Self::Grpc { wants_whole_error: true }, Some(error)) => {
                *response.body_mut() = Body::new(Answer::with(to_message(error), status));
            }
            (Self::Post, Some(error)) => {
                *response.headers_mut() = status;
                response.extensions_mut().insert(error);
            }
            (Self::Grpc { .. } | Self::Post, _) => *response.headers_mut() = status,
        }
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, form.content_type());
        headers.insert("grpc-accept-encoding", HeaderValue::from_static("identity"));
        response
    }
}
