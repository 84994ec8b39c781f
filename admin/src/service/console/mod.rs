//! `ConsoleService`. A node that lacks a grain type or a metadata member passes the request to one that has it.
//!
//! - `history`: one node's recent calls. `activity`: records them, and adds up those of all nodes.
//! - `calls`: lists and calls a grain's methods.
//! - `local`: `InspectConsole`, this node's own answers.

mod activity;
mod calls;
mod history;
mod local;

use std::{mem::take, sync::Arc};

pub use calls::GrainCalls;
pub(crate) use calls::REQUEST_ID;
pub(super) use history::History;
use millet_core::model::SessionInfo;
use millet_ports::security::{Bearer, Level};
use millet_proto::{
    admin::{self, GrainName, Permission, console_service_server::ConsoleService},
    wire::{self, inspect_console_client::InspectConsoleClient},
};
use tonic::{Code, Request, Response, Status, transport::Channel};

use super::{
    Admin, Answer,
    ask_members::{no_member, type_of},
    data::{EXPORT_BYTES, at, named, other_host},
    grain,
    peers::NODE_TIMEOUT,
    write::WriteRequest,
};

/// Serves `ConsoleService` of the admin API.
pub(super) struct Service {
    pub(super) admin: Arc<Admin>,
    /// The level of a caller without a token.
    pub(super) level: Level,
}

#[tonic::async_trait]
impl ConsoleService for Service {
    async fn get_caller(
        &self,
        request: Request<admin::GetCallerRequest>,
    ) -> Answer<admin::GetCallerResponse> {
        let bearer = request.extensions().get::<Bearer>();
        let permission = match bearer.map_or(self.level, |bearer| bearer.role.level()) {
            Level::None => Permission::Unspecified,
            Level::View => Permission::View,
            Level::Operate => Permission::Operate,
            Level::Destroy => Permission::Destroy,
        };
        let name = bearer.map(|bearer| bearer.name.clone()).unwrap_or_default();
        Ok(Response::new(admin::GetCallerResponse {
            name,
            permission: permission.into(),
            node: self.admin.node.0,
        }))
    }

