//! `InspectConsole`: this node's answers, for the `ConsoleService` of any node.

use futures::{StreamExt as _, TryStreamExt as _};
use millet_proto::{
    admin::{self, GrainName},
    wire::{self, inspect_console_server::InspectConsole},
};
use tonic::{Request, Response};

use super::calls;
use crate::service::{
    Admin, Answer,
    data::status,
    events::watch,
    inspect::{Service, grains},
};

/// The events of one answer.
const EVENTS: u32 = 200;
/// The rows of one answer.
const ROWS: usize = 50;

#[tonic::async_trait]
impl InspectConsole for Service {
    async fn activity(
        &self,
        request: Request<wire::InspectActivityRequest>,
    ) -> Answer<wire::InspectActivityResponse> {
        let request = request.into_inner();
        self.check(&request.cluster)?;
        Ok(Response::new(self.0.history().lock().report(&request.r#type, request.end_ms)))
    }

    async fn search(
        &self,
        request: Request<wire::InspectSearchRequest>,
    ) -> Answer<wire::InspectGrainsResponse> {
        let request = request.into_inner();
        let list = request.list.unwrap_or_default();
        self.check(&list.cluster)?;
        grains(&self.0, list, &request.key_contains).await.map(Response::new)
    }

    async fn events(
        &self,
        request: Request<wire::InspectEventsRequest>,
    ) -> Answer<admin::ListEventsResponse> {
        self.check(&request.get_ref().cluster)?;
        events(&self.0, request.into_inner().request.unwrap_or_default()).await
    }

    async fn methods(
        &self,
        request: Request<wire::InspectMethodsRequest>,
    ) -> Answer<admin::ListMethodsResponse> {
        let request = request.into_inner();
        self.check(&request.cluster)?;
        calls::methods(&self.0, &request.r#type)
    }

    async fn tables(
        &self,
        request: Request<wire::InspectTablesRequest>,
    ) -> Answer<admin::ListTablesResponse> {
        self.check(&request.get_ref().cluster)?;
        tables(&self.0, request.into_inner().name).await
    }

    async fn rows(&self, request: Request<wire::InspectRowsRequest>) -> Answer<admin::ListRowsResponse> {
        self.check(&request.get_ref().cluster)?;
        rows(&self.0, request.into_inner().request.unwrap_or_default()).await
    }

    async fn call_grain(
        &self,
        request: Request<wire::InspectCallRequest>,
    ) -> Answer<admin::CallGrainResponse> {
        self.check(&request.get_ref().cluster)?;
        calls::call(&self.0, request).await
    }
}

pub(super) async fn events(
    admin: &Admin,
    request: admin::ListEventsRequest,
) -> Answer<admin::ListEventsResponse> {
    let ask =
        admin::WatchEventsRequest { kinds: request.kinds, backlog: EVENTS, once: true, ..Default::default() };
    let newest: Vec<_> = watch(admin, &ask)?.take(EVENTS as usize).try_collect().await?;
    let events = newest.into_iter().filter_map(|item| item.event).collect();
    Ok(Response::new(admin::ListEventsResponse { events }))
}

pub(super) async fn tables(admin: &Admin, name: Option<GrainName>) -> Answer<admin::ListTablesResponse> {
    let (grain, stores) =
        (admin.grain_named(name)?, millet_system_grains::data::stores(&admin.runtime()?.detached()));
    let tables = millet_system_grains::data::tables(&stores, &grain).await.map_err(status)?;
    let tables = tables.into_iter().map(|(store, name, rows)| admin::StoredTable { store, name, rows });
    Ok(Response::new(admin::ListTablesResponse { tables: tables.collect() }))
}

pub(super) async fn rows(admin: &Admin, request: admin::ListRowsRequest) -> Answer<admin::ListRowsResponse> {
    let admin::ListRowsRequest { name, store, table, token, .. } = request;
    let (grain, stores) =
        (admin.grain_named(name)?, millet_system_grains::data::stores(&admin.runtime()?.detached()));
    admin.refuse_secret(&grain, &table)?;
    let (lines, next_token) = millet_system_grains::data::rows(&stores, &grain, (store, table), &token, ROWS)
        .await
        .map_err(status)?;
    Ok(Response::new(admin::ListRowsResponse { lines, next_token }))
}
