//! Streams at the port `api` of a real node, read by a plain gRPC client and by Millet's.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use millet::{
    client::{Client, Options},
    config::Config,
    core::Secret,
    prelude::*,
    stream::{News, Page},
};
use millet_testkit::until_ok;
use tokio_stream::StreamExt as _;
use tonic::{Code, Request, Status, Streaming, transport::Channel};

use crate::{
    shop::{Line, Roll, RollGrain, roll},
    streams::{Log, LogService, log},
};

const LIMIT: Duration = Duration::from_secs(60);
const TOKENS: [&str; 2] =
    ["first-token-of-the-stream-tests-0123456789", "other-token-of-the-stream-tests-0123456789"];
/// The roll has nothing for a reader that starts here, and refuses to print this line.
const IDLE: u64 = 0;
const JAMMED: u64 = 13;

struct Printer {
    pages: Arc<AtomicU64>,
    news: News,
}

impl Grain for Printer {
    type Service = Roll;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { pages: Arc::clone(&*c.resource::<Arc<AtomicU64>>()), news: News::default() }
    }
}

impl RollGrain for Printer {
    async fn print(&self, _: &Ctx<Self>, line: Line) -> Result<Page<Line, Line>, Refusal> {
        self.pages.fetch_add(u64::from(!line.text.is_empty()), Relaxed);
        match line.number {
            IDLE => Ok(Page::wait(&self.news)),
            JAMMED => Err(Refusal::failed_precondition("jammed")),
            1 => Ok(Page::last(vec![line])),
            number => Ok(Page::more(vec![line.clone()], Line { number: number - 1, ..line })),
        }
    }

    async fn audit(&self, ctx: &Ctx<Self>, line: Line) -> Result<Page<Line, Line>, Refusal> {
        self.print(ctx, line).await
    }
}

struct Stage {
    node: Node,
    api: String,
    /// Counts the pages with a text.
    pages: Arc<AtomicU64>,
    dir: tempfile::TempDir,
}

impl Stage {
    async fn start() -> Self {
        let (dir, mut config) = (tempfile::tempdir().expect("a folder"), Config::default());
        let path = |name| dir.path().join(name).display().to_string();
        std::fs::write(path("tokens"), format!("call {}\ncall {}", TOKENS[0], TOKENS[1])).expect("written");
        (config.security.tokens_file, config.node.data_dir) = (path("tokens"), path("data"));
        for port in [&mut config.node.peer_listen, &mut config.node.api_listen, &mut config.node.admin_listen]
        {
            *port = "127.0.0.1:0".into();
        }
        let pages = Arc::<AtomicU64>::default();
        let builder =
            Node::builder().config(config).resource(pages.clone()).grain::<Printer>().grain::<Log>();
        let node = builder.start().await.expect("starts");
        Self { api: node.addresses().api.expect("bound").to_string(), node, pages, dir }
    }

    fn connect(&self) -> Channel {
        Channel::from_shared(format!("http://{}", self.api)).expect("an address").connect_lazy()
    }
}

fn line(number: u64) -> Line {
    Line { number, ..Line::default() }
}

fn request(line: Line, token: &str) -> Request<Line> {
    let mut request = Request::new(line);
    request.metadata_mut().insert("millet-key", 1.into());
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().expect("ASCII"));
    request
}

async fn open(channel: &Channel, method: &str, request: Request<Line>) -> Result<Streaming<Line>, Status> {
    let mut grpc = tonic::client::Grpc::new(channel.clone());
    grpc.ready().await.expect("connects");
    let path = format!("/shop.Roll/{method}").parse().expect("a path");
    Ok(grpc.server_streaming(request, path, tonic_prost::ProstCodec::default()).await?.into_inner())
}

async fn print(channel: &Channel, line: Line) -> Result<Streaming<Line>, Status> {
    open(channel, "Print", request(line, TOKENS[0])).await
}

