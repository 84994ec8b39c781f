//! Later answers, long deadlines and hang-ups at the `api` port.

use std::{path::Path, time::Duration};

use millet::{Later, Node, all::*, client::Client};
use millet_testkit::until_async;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    sync::oneshot,
};

use super::{api, config};

const PATIENCE: Duration = Duration::from_secs(120);

#[derive(Grain)]
#[grain(options = GrainOptions::default().cancellable().max_deadline(Duration::from_secs(600)))]
struct Counter {
    bell: Option<oneshot::Sender<()>>,
    hang_ups: u32,
}

#[millet::grain(name = "clients.Counter", key = int)]
impl Counter {
    /// Waits for the bell, and returns the minutes that its caller had.
    async fn wait(&mut self, ctx: &Ctx<Self>) -> Later<u64> {
        let ((bell, rung), gone, minutes) =
            (oneshot::channel(), ctx.cancelled(), ctx.deadline_left().as_secs().div_ceil(60));
        self.bell = Some(bell);
        let has_gone = async move {
            tokio::select! {
                _ = rung => false,
                () = gone => true,
            }
        };
        ctx.later(has_gone, move |counter, _, has_gone| {
            counter.hang_ups += u32::from(has_gone);
            counter.bell = None;
            minutes
        })
    }

    async fn ring(&mut self) -> bool {
        self.bell.take().is_some()
    }

    async fn status(&self) -> (bool, u32) {
        (self.bell.is_some(), self.hang_ups)
    }
}

async fn node(dir: &Path) -> Node {
    Node::builder()
        .config(config(dir, |_| {}))
        .grain::<Counter>()
        .start()
        .await
        .unwrap_or_else(|e| panic!("{e}"))
}

async fn post(node: &Node, minutes: u32) -> TcpStream {
    let mut socket = TcpStream::connect(api(node)).await.expect("it listens");
    let request = format!(
        "POST /clients.Counter/1/wait HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-type: application/json\r\n\
         connect-timeout-ms: {}\r\ncontent-length: 2\r\n\r\n{{}}",
        minutes * 60_000
    );
    socket.write_all(request.as_bytes()).await.expect("sent");
    socket
}

async fn until_status(node: &Node, status: (bool, u32)) {
    until_async("the status", async || node.get::<Counter>(1).status().await == Ok(status), PATIENCE).await;
}

async fn ring(node: &Node) {
    until_async("a wait ends", async || node.get::<Counter>(1).ring().await == Ok(true), PATIENCE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn w5_http_and_grpc_get_a_later_answer_within_the_types_deadline() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    for (wanted, given, cuts) in [(5, 5, 0), (30, 10, 1)] {
        let (mut socket, mut answer) = (post(&node, wanted).await, String::new());
        ring(&node).await;
        socket.read_to_string(&mut answer).await.expect("text");
        assert!(answer.starts_with("HTTP/1.1 200") && answer.contains(&format!("\r\n{given}")), "{answer}");
        assert_eq!(node.runtime().stats().deadlines_cut, cuts);
    }
    let client = Client::connect([api(&node)]).expect("an address");
    let call = client.call::<counter::Wait>(1, counter::WaitArgs {}, Duration::from_secs(300));
    assert_eq!(tokio::join!(call, ring(&node)).0, Ok(5));
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn w14_a_wait_learns_that_its_http_or_grpc_caller_has_hung_up() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let socket = post(&node, 10).await;
    until_status(&node, (true, 0)).await;
    drop(socket);
    until_status(&node, (false, 1)).await;

    let client = Client::connect([api(&node)]).expect("an address");
    tokio::select! {
        answer = client.call::<counter::Wait>(1, counter::WaitArgs {}, Duration::from_secs(600)) => panic!("{answer:?}"),
        () = until_status(&node, (true, 1)) => {}
    }
    until_status(&node, (false, 2)).await;
    node.shutdown().await;
}
