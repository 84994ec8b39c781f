//! However a reply ends, it is paid once or not at all. The model is the stand-in's real server.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{Router, extract::Request, http::StatusCode, middleware::map_request, routing::post};
use futures::FutureExt as _;
use millet::{
    NodeBuilder,
    config::Config,
    tasks::*,
    testing::{watched::WatchedTask, *},
};
// It is there for its features. Without this line, cargo calls it unused.
use millet_features as _;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};

use crate::{
    grain::{Assistant, AssistantService, DAY, PRICE},
    grains, http,
    model::Model,
    stand_in::{self, answer_to},
    start_servers,
    wallet::{TILL, TOP_UP, Till, Wallet},
};

const ADA: u64 = 7;
const QUESTION: &str = "Why is <b>the sky</b> blue? 😀";
/// The coins in the wallet and in the till.
const PAID: (u64, u64) = (TOP_UP - PRICE, PRICE);
const REFUNDED: (u64, u64) = (TOP_UP, 0);

/// What the model's server has seen.
#[derive(Default)]
struct Requests {
    keys: Vec<String>,
    /// For each that has ended, whether it got the whole answer.
    ends: Vec<bool>,
}

/// Describes nodes whose model is this router, behind a pipe.
fn build(
    router: Router,
) -> (impl Fn(NodeBuilder) -> NodeBuilder + Clone + Send + Sync, Arc<Mutex<Requests>>) {
    let requests = Arc::<Mutex<Requests>>::default();
    let (at_start, at_end) = (requests.clone(), requests.clone());
    let router = router.layer(map_request(move |request: Request| {
        at_start.lock().unwrap().keys.push(request.headers()["idempotency-key"].to_str().unwrap().into());
        async { request }
    }));
    let connect = move || {
        let ((client, server), at_end) = (tokio::io::duplex(4096), at_end.clone());
        let served = http::serve_one(server, router.clone());
        tokio::spawn(served.map(move |is_whole| at_end.lock().unwrap().ends.push(is_whole)));
        async { Ok(Box::new(client) as _) }.boxed()
    };
    (move |node| grains(node, Model(Box::new(connect.clone()))), requests)
}

async fn start() -> (Cluster, Arc<Mutex<Requests>>) {
    let (build, requests) = build(stand_in::router());
    (Cluster::start(1, build).await.unwrap(), requests)
}

async fn ask(cluster: &Cluster) -> TaskId {
    cluster.get::<Wallet>(ADA).top_up().await.unwrap();
    cluster.get::<Assistant>(ADA).ask(QUESTION.into()).await.unwrap()
}

fn reply(cluster: &Cluster) -> WatchedTask<'_, AssistantService> {
    cluster.task::<Assistant>(ADA, "reply")
}

async fn coins(cluster: &Cluster) -> (u64, u64) {
    let (wallet, till) = (cluster.get::<Wallet>(ADA), cluster.get::<Till>(TILL));
    eventually(async || Some((wallet.balance().await.ok()?, till.balance().await.ok()?))).await
}

async fn until_mid_stream(cluster: &Cluster) {
    let text: String = eventually(async || reply(cluster).status().await?.progress()).await;
    assert!(text.len() < answer_to(QUESTION).len());
}

#[tokio::test(start_paused = true)]
async fn an_answer_grows_piece_by_piece_and_stays_paid_after_its_approval() {
    let (cluster, _) = start().await;
    let (id, assistant) = (ask(&cluster).await, cluster.get::<Assistant>(ADA));
    let (mut statuses, mut texts) = (assistant.follow(id, 0), Vec::<String>::new());
    while let Some(status) = statuses.next().await.map(Result::unwrap) {
        texts.extend(status.progress());
        if status.state == TaskState::Waiting {
            break;
        }
    }
    texts.dedup();
    assert!(texts.len() > 10 && texts.is_sorted_by(|a, b| b.starts_with(a)), "{texts:?}");
    assert_eq!(texts.last(), Some(&answer_to(QUESTION)));

    assistant.decide(id, true).await.unwrap();
    assert_eq!(reply(&cluster).finish().await.result(), Some(answer_to(QUESTION)));
    assert_eq!((assistant.cancel(id).await, coins(&cluster).await), (Ok(false), PAID));
}