/// The numbers of a stream's lines, and its error.
async fn heard(stream: Result<Streaming<Line>, Status>) -> Vec<Result<u64, Code>> {
    let lines = stream.expect("opens").map(|line| line.map(|line| line.number).map_err(|e| e.code()));
    tokio::time::timeout(LIMIT, lines.collect()).await.expect("it ends")
}

/// Shows G3c.
#[tokio::test(flavor = "multi_thread")]
async fn a_grpc_stream_tells_its_end_a_refusal_its_deadline_a_lost_token_and_a_drain() {
    let stage = Stage::start().await;
    let channel = &stage.connect();
    assert_eq!(heard(print(channel, line(3)).await).await, [Ok(3), Ok(2), Ok(1)]);
    assert_eq!(heard(print(channel, line(JAMMED + 1)).await).await, [Ok(14), Err(Code::FailedPrecondition)]);
    let inner = open(channel, "Audit", request(line(1), TOKENS[0])).await;
    assert_eq!(inner.unwrap_err().code(), Code::PermissionDenied);

    let (idle, revoked) =
        (print(channel, line(IDLE)).await, open(channel, "Print", request(line(IDLE), TOKENS[1])).await);
    std::fs::write(stage.dir.path().join("tokens"), format!("call {}", TOKENS[0])).unwrap();
    let hurried = async || {
        let mut request = request(line(IDLE), TOKENS[0]);
        request.set_timeout(Duration::from_secs(1));
        open(channel, "Print", request).await
    };
    assert_eq!(heard(Ok(until_ok("it opens", hurried, LIMIT).await)).await, [Err(Code::DeadlineExceeded)]);
    assert_eq!(heard(revoked).await, [Err(Code::Unauthenticated)]);

    let mut idle = idle.unwrap();
    let told = tokio::join!(idle.message(), stage.node.shutdown()).0.unwrap_err();
    assert!(told.code() == Code::Unavailable && told.message().contains("open the stream again"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_that_stops_reading_stops_its_pages_and_holds_up_nobody() {
    let stage = Stage::start().await;
    let large = Line { number: u64::MAX, text: vec![7; 512 * 1024].into() };
    let mut slow = print(&stage.connect(), large).await.unwrap();
    assert_eq!(slow.message().await.unwrap().unwrap().number, u64::MAX);
    assert_eq!(heard(print(&stage.connect(), line(JAMMED + 300)).await).await.len(), 301);
    assert!(stage.pages.load(Relaxed) < 20, "only what fits into HTTP/2's windows: {:?}", stage.pages);
    drop(slow);
    stage.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_reads_streams_of_both_fronts_and_json_callers_get_pages() {
    let (stage, mut options) = (Stage::start().await, Options::default());
    options.token = Some(Secret::new(TOKENS[0]));
    let client = Client::with([&stage.api], &options).unwrap();
    let all = |from| client.stream::<roll::Print>(1, line(from)).collect::<Vec<_>>();
    assert_eq!(all(2).await, [Ok(line(2)), Ok(line(1))]);
    assert_eq!(all(14).await, [Ok(line(14)), Err(CallError::App(Refusal::failed_precondition("jammed")))]);

    let mut reader = client.stream::<log::Follow>(1, log::FollowArgs { from: 0 });
    let log = stage.node.get::<LogService>(1);
    assert_eq!(tokio::join!(reader.next(), log.append("a".into())), (Some(Ok("a".into())), Ok(())));

    let page = client.call_json("game.Log", "1", "follow", r#"{"from":0}"#, LIMIT).await;
    assert_eq!(page.unwrap(), r#"{"items":["a"],"next":{"from":1},"done":false}"#);
    let page = client.call_json("shop.Roll", "1", "Print", r#"{"number":1}"#, LIMIT).await;
    assert_eq!(page.unwrap(), r#"{"items":[{"number":"1","text":""}],"next":null,"done":true}"#);
    stage.node.shutdown().await;
}
