//! `InboxService`: the stored messages of sends. `reads` go to the store, and `orders` to the receivers.

pub(super) mod ids;
mod orders;
mod reads;

use std::sync::Arc;

use millet_core::store::StateStore;
use millet_proto::{
    admin::{self, inbox_service_server::InboxService},
    wire::InspectInboxRequest,
};
use millet_runtime::commit::inbox::Verb;
use tonic::{Code, Request, Response, Status};

pub(super) use reads::show;

use super::{
    Admin, Answer,
    data::{at, other_host},
    write::WriteRequest,
};

/// Turns the encoded arguments of a type's method into JSON, if it can.
pub type ArgumentsToJson = Box<dyn Fn(&str, &str, &[u8]) -> Option<String> + Send + Sync>;

/// Serves `InboxService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl InboxService for Service {
    async fn list_inboxes(
        &self,
        request: Request<admin::ListInboxesRequest>,
    ) -> Answer<admin::ListInboxesResponse> {
        reads::list(&self.0, request.into_inner()).await
    }

    /// A host answers if there is one, because only it knows the interface.
    async fn show_inbox(
        &self,
        request: Request<admin::ShowInboxRequest>,
    ) -> Answer<admin::ShowInboxResponse> {
        let (admin, request) = (&self.0, request.into_inner());
        if let Some(host) = other_host(admin, request.name.as_ref().map_or("", |name| &name.r#type))? {
            let ask =
                InspectInboxRequest { cluster: admin.cluster()?.into(), request: Some(request.clone()) };
            match admin.data_of(&host).inbox(ask).await {
                Err(status) if status.code() == Code::Unimplemented => {}
                answer => return answer.map_err(|status| at(&host, &status)),
            }
        }
        show(admin, request).await
    }

    async fn retry_messages(
        &self,
        request: Request<admin::RetryMessagesRequest>,
    ) -> Answer<admin::RetryMessagesResponse> {
        let (message, asking) = WriteRequest::new("RetryMessages", request, |r| r.options.take());
        let verb = if message.any_version { Verb::RetryAnyVersion } else { Verb::Retry };
        let result = Some(orders::run(&self.0, asking, verb, message.filter).await?);
        Ok(Response::new(admin::RetryMessagesResponse { result }))
    }

    async fn drop_messages(
        &self,
        request: Request<admin::DropMessagesRequest>,
    ) -> Answer<admin::DropMessagesResponse> {
        let (message, asking) = WriteRequest::new("DropMessages", request, |r| r.options.take());
        let result = Some(orders::run(&self.0, asking, Verb::Drop, message.filter).await?);
        Ok(Response::new(admin::DropMessagesResponse { result }))
    }

    async fn skip_topic_message(
        &self,
        request: Request<admin::SkipTopicMessageRequest>,
    ) -> Answer<admin::SkipTopicMessageResponse> {
        let (message, asking) = WriteRequest::new("SkipTopicMessage", request, |r| r.options.take());
        if message.filter.as_ref().is_none_or(|filter| filter.id.is_none()) {
            return Err(Status::invalid_argument("name the batch by its id in `milletctl inbox show`"));
        }
        let result = Some(orders::run(&self.0, asking, Verb::Skip(message.offset), message.filter).await?);
        Ok(Response::new(admin::SkipTopicMessageResponse { result }))
    }
}

pub(super) fn store(admin: &Admin) -> Result<Arc<dyn StateStore>, Status> {
    admin.runtime()?.commits().store().cloned().map_err(Status::failed_precondition)
}
