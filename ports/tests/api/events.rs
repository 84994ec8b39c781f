//! Server-sent events on a paused clock: silence, a slow reader, and the limits that they share with gRPC's streams.
//! `server/tests/clients/events.rs` reads real grains through sockets.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::Request;
use http_body_util::BodyExt as _;
use millet_codec::stream::{News, Page};
use millet_core::{BoxFuture, Call, Caller, Outcome};
use millet_ports::api::{API_STREAMS, Api, Interfaces, PlainPost};
use tokio::time::timeout;
use tonic::body::Body;
use tower::{Layer as _, ServiceExt as _};

use crate::api::common::{Counting, RANK, TestClock};

/// Makes a page from the arguments of each call, and counts the calls.
struct Pages(fn(Bytes) -> Page<Bytes, Bytes>, AtomicUsize);

impl Caller for Pages {
    fn call(&self, call: Call) -> BoxFuture<'_, Outcome> {
        self.1.fetch_add(1, Ordering::Relaxed);
        Box::pin(std::future::ready(Ok(self.0(call.args).encode().expect("small"))))
    }
}

fn api(page: fn(Bytes) -> Page<Bytes, Bytes>) -> (Api, Arc<Pages>) {
    let mut interfaces = Interfaces::new([RANK]).expect("a good interface");
    interfaces.mark_streams(RANK.name, &[RANK.methods[0].name]);
    let (grain, clock) = (Arc::new(Pages(page, AtomicUsize::new(0))), Arc::new(TestClock(Instant::now())));
    (Api::new(Arc::new(interfaces), grain.clone(), clock, Arc::new(Counting::default()), false), grain)
}

fn packed(text: &str) -> Bytes {
    rmp_serde::to_vec(text).expect("text").into()
}

/// The body, and its first bytes.
async fn open(api: &Api, who: &str) -> (Body, String) {
    let uri = format!("/realm.Rank/1/report?args=%7B%22who%22:%22{who}%22,%22score%22:1%7D");
    let request = Request::get(uri).header("accept", "text/event-stream").body(Body::empty());
    let Ok(response) = PlainPost::new(&[]).layer(api.clone()).oneshot(request.expect("a request")).await;
    assert_eq!(response.status(), 200);
    let mut body = response.into_body();
    let first = next(&mut body).await;
    (body, first)
}

async fn next(body: &mut Body) -> String {
    let bytes = body.frame().await.expect("a frame").expect("no error").into_data().expect("data");
    String::from_utf8(bytes.into()).expect("UTF-8")
}

#[tokio::test(start_paused = true)]
async fn a_silent_stream_gets_a_comment_every_fifteen_seconds() {
    let (mut body, _) = open(&api(|_| Page::wait(&News::default())).0, "ada").await;
    let start = tokio::time::Instant::now();
    for seconds in [15, 30] {
        assert_eq!((next(&mut body).await.as_str(), start.elapsed().as_secs()), (":\n", seconds));
    }
}

#[tokio::test(start_paused = true)]
async fn events_wait_while_unsent_pages_fill_the_budget() {
    let (api, _) = api(|args| Page::more(vec![packed(&"x".repeat(20_000))], args));
    let api = api.within(Some(8 * 30_000));
    let ((mut slow, _), (mut other, _)) = (open(&api, "ada").await, open(&api, "bo").await);
    let unsent = slow.frame().await;
    assert!(timeout(Duration::from_secs(5), other.frame()).await.is_err());
    drop(unsent);
    assert!(next(&mut other).await.len() > 20_000);
}

#[tokio::test]
async fn the_grain_is_asked_only_for_pages_that_the_reader_takes() {
    let (api, grain) = api(|args| Page::more(vec![packed("a")], args));
    let (mut body, _) = open(&api, "ada").await;
    for taken in 0..3 {
        assert_eq!(grain.1.load(Ordering::Relaxed), taken);
        assert!(next(&mut body).await.ends_with("\ndata: [\"a\"]\n\n"));
    }
}

#[tokio::test]
async fn one_stream_too_many_is_told_to_come_back_later() {
    let ((api, _), mut all) = (api(|_| Page::last(Vec::new())), Vec::new());
    for _ in 0..API_STREAMS {
        all.push(open(&api, "ada").await);
    }
    let (mut refused, said) = open(&api, "ada").await;
    assert_eq!(said, "retry: 5000\n: this node is overloaded\n");
    assert!(refused.frame().await.is_none());
    all.pop();
    assert_eq!(open(&api, "ada").await.1, "retry: 1000\n");
}

#[tokio::test]
async fn a_position_that_no_header_could_bring_back_is_a_failure() {
    let (api, _) = api(|args| Page::more(vec![packed("a")], args));
    let said = next(&mut open(&api, &"x".repeat(4096)).await.0).await;
    assert!(said.starts_with("event: failure\n") && said.contains("shorter arguments"), "{said}");
}