#[tokio::test(start_paused = true)]
async fn a_rejected_answer_is_refunded_and_its_id_decides_no_later_one() {
    let (cluster, _) = start().await;
    let (id, assistant) = (ask(&cluster).await, cluster.get::<Assistant>(ADA));
    reply(&cluster).skip_sleeps().await;
    assert_eq!(coins(&cluster).await, PAID);
    assistant.decide(id, false).await.unwrap();
    assert_eq!(reply(&cluster).finish().await.error.unwrap(), "the answer was rejected");
    assert_eq!(coins(&cluster).await, REFUNDED);

    assistant.ask(QUESTION.into()).await.unwrap();
    assert!(assistant.decide(id, true).await.is_err());
    assert_eq!(reply(&cluster).skip_sleeps().await.state, TaskState::Waiting);
}

#[tokio::test(start_paused = true)]
async fn an_answer_is_refunded_after_a_day_without_approval() {
    let (cluster, _) = start().await;
    let id = ask(&cluster).await;
    reply(&cluster).skip_sleeps().await;
    cluster.skip(DAY - Duration::from_secs(60)).await;
    assert_eq!(
        (reply(&cluster).skip_sleeps().await.state, coins(&cluster).await),
        (TaskState::Waiting, PAID)
    );
    cluster.skip(Duration::from_secs(120)).await;
    assert!(reply(&cluster).skip_sleeps().await.error.unwrap().contains("within a day"));
    assert!(cluster.get::<Assistant>(ADA).decide(id, true).await.is_err());
    assert_eq!(coins(&cluster).await, REFUNDED);
}

#[tokio::test(start_paused = true)]
async fn a_cancel_in_mid_stream_hangs_up_on_the_model_and_refunds() {
    let (cluster, requests) = start().await;
    let id = ask(&cluster).await;
    until_mid_stream(&cluster).await;
    assert_eq!(cluster.get::<Assistant>(ADA).cancel(id).await, Ok(true));
    assert_eq!(
        (reply(&cluster).finish().await.state, coins(&cluster).await),
        (TaskState::Cancelled, REFUNDED)
    );
    let is_whole = eventually(async || requests.lock().unwrap().ends.pop()).await;
    assert!(!is_whole);
}

#[tokio::test(start_paused = true)]
async fn a_bad_question_a_second_one_and_an_empty_wallet_cost_nothing() {
    let (cluster, requests) = start().await;
    let assistant = cluster.get::<Assistant>(ADA);
    for text in [" ".into(), "é".repeat(501)] {
        assert!(assistant.ask(text).await.unwrap_err().to_string().contains("1 to 500 characters"));
    }
    assistant.ask(QUESTION.into()).await.unwrap();
    assert!(reply(&cluster).finish().await.error.unwrap().contains("too few coins"));
    assert_eq!((coins(&cluster).await, requests.lock().unwrap().keys.len()), ((0, 0), 0));

    ask(&cluster).await;
    assert!(assistant.ask("And why is grass green?".into()).await.is_err());
    assert_eq!(reply(&cluster).skip_sleeps().await.progress(), Some(answer_to(QUESTION)));
    assert_eq!(coins(&cluster).await, PAID);
}

#[tokio::test(start_paused = true)]
async fn a_model_that_fails_or_never_stops_is_refunded() {
    for (route, tries, why) in [
        (post(async || StatusCode::SERVICE_UNAVAILABLE), 5, "503"),
        (post(async || "word ".repeat(10_000)), 1, "too long"),
    ] {
        let (build, requests) = build(Router::new().route("/answers", route));
        let cluster = Cluster::start(1, build).await.unwrap();
        ask(&cluster).await;
        assert!(reply(&cluster).finish().await.error.unwrap().contains(why));
        assert_eq!((coins(&cluster).await, requests.lock().unwrap().keys.len()), (REFUNDED, tries));
    }
}

#[tokio::test(start_paused = true)]
async fn a_crash_at_any_step_neither_loses_nor_doubles_a_coin() {
    // A short answer, so that the sample is not spent on reports of progress.
    let (build, _) = build(Router::new().route("/answers", post(async || "Because.")));
    for (approve, state, left) in [(true, TaskState::Done, PAID), (false, TaskState::Failed, REFUNDED)] {
        let scenario = async |trial: &Trial| {
            let (id, assistant) = (ask(trial).await, trial.get::<Assistant>(ADA));
            let process = async {
                assert_eq!(reply(trial).skip_sleeps().await.progress(), Some(String::from("Because.")));
                assistant.with_retries().decide(id, approve).await.unwrap();
                reply(trial).finish().await
            };
            assert_eq!((trial.with_crash(process).await.state, coins(trial).await), (state, left));
        };
        assert_eq!(Crashes::new(2, build.clone()).sample(12).run(scenario).await, 12);
    }
}

