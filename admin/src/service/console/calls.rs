//! Lists and calls the methods of the types that this node hosts. A call runs through the service of the port `api`,
//! so the same methods are open to it.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use millet_core::Caller;
use millet_ports::{
    api::{Api, Interfaces, PlainPost},
    grpc::{Authenticated, Principal},
};
use millet_proto::{
    admin::{CallGrainRequest, CallGrainResponse, GrainMethod, ListMethodsResponse},
    status::cause::StatusCause,
    wire::InspectCallRequest,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use prost_reflect::DescriptorPool;
use serde_json::Value;
use tonic::{Code, Response, Status, body::Body};
use tower::{Layer as _, ServiceExt as _};

use crate::service::{Admin, Answer, stopping};

/// The metadata with the id of a call, as at the port `api`. A `#[once]` method runs once for it.
pub(crate) const REQUEST_ID: &str = "millet-request-id";
/// Shorter than the limit of the console's requests, so that the call's own error is shown.
const CALL_TIMEOUT_MS: u32 = 8000;

/// How the console calls grains.
pub struct GrainCalls {
    /// Makes the calls.
    pub caller: Weak<dyn Caller>,
    /// The interfaces of the port `api`.
    pub interfaces: Arc<Interfaces>,
    /// Methods are closed unless the program has opened them to outside callers.
    pub is_secured: bool,
    /// Callers of the admin port may be unable to reach the port `api`.
    pub needs_token: bool,
}

impl Admin {
    pub(in crate::service) fn calls(&self) -> Result<&GrainCalls, Status> {
        self.calls.get().ok_or_else(|| Status::unavailable("this node is starting; ask again"))
    }
}

pub(super) fn methods(admin: &Admin, ty: &str) -> Answer<ListMethodsResponse> {
    let (runtime, is_offered) = (admin.runtime()?, admin.calls()?.interfaces.names().contains(&ty));
    let Some(service) = runtime.services().iter().find(|service| is_offered && service.name == ty) else {
        return Ok(Response::new(ListMethodsResponse::default()));
    };
    let contract =
        service.descriptors.and_then(|set| DescriptorPool::decode(set).ok()?.get_service_by_name(ty));
    let methods = service.methods.iter().enumerate().map(|(n, info)| {
        let declared =
            contract.as_ref().and_then(|contract| contract.methods().find(|m| m.name() == info.name));
        let arguments = match declared {
            Some(method) => method.input().fields().map(|field| field.json_name().into()).collect(),
            None => service
                .arguments
                .get(n)
                .copied()
                .unwrap_or_default()
                .iter()
                .map(|&name| name.into())
                .collect(),
        };
        GrainMethod { name: info.name.into(), arguments, outside: service.outside.contains(&info.name) }
    });
    Ok(Response::new(ListMethodsResponse { methods: methods.collect() }))
}

pub(super) async fn call(
    admin: &Admin,
    ask: tonic::Request<InspectCallRequest>,
) -> Answer<CallGrainResponse> {
    let (metadata, _, ask) = ask.into_parts();
    let GrainCalls { caller, interfaces, is_secured, .. } = admin.calls()?;
    let (caller, clock, entropy) =
        (caller.upgrade().ok_or_else(stopping)?, admin.world.clock.clone(), admin.world.entropy.clone());
    let api = Api::new(interfaces.clone(), caller, clock, entropy, ask.secured || *is_secured);
    let mut request = post(ask.request.unwrap_or_default())?;
    if let Some(id) = metadata.into_headers().remove(REQUEST_ID) {
        request.headers_mut().insert(REQUEST_ID, id);
    }
    if let Some(name) = ask.token_name {
        let role = if ask.token_destroys { "destroy" } else { "operate" };
        // The principal only scopes request ids. Operators share one scope.
        request.extensions_mut().insert(Authenticated { principal: Principal([0; 32]), name, role });
    }
    let Ok(response) = PlainPost::new(&[]).layer(api).oneshot(request).await;
    let (is_success, json) =
        (response.status().is_success(), response.into_body().collect().await?.to_bytes());
    if !is_success {
        return Err(failure(&serde_json::from_slice(&json).unwrap_or_default()));
    }
    Ok(Response::new(CallGrainResponse { result_json: String::from_utf8_lossy(&json).trim_end().into() }))
}

fn post(
    CallGrainRequest { name, method, arguments_json }: CallGrainRequest,
) -> Result<http::Request<Body>, Status> {
    // With a slash in it, the call would reach another grain than the audit names.
    if !method.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return Err(Status::invalid_argument("a method's name has letters, digits and underscores"));
    }
    let name = name.unwrap_or_default();
    http::Request::post(format!(
        "/{}/{}/{method}",
        name.r#type,
        utf8_percent_encode(&name.key, NON_ALPHANUMERIC)
    ))
    .header("connect-timeout-ms", CALL_TIMEOUT_MS)
    .body(Body::new(Full::<Bytes>::from(arguments_json)))
    .map_err(|e| Status::invalid_argument(format!("this names no grain: {e}")))
}

/// The error of a call that another node was asked to make.
pub(super) fn forwarded(status: Status) -> Status {
    if status.code() == Code::Unimplemented || StatusCause::of(&status) == Some(StatusCause::GrainCallFailed)
    {
        return status;
    }
    Status::unknown(format!("the call may have run: {}", status.message()))
}

/// The audit records only the code, so the code tells whether the call has run.
fn failure(error: &Value) -> Status {
    let (code, ran) = match error["ran"].as_str() {
        Some("no") if error["code"] == "permission_denied" => (Code::PermissionDenied, "has not run"),
        Some("no") => (Code::FailedPrecondition, "has not run"),
        Some("yes") => (Code::Aborted, "has run and failed"),
        _ => (Code::Unknown, "may have run"),
    };
    let message = format!("the call {ran}: {}", error["message"].as_str().unwrap_or_default());
    StatusCause::GrainCallFailed.mark(Status::new(code, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_failure_keeps_its_code_whatever_its_message_says() {
        let failed = failure(&serde_json::json!({ "ran": "yes" }));
        let reworded = Status::with_metadata(failed.code(), "reworded", failed.metadata().clone());
        assert_eq!(forwarded(reworded).code(), Code::Aborted);
        assert_eq!(forwarded(Status::aborted("connection reset")).code(), Code::Unknown);
    }
}
