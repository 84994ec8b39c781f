//! What a client bears, and what it spares others: answers that come too late, and pings that nobody asked for.

mod node;

use std::time::Duration;

use millet_client::{Client, Options};
use millet_core::Ran;
use node::{HEADERS, PING, RESET, answer, client, next};
use tokio::{
    io::AsyncWriteExt as _,
    net::TcpListener,
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::timeout,
};

const LONG: Duration = Duration::from_secs(20);

async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    (listener, address)
}

async fn call(client: &Client, limit: Duration) -> Result<String, millet_core::CallError<String>> {
    client.call_json("test.Echo", "1", "say", "{}", limit).await
}

/// h2 ends a connection, and every call on it, after a thousand frames of answers to calls that it has forgotten.
#[tokio::test(flavor = "multi_thread")]
async fn answers_that_come_too_late_cost_no_other_call_its_connection() {
    let (listener, address) = listen().await;
    // This node answers no pings.
    let mut options = Options::default();
    options.keepalive = 3 * LONG;
    let caller = Client::with([address], &options).expect("an address");
    let (all_gone, told) = oneshot::channel();
    let node = tokio::spawn(async move {
        let (mut read, mut write) = client(&listener).await.into_split();
        let (to, mut frames) = mpsc::channel(100_000);
        let reading = async move {
            while let Some(frame) = next(&mut read).await {
                let _ = to.send(frame).await;
            }
        };
        let answering = async move {
            let mut given_up = Vec::new();
            tokio::select! {
                gone = told => gone.expect("told"),
                () = async { while let Some((kind, stream)) = frames.recv().await {
                    if kind == RESET {
                        given_up.push(stream);
                    }
                }} => panic!("the client went away"),
            }
            assert!(given_up.len() > 1_500, "{}", given_up.len());
            for stream in given_up {
                write.write_all(&answer(stream)).await.expect("taken");
            }
            // Whoever asks now is answered on the same connection.
            while let Some((kind, stream)) = frames.recv().await {
                if kind == HEADERS {
                    write.write_all(&answer(stream)).await.expect("taken");
                }
            }
        };
        tokio::join!(reading, answering);
    });
    for _ in 0..4 {
        let mut calls = JoinSet::new();
        for _ in 0..500 {
            let caller = caller.clone();
            calls.spawn(async move { call(&caller, Duration::from_millis(500)).await });
        }
        while let Some(late) = calls.join_next().await {
            late.expect("no panic").expect_err("no answer");
        }
    }
    all_gone.send(()).expect("the node waits");
    assert_eq!(call(&caller, LONG).await.as_deref(), Ok("{}"));
    drop(caller);
    node.await.expect("no panic");
}

/// gRPC's servers send clients away that ping without calls, or too often.
#[tokio::test]
async fn a_connection_without_calls_is_not_pinged_and_a_silent_node_is_noticed() {
    let (listener, address) = listen().await;
    let mut options = Options::default();
    options.keepalive = Duration::from_millis(20);
    let caller = Client::with([address], &options).expect("an address");
    let mut io = {
        let node = async {
            let mut io = client(&listener).await;
            while let Some((kind, stream)) = next(&mut io).await {
                if kind == HEADERS {
                    io.write_all(&answer(stream)).await.expect("taken");
                    return io;
                }
            }
            panic!("the client went away")
        };
        let (answered, io) = tokio::join!(call(&caller, LONG), node);
        assert_eq!(answered.as_deref(), Ok("{}"));
        io
    };
    let pinged = async { while next(&mut io).await.expect("open").0 != PING {} };
    assert!(timeout(options.keepalive * 30, pinged).await.is_err(), "a ping without a call");
    // From here on the node says nothing, not even to pings.
    let silent = async { while next(&mut io).await.is_some() {} };
    let (lost, ()) = tokio::join!(call(&caller, LONG), silent);
    assert_eq!(lost.expect_err("no answer").ran(), Ran::Unknown);
}
