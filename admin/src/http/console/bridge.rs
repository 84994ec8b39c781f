//! Turns `POST /console/api/METHOD` with proto3 JSON into a gRPC request to the same port, and the response into JSON.
//! It decides no rights: the token and the caller's address go along.

use std::sync::LazyLock;

use bytes::{Buf as _, Bytes};
use http::{HeaderValue, Request, Response, Version, header, request::Parts};
use http_body_util::{BodyExt as _, Full, Limited};
use prost::Message as _;
use prost_reflect::{DynamicMessage, MethodDescriptor, SerializeOptions};
use tonic::{Code, Status, body::Body};
use tower::ServiceExt as _;

use super::PortService;
use crate::service::{CONTRACTS, REQUEST_ID};

pub(super) const PREFIX: &str = "/console/api/";

/// The largest response, before it becomes JSON.
const RESPONSE_BYTES: usize = 8 * 1024 * 1024;

/// The methods that the page uses. A browser reaches no other.
const NAMES: [&str; 33] = [
    "CallGrain",
    "CancelTask",
    "DiffPast",
    "DrainNode",
    "GetActivity",
    "GetCaller",
    "GetClient",
    "GetGrain",
    "GetLeaseHistory",
    "GetRoom",
    "GetState",
    "GetStatus",
    "ListChanges",
    "ListClients",
    "ListEvents",
    "ListInboxes",
    "ListIndexes",
    "ListMethods",
    "ListOperations",
    "ListReminders",
    "ListRooms",
    "ListRows",
    "ListShards",
    "ListStored",
    "ListTables",
    "ListTasks",
    "QueryIndex",
    "RetryMessages",
    "RetryTask",
    "SearchGrains",
    "ShowInbox",
    "ShowTask",
    "UndrainNode",
];

pub(super) static METHODS: LazyLock<Vec<MethodDescriptor>> = LazyLock::new(|| {
    let services = CONTRACTS.services().filter(|service| service.package_name() == "millet.admin.v1");
    let methods = services.flat_map(|service| Vec::from_iter(service.methods()));
    methods.filter(|method| NAMES.contains(&method.name())).collect()
});

/// The method that the page asks for, and the head of its gRPC request.
pub(super) fn translate(head: &Parts) -> Result<(&'static MethodDescriptor, Request<()>), Status> {
    let name = head.uri.path().strip_prefix(PREFIX).unwrap_or_default();
    let unknown = || Status::unimplemented(format!("the console has no method {name:.64}; reload the page"));
    let method = METHODS.iter().find(|method| method.name() == name).ok_or_else(unknown)?;
    let path = format!("/{}/{name}", method.parent_service().full_name());
    let mut grpc = Request::post(path).version(Version::HTTP_2).body(()).expect("protobuf names fit a path");
    grpc.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    for name in ["authorization", REQUEST_ID] {
        if let Some(value) = head.headers.get(name) {
            grpc.headers_mut().insert(name, value.clone());
        }
    }
    *grpc.extensions_mut() = head.extensions.clone();
    Ok((method, grpc))
}

pub(super) async fn call(
    port: PortService,
    method: &MethodDescriptor,
    head: Request<()>,
    json: &[u8],
) -> Result<Bytes, Status> {
    let request = Request::from_parts(head.into_parts().0, grpc_body(method, json)?);
    let Ok(response) = port.oneshot(request).await;
    let message = last_message(response).await?;
    let message = DynamicMessage::decode(method.output(), message).map_err(unreadable)?;
    // Numbers of 64 bits become strings, so that the page does not round them.
    let options = SerializeOptions::new().skip_default_fields(false).stringify_64_bit_integers(true);
    let mut json = serde_json::Serializer::new(Vec::new());
    message.serialize_with_options(&mut json, &options).map_err(unreadable)?;
    Ok(json.into_inner().into())
}

fn grpc_body(method: &MethodDescriptor, json: &[u8]) -> Result<Body, Status> {
    let mut json = serde_json::Deserializer::from_slice(json);
    let message = DynamicMessage::deserialize(method.input(), &mut json)
        .and_then(|message| json.end().map(|()| message.encode_to_vec()))
        .map_err(|e| Status::invalid_argument(format!("this is no {}: {e}", method.input().name())))?;
    let length = u32::try_from(message.len()).expect("requests are limited");
    let frame = [&[0][..], &length.to_be_bytes(), &message].concat();
    Ok(Body::new(Full::<Bytes>::from(frame)))
}

/// Only a drain has several messages, and its last one has the result.
async fn last_message(response: Response<Body>) -> Result<Bytes, Status> {
    let (head, body) = response.into_parts();
    let body = Limited::new(body, RESPONSE_BYTES).collect().await.map_err(unreadable)?;
    let status = Status::from_header_map(body.trailers().unwrap_or(&head.headers));
    if let Some(status) = status.filter(|status| status.code() != Code::Ok) {
        return Err(status);
    }
    let (mut frames, mut last) = (body.to_bytes(), None);
    while let (Ok(_is_compressed), Ok(length)) = (frames.try_get_u8(), frames.try_get_u32()) {
        last = Some(frames.split_to(frames.len().min(length as usize)));
    }
    last.ok_or_else(|| unreadable("it is empty"))
}

fn unreadable(why: impl std::fmt::Display) -> Status {
    Status::internal(format!("the console cannot show this answer: {why}; use milletctl"))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use millet_proto::permission::{Permission, needed};

    use super::*;

    #[test]
    fn a_browser_reaches_no_method_that_needs_destroy() {
        assert_eq!(METHODS.len(), NAMES.len());
        for method in &*METHODS {
            let asked = Request::post(format!("{PREFIX}{}", method.name())).body(()).unwrap();
            let (_, request) = translate(&asked.into_parts().0).unwrap();
            assert_matches!(needed(request.uri().path()), Some(Permission::View | Permission::Operate));
        }
    }
}
