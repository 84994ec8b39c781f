//! The limits of streams. The grain is an echo, so a request's message is the page that it gets. Streams of real grains
//! are tested in `compat/contracts`.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use millet_codec::stream::Page;
use millet_ports::api::{API_STREAMS, Api, Interfaces};
use tonic::{Status, body::Body};
use tower::Service as _;

use crate::api::common::{Counting, Fake, RANK, TestClock, framed};

fn api(grain: Arc<Fake>) -> Api {
    let mut interfaces = Interfaces::new([RANK]).expect("a good interface");
    interfaces.mark_streams(RANK.name, &[RANK.methods[0].name]);
    let clock = Arc::new(TestClock(Instant::now()));
    Api::new(Arc::new(interfaces), grain, clock, Arc::new(Counting::default()), false)
}

/// Opens a stream of one item with so many bytes.
async fn open(api: &mut Api, bytes: usize) -> Result<Response<Body>, Status> {
    open_at(api, Page::last(vec![vec![0; bytes].into()])).await
}

async fn open_at(api: &mut Api, first: Page<Bytes, Bytes>) -> Result<Response<Body>, Status> {
    let page = first.encode().expect("small");
    let request = Request::post(format!("/{}/{}", RANK.name, RANK.methods[0].name))
        .header("content-type", "application/grpc")
        .header("millet-key", "1")
        .body(Full::new(framed(&page)));
    let Ok(response) = api.call(request.expect("a request")).await;
    Status::from_header_map(response.headers()).map_or(Ok(response), Err)
}

#[tokio::test]
async fn one_stream_too_many_is_refused_until_another_is_cancelled() {
    let (mut api, mut all) = (api(Arc::default()), Vec::new());
    for _ in 0..API_STREAMS {
        all.push(open(&mut api, 1).await.unwrap());
    }
    assert!(open(&mut api, 1).await.unwrap_err().message().contains("overloaded: open streams"));
    all.pop();
    assert!(open(&mut api, 1).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_page_waits_while_unsent_pages_fill_the_budget() {
    // Room for two requests and one page.
    let mut api = api(Arc::default()).within(Some(8 * 70_000));
    let (mut first, mut second) =
        (open(&mut api, 20_000).await.unwrap(), open(&mut api, 20_000).await.unwrap());
    let unsent = first.frame().await;
    assert!(tokio::time::timeout(Duration::from_secs(5), second.frame()).await.is_err());
    drop(unsent);
    assert_eq!(second.frame().await.unwrap().unwrap().into_data().unwrap(), framed(&[0; 20_000]));
}

#[tokio::test]
async fn each_page_is_a_request_of_its_own() {
    let (grain, last) = (Arc::new(Fake::default()), Page::last(Vec::new()).encode().unwrap());
    let response = open_at(&mut api(grain.clone()), Page::more(Vec::new(), last)).await.unwrap();
    response.into_body().collect().await.unwrap();
    let calls = grain.calls.lock().unwrap();
    assert_ne!(calls[0].request, calls[1].request);
}
