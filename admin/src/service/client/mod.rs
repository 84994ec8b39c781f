//! `ClientService`: the users and rooms of the client edge.
//!
//! One user or room is read from its grain, lists and counts from every gateway (`list`). `writes` kicks and pushes.

mod list;
mod writes;

use std::sync::Arc;

use millet_core::{ErrorKind, PlatformError};
use millet_edge::{login::Presence, protocol::Count};
use millet_proto::admin::{self, client_service_server::ClientService};
use millet_system_grains::players::{RoomHandle, UserHandle};
use tonic::{Request, Response, Status};

use super::{Admin, Answer};

/// Serves `ClientService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl ClientService for Service {
    async fn list_clients(
        &self,
        request: Request<admin::ListClientsRequest>,
    ) -> Answer<admin::ListClientsResponse> {
        list::clients(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn get_client(
        &self,
        request: Request<admin::GetClientRequest>,
    ) -> Answer<admin::GetClientResponse> {
        let user = request.into_inner().user;
        let status = self.0.user(&user)?.status().await.map_err(refusal)?;
        if status.session == 0 && status.kicked.is_none() {
            return Err(Status::not_found(format!("the user {user:?} has never logged in")));
        }
        let node = status.gateway.and_then(|session| self.0.name_of(session)).map(|(_, name)| name);
        let state = match status.presence {
            Presence::Here if node.is_some() => "connected",
            Presence::Here => "away",
            Presence::Leaving => "leaving",
            Presence::Out => "out",
        };
        Ok(Response::new(admin::GetClientResponse {
            user,
            state: state.into(),
            session: status.session,
            node: node.unwrap_or_default(),
            rooms: status.rooms,
            kicked: status.kicked,
        }))
    }

    async fn kick_client(
        &self,
        request: Request<admin::KickClientRequest>,
    ) -> Answer<admin::KickClientResponse> {
        Ok(Response::new(admin::KickClientResponse { result: Some(writes::kick(&self.0, request).await?) }))
    }

    async fn push_event(
        &self,
        request: Request<admin::PushEventRequest>,
    ) -> Answer<admin::PushEventResponse> {
        Ok(Response::new(admin::PushEventResponse { result: Some(writes::push(&self.0, request).await?) }))
    }

    async fn list_rooms(
        &self,
        request: Request<admin::ListRoomsRequest>,
    ) -> Answer<admin::ListRoomsResponse> {
        list::rooms(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn get_room(&self, request: Request<admin::GetRoomRequest>) -> Answer<admin::GetRoomResponse> {
        let name = request.into_inner().name;
        let status = self.0.room(&name)?.status().await.map_err(refusal)?;
        let count = Count { room: name.as_str().into() };
        let mut room = admin::RoomState { name, ..admin::RoomState::default() };
        let missing =
            list::ask_gateways(&self.0, &count, |node, members| list::add(&mut room, node, members)).await?;
        Ok(Response::new(admin::GetRoomResponse {
            room: Some(room),
            stream: status.head.stream.to_string(),
            published: status.head.offset,
            window_ms: status.options.window_ms,
            history: status.options.history,
            missing,
        }))
    }
}

impl Admin {
    fn user(&self, id: &str) -> Result<UserHandle, Status> {
        Ok(UserHandle::new(self.runtime()?.detached(), id))
    }

    fn room(&self, name: &str) -> Result<RoomHandle, Status> {
        Ok(RoomHandle::new(self.runtime()?.detached(), name))
    }
}

/// Converts a failed call to a user or a room into a status for the operator.
fn refusal(error: impl Into<PlatformError>) -> Status {
    let error = error.into();
    match error.kind() {
        ErrorKind::BadKey { .. } | ErrorKind::BadArgument { .. } | ErrorKind::TooLarge { .. } => {
            Status::invalid_argument(error.to_string())
        }
        ErrorKind::NoSuchGrain { .. } => Status::failed_precondition(
            "no node hosts users and rooms: mark a method for clients, or build the workers with .clients()",
        ),
        ErrorKind::Overloaded { .. } => Status::resource_exhausted(error.to_string()),
        _ => Status::unavailable(error.to_string()),
    }
}
