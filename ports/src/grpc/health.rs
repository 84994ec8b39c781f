//! `grpc.health.v1` for the whole server (`""`), every interface, and the roles of the node. As health.proto specifies,
//! a watch of an unknown name gets SERVICE_UNKNOWN and stays open for changes.

use std::collections::BTreeMap;

use futures::{
    StreamExt as _,
    stream::{BoxStream, unfold},
};
use millet_core::limits::QUESTION_BYTES;
use tokio::sync::watch;
use tonic::{Request, Response, Status};
use tonic_health::pb::{
    HealthCheckRequest, HealthCheckResponse,
    health_check_response::ServingStatus,
    health_server::{Health as Service, HealthServer},
};

use crate::grpc::standard_services::Questions;

/// Whether each name serves.
type Names = BTreeMap<String, bool>;

/// A status handle, initially NOT_SERVING, and its service. The service needs no token, so takes only small messages.
pub fn health_service() -> (Health, Questions<HealthServer<impl Service>>) {
    let health = Health::new([String::new()]);
    let service = health.service();
    (health, service)
}

/// Sets the statuses that the health service reports. Clones share them.
#[derive(Clone)]
pub struct Health(watch::Sender<Names>);

impl Health {
    /// Registers `names` as NOT_SERVING.
    #[doc(hidden)]
    pub fn new(names: impl IntoIterator<Item = String>) -> Self {
        Self(watch::Sender::new(names.into_iter().map(|name| (name, false)).collect()))
    }

    /// The gRPC service that reports these statuses.
    #[doc(hidden)]
    pub fn service(&self) -> Questions<HealthServer<impl Service + use<>>> {
        let service = HealthServer::new(Answers(self.0.subscribe()));
        Questions(service.max_decoding_message_size(QUESTION_BYTES))
    }

    /// Sets the status of every name. Watchers are told.
    pub fn set_serving(&self, serving: bool) {
        self.0.send_if_modified(|names| {
            let others = names.values_mut().filter(|status| **status != serving);
            others.map(|status| *status = serving).count() > 0
        });
    }

    /// Sets the status of one name, such as a role: `meta`, `worker`, `gateway`.
    pub fn set(&self, name: &str, serving: bool) {
        self.0.send_if_modified(|names| names.insert(name.to_owned(), serving) != Some(serving));
    }
}

struct Answers(watch::Receiver<Names>);

fn status(names: &Names, name: &str) -> ServingStatus {
    match names.get(name) {
        Some(true) => ServingStatus::Serving,
        Some(false) => ServingStatus::NotServing,
        None => ServingStatus::ServiceUnknown,
    }
}

#[tonic::async_trait]
impl Service for Answers {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        match status(&self.0.borrow(), &request.get_ref().service) {
            ServingStatus::ServiceUnknown => Err(Status::not_found("no such service here")),
            known => Ok(Response::new(HealthCheckResponse { status: known.into() })),
        }
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let start = (self.0.clone(), request.into_inner().service, None);
        let changes = unfold(start, |(mut names, name, said)| async move {
            loop {
                let now = status(&names.borrow_and_update(), &name);
                if said != Some(now) {
                    return Some((Ok(HealthCheckResponse { status: now.into() }), (names, name, Some(now))));
                }
                names.changed().await.ok()?;
            }
        });
        Ok(Response::new(changes.boxed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note_request(name: &str) -> Request<HealthCheckRequest> {
        Request::new(HealthCheckRequest { service: name.into() })
    }

    #[tokio::test]
    async fn nothing_serves_before_it_is_said() {
        let health = Health::new(["".into(), "realm.Org".into()]);
        let answers = Answers(health.0.subscribe());
        let check =
            async |name: &str| answers.check(note_request(name)).await.map(|a| a.into_inner().status());
        assert_eq!(check("").await.expect("known"), ServingStatus::NotServing);
        health.set_serving(true);
        assert_eq!(check("realm.Org").await.expect("known"), ServingStatus::Serving);
        assert_eq!(check("x").await.expect_err("unknown").code(), tonic::Code::NotFound);
    }

    #[tokio::test]
    async fn who_watches_an_unknown_name_hears_of_it_once_it_is_known() {
        let health = Health::new([String::new()]);
        let answers = Answers(health.0.subscribe());
        let mut watch = answers.watch(note_request("worker")).await.expect("goes on").into_inner();
        let mut next = async || watch.next().await.expect("goes on").expect("a status").status();
        assert_eq!(next().await, ServingStatus::ServiceUnknown);
        // Not told: nothing has changed for this name.
        health.set_serving(true);
        health.set("worker", true);
        assert_eq!(next().await, ServingStatus::Serving);
        health.set("worker", false);
        assert_eq!(next().await, ServingStatus::NotServing);
    }
}