#[tokio::test(start_paused = true)]
async fn a_crash_in_mid_stream_asks_again_with_the_same_key() {
    let (mut cluster, requests) = start().await;
    ask(&cluster).await;
    until_mid_stream(&cluster).await;
    cluster.add().await.unwrap();
    cluster.crash(cluster.node_of::<Assistant>(ADA).await.unwrap());
    assert_eq!(reply(&cluster).skip_sleeps().await.progress(), Some(answer_to(QUESTION)));
    assert_eq!(coins(&cluster).await, PAID);
    let keys = &requests.lock().unwrap().keys;
    assert!(keys.len() == 2 && keys[0] == keys[1], "{keys:?}");
}

#[tokio::test(start_paused = true)]
async fn a_deploy_in_mid_stream_lets_the_answer_finish() {
    let (build, requests) = build(stand_in::router());
    let mut cluster = Cluster::start(2, build.clone()).await.unwrap();
    let id = ask(&cluster).await;
    until_mid_stream(&cluster).await;
    let mut states = Vec::new();
    let look = async |cluster: &Cluster| states.push(reply(cluster).status().await.unwrap().state);
    cluster.roll_out(build, look).await.unwrap();
    assert_eq!(states[0], TaskState::Running, "the first node leaves in mid-stream");

    cluster.get::<Assistant>(ADA).decide(id, true).await.unwrap();
    assert_eq!(reply(&cluster).finish().await.result(), Some(answer_to(QUESTION)));
    assert_eq!(coins(&cluster).await, PAID);
    assert_eq!(requests.lock().unwrap().ends, [true]);
}

async fn request(to: SocketAddr, line: &str, origin: &str, body: &str) -> BufReader<TcpStream> {
    let accept = if line.contains("/follow") { "text/event-stream" } else { "*/*" };
    let head =
        format!("host: {to}\r\norigin: {origin}\r\naccept: {accept}\r\ncontent-type: application/json");
    let request = format!("{line} HTTP/1.0\r\n{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let mut socket = TcpStream::connect(to).await.unwrap();
    socket.write_all(request.as_bytes()).await.unwrap();
    BufReader::new(socket)
}

async fn body_of(mut socket: BufReader<TcpStream>) -> String {
    let mut text = String::new();
    socket.read_to_string(&mut text).await.unwrap();
    assert!(text[9..].starts_with("200"), "{text}");
    text.split_once("\r\n\r\n").unwrap().1.into()
}

#[tokio::test(flavor = "multi_thread")]
async fn on_real_sockets_the_pages_origin_gets_the_answer_as_events() {
    let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::default());
    config.node.data_dir = dir.path().display().to_string();
    for port in [&mut config.node.peer_listen, &mut config.node.api_listen, &mut config.node.admin_listen] {
        *port = "127.0.0.1:0".into();
    }
    let (node, page) = start_servers(config, ([127, 0, 0, 1], 0).into()).await.unwrap();
    let node = node.start().await.unwrap();
    let (api, origin) = (node.addresses().api.unwrap(), format!("http://{page}"));
    let browse = async {
        assert!(body_of(request(page, "GET /", &origin, "").await).await.contains("\"http://127.0.0.1:0\""));
        node.get::<Wallet>(ADA).with_retries().top_up().await.unwrap();
        let id = node.get::<Assistant>(ADA).with_retries().ask(QUESTION.into()).await.unwrap();
        let args = format!(r#"{{"id": {id}, "seen": 0}}"#);
        let mut lines = request(api, "POST /assistant.Assistant/7/follow", &origin, &args).await.lines();
        while !lines.next_line().await.unwrap().expect("the stream goes on").contains("I am no") {}
        body_of(
            request(api, "POST /assistant.Assistant/7/cancel", &origin, &format!(r#"{{"id": {id}}}"#)).await,
        )
        .await;
        while !lines
            .next_line()
            .await
            .unwrap()
            .expect("the stream goes on")
            .contains(r#""state":"cancelled""#)
        {}
    };
    tokio::time::timeout(Duration::from_secs(120), browse).await.unwrap();
    node.shutdown().await;
}
