//! Spans of turns reach a collector over OTLP/gRPC, whatever happens to it.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use millet::{Node, adapters::otlp, grain, prelude::*, world::World};
use millet_testkit::until_async;
use opentelemetry_proto::tonic::{
    collector::trace::v1::{
        ExportTracePartialSuccess, ExportTraceServiceRequest, ExportTraceServiceResponse,
        trace_service_server::{TraceService, TraceServiceServer},
    },
    trace::v1::Span,
};
use parking_lot::Mutex;
use tonic::{Request, Response, Status};
use tracing_subscriber::layer::SubscriberExt as _;

const LIMIT: Duration = Duration::from_secs(30);

/// Calls itself by another key, once.
pub struct Pair;

impl Grain for Pair {
    type Service = PairService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[grain(name = "test.Pair", key = int)]
impl Pair {
    /// Calls the next key.
    async fn both(&mut self, ctx: &Ctx<Self>) -> u64 {
        ctx.get::<PairService>(2).one().await.unwrap_or(0)
    }
    /// Says one.
    async fn one(&mut self, _ctx: &Ctx<Self>) -> u64 {
        1
    }
}

/// Has no time at first, then keeps what it is sent, and says that it has not.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<ExportTraceServiceRequest>>>);

impl Collector {
    /// Spans of everything that it was sent behind the first message.
    fn spans(&self) -> Vec<Span> {
        let all = self.0.lock().iter().skip(1).cloned().collect::<Vec<_>>();
        let scopes = all.into_iter().flat_map(|r| r.resource_spans).flat_map(|r| r.scope_spans);
        scopes.flat_map(|s| s.spans).collect()
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let mut sent = self.0.lock();
        sent.push(request.into_inner());
        if sent.len() == 1 {
            return Err(Status::unavailable("starting"));
        }
        let partial_success =
            Some(ExportTracePartialSuccess { rejected_spans: 1, error_message: "too old".into() });
        Ok(Response::new(ExportTraceServiceResponse { partial_success }))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_reach_the_collector_with_their_trace_and_their_parents() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let collector = Collector::default();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let endpoint = listener.local_addr().expect("bound").to_string();
    let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
    let service = TraceServiceServer::new(collector.clone());
    tokio::spawn(tonic::transport::Server::builder().add_service(service).serve_with_incoming(incoming));

    let (taker, exporter) = otlp::export(&endpoint, "one");
    let exporter = exporter.for_service("game");
    let lost = exporter.lost();
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(taker))
        .expect("the only one of this process");
    tokio::spawn(exporter.run(World::here().net));

    let node = Node::builder().in_memory().grain::<Pair>().start().await.expect("starts");
    let traced = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    assert_eq!(node.get::<PairService>(1).both().await, Ok(1));
    let reference = (*node.get::<PairService>(1)).clone().with_context("traceparent", traced);
    let reference = <PairService as millet::rt::Hosted>::Ref::from(reference);
    assert_eq!(reference.both().await, Ok(1));
    until_async("both spans have come", async || collector.spans().len() >= 2, LIMIT).await;
    until_async("what it refused is counted", async || lost.load(Ordering::Relaxed) >= 1, LIMIT).await;
    let resource = collector.0.lock()[0].resource_spans[0].resource.clone().expect("says who sends");
    let service = resource.attributes.iter().find(|a| a.key == "service.name").expect("has a name");
    assert!(format!("{:?}", service.value).contains("\"game\""), "{service:?}");

    let spans = collector.spans();
    assert_eq!(spans.len(), 2, "only what was traced");
    let of = |name: &str| spans.iter().find(|s| s.name == name).expect("a span of that name");
    let (outer, inner) = (of("test.Pair/both"), of("test.Pair/one"));
    let trace = 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736_u128.to_be_bytes();
    assert!(spans.iter().all(|s| s.trace_id == trace && s.span_id.len() == 8), "{spans:?}");
    assert_eq!(outer.parent_span_id, 0x00f0_67aa_0ba9_02b7_u64.to_be_bytes());
    assert_eq!(inner.parent_span_id, outer.span_id);
    assert!(outer.start_time_unix_nano <= inner.start_time_unix_nano);
    assert!(inner.end_time_unix_nano <= outer.end_time_unix_nano);
    node.shutdown().await;
}