    async fn get_activity(
        &self,
        request: Request<admin::GetActivityRequest>,
    ) -> Answer<admin::GetActivityResponse> {
        let level = request.extensions().get::<Bearer>().map_or(self.level, |bearer| bearer.role.level());
        let mut activity = activity::of_cluster(&self.admin, request.into_inner().r#type).await?;
        if level < Level::Operate {
            // An error may quote arguments, rows or messages, which `view` does not read.
            activity.errors.iter_mut().for_each(|error| error.text = None);
        }
        Ok(Response::new(activity))
    }

    async fn search_grains(
        &self,
        request: Request<admin::SearchGrainsRequest>,
    ) -> Answer<admin::ListGrainsResponse> {
        let admin::SearchGrainsRequest { list, key_contains } = request.into_inner();
        grain::list(&self.admin, list.unwrap_or_default(), &key_contains).await.map(Response::new)
    }

    async fn list_events(
        &self,
        request: Request<admin::ListEventsRequest>,
    ) -> Answer<admin::ListEventsResponse> {
        let (admin, request) = (&self.admin, request.into_inner());
        if admin.member.is_some() {
            return local::events(admin, request).await;
        }
        let ask = wire::InspectEventsRequest { cluster: self.cluster()?, request: Some(request) };
        let mut answer = Err(no_member());
        for addr in admin.dial.members(&admin.members) {
            let mut member = admin.console_at(&addr);
            answer = tokio::time::timeout(NODE_TIMEOUT, member.events(ask.clone())).await.unwrap_or(answer);
            if answer.is_ok() {
                break;
            }
        }
        answer.map_err(|status| match status.code() {
            Code::Unimplemented => {
                Status::failed_precondition("the members run an older build: use milletctl events")
            }
            _ => status,
        })
    }

    async fn list_methods(
        &self,
        request: Request<admin::ListMethodsRequest>,
    ) -> Answer<admin::ListMethodsResponse> {
        let r#type = request.into_inner().r#type;
        let Some((host, mut peer)) = self.host(&r#type)? else { return calls::methods(&self.admin, &r#type) };
        let ask = wire::InspectMethodsRequest { cluster: self.cluster()?, r#type };
        peer.methods(ask).await.map_err(|status| at(&host, &status))
    }

    async fn list_tables(
        &self,
        request: Request<admin::ListTablesRequest>,
    ) -> Answer<admin::ListTablesResponse> {
        let name = request.into_inner().name;
        let Some((host, mut peer)) = self.host(type_in(&name))? else {
            return local::tables(&self.admin, name).await;
        };
        let ask = wire::InspectTablesRequest { cluster: self.cluster()?, name };
        peer.tables(ask).await.map_err(|status| at(&host, &status))
    }

    async fn list_rows(&self, request: Request<admin::ListRowsRequest>) -> Answer<admin::ListRowsResponse> {
        let (request, token, asking) = WriteRequest::private(
            "ListRows",
            request,
            |r| named(&mut r.operation_id),
            |r| take(&mut r.token),
        );
        let request = admin::ListRowsRequest { token, ..request };
        let act = async {
            let Some((host, mut peer)) = self.host(type_in(&request.name))? else {
                return local::rows(&self.admin, request).await;
            };
            let ask = wire::InspectRowsRequest { cluster: self.cluster()?, request: Some(request) };
            peer.rows(ask).await.map_err(|status| at(&host, &status))
        };
        self.admin.step(asking, Box::pin(act)).await
    }

    async fn call_grain(
        &self,
        request: Request<admin::CallGrainRequest>,
    ) -> Answer<admin::CallGrainResponse> {
        let bearer = request.extensions().get::<Bearer>().cloned();
        if bearer.is_none() && self.admin.calls()?.needs_token {
            let why = "the call has not run: node.api_listen is off, or for this machine only; open it, or use tokens";
            return Err(Status::permission_denied(why));
        }
        let id = request.metadata().get(REQUEST_ID).cloned();
        let (request, arguments_json, asking) = WriteRequest::private(
            "CallGrain",
            request,
            |_| None,
            |r| {
                let length = format!("{} bytes", r.arguments_json.len());
                std::mem::replace(&mut r.arguments_json, length)
            },
        );
        let host = self.host(type_in(&request.name))?;
        let mut ask = Request::new(wire::InspectCallRequest {
            cluster: self.cluster()?,
            request: Some(admin::CallGrainRequest { arguments_json, ..request }),
            secured: self.admin.calls()?.is_secured,
            token_destroys: bearer.as_ref().is_some_and(|bearer| bearer.role.level() == Level::Destroy),
            token_name: bearer.map(|bearer| bearer.name),
        });
        if let Some(id) = id {
            ask.metadata_mut().insert(REQUEST_ID, id);
        }
        let act = async {
            let Some((host, mut peer)) = host else { return calls::call(&self.admin, ask).await };
            peer.call_grain(ask).await.map_err(|status| at(&host, &calls::forwarded(status)))
        };
        self.admin.step(asking, Box::pin(act)).await
    }
}

type Peer = InspectConsoleClient<Channel>;

impl Service {
    fn cluster(&self) -> Result<String, Status> {
        self.admin.cluster().map(String::from)
    }

    /// A node that hosts the type, if this one does not.
    fn host(&self, ty: &str) -> Result<Option<(SessionInfo, Peer)>, Status> {
        type_of(&self.admin.directory()?.view(), ty)?;
        Ok(other_host(&self.admin, ty)?.map(|host| {
            let peer = self.admin.console_at(&host.node.peer_addr);
            (host, peer)
        }))
    }
}

impl Admin {
    pub(super) fn console_at(&self, addr: &str) -> Peer {
        Peer::new(self.dial.channel(addr)).max_decoding_message_size(EXPORT_BYTES)
    }
}

fn type_in(name: &Option<GrainName>) -> &str {
    name.as_ref().map_or("", |name| &name.r#type)
}
