//! `InspectData`: this node's stores, for the admin service of any node.

use millet_proto::{
    admin,
    wire::{self, inspect_data_server::InspectData},
};
use tonic::{Request, Response};

use super::{Answer, data, inbox, inspect::Service, job, store};

#[tonic::async_trait]
impl InspectData for Service {
    async fn store(&self, request: Request<wire::InspectStoreRequest>) -> Answer<admin::NodeStore> {
        self.check(&request.get_ref().cluster)?;
        store::own(&self.0).await.map(Response::new)
    }

    async fn list(&self, request: Request<wire::InspectListRequest>) -> Answer<admin::ListStoredResponse> {
        self.check(&request.get_ref().cluster)?;
        data::list(&self.0, request.into_inner().request.unwrap_or_default()).await
    }

    async fn start_job(
        &self,
        request: Request<wire::InspectStartJobRequest>,
    ) -> Answer<admin::StartJobResponse> {
        self.check(&request.get_ref().cluster)?;
        job::start(&self.0, request.into_inner().request.unwrap_or_default()).await
    }

    async fn inbox(&self, request: Request<wire::InspectInboxRequest>) -> Answer<admin::ShowInboxResponse> {
        self.check(&request.get_ref().cluster)?;
        inbox::show(&self.0, request.into_inner().request.unwrap_or_default()).await
    }

    async fn export_work(
        &self,
        request: Request<wire::InspectExportWorkRequest>,
    ) -> Answer<admin::ExportWorkResponse> {
        self.check(&request.get_ref().cluster)?;
        data::work::export(&self.0, request.into_inner().request.unwrap_or_default()).await
    }

    async fn export(
        &self,
        request: Request<wire::InspectExportRequest>,
    ) -> Answer<admin::ExportDataResponse> {
        self.check(&request.get_ref().cluster)?;
        data::export(&self.0, request.into_inner().request.unwrap_or_default()).await
    }
}
