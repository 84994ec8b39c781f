//! What a connection that a leaving node ends means for the calls on it, against the real HTTP/2 client:
//! `never_sent` rests on the errors that h2 gives, and an upgrade of it must not change them silently.

use std::{
    io::{Read as _, Write as _},
    time::Duration,
};

use crate::node::{HEADERS, SETTINGS, answer, client, frame};
use millet_client::Client;
use millet_core::Ran;
use tokio::{io::AsyncWriteExt as _, net::TcpListener, sync::oneshot};

/// GOAWAY: stream 1 was taken, no error.
const GOAWAY: &[u8] = &[0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0];

/// Takes two requests, says goodbye to the second, and cuts the first one off when told to.
async fn leaving_node(listener: TcpListener, cut: oneshot::Receiver<()>) {
    let mut io = client(&listener).await;
    // Nobody else is there.
    drop(listener);
    let mut requests = 0;
    while requests < 2 {
        requests += usize::from(frame(&mut io).await == HEADERS);
    }
    io.write_all(GOAWAY).await.expect("written");
    cut.await.expect("told");
}

#[tokio::test]
async fn g3_a_call_that_a_leaving_node_did_not_take_has_not_run_and_one_it_took_may_have() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let client = Client::connect([listener.local_addr().expect("bound").to_string()]).expect("an address");
    let (cut, told) = oneshot::channel();
    let node = tokio::spawn(leaving_node(listener, told));
    let call = |key: &'static str| {
        let client = client.clone();
        async move { client.call_json("test.Echo", key, "say", "{}", Duration::from_secs(10)).await }
    };
    let mut calls = tokio::task::JoinSet::new();
    calls.spawn(call("1"));
    calls.spawn(call("2"));
    let turned_away = calls.join_next().await.expect("one of two").expect("runs").expect_err("not taken");
    assert_eq!(turned_away.ran(), Ran::No, "{turned_away}");
    cut.send(()).expect("the node waits");
    let cut_off = calls.join_next().await.expect("the other").expect("runs").expect_err("cut off");
    assert_eq!(cut_off.ran(), Ran::Unknown, "{cut_off}");
    node.await.expect("ended");
}

/// GOAWAY: no stream was taken, no error.
const TAKEN_NONE: &[u8] = &[0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// Behind a load balancer one address leads to many nodes.
#[tokio::test(flavor = "multi_thread")]
async fn g3_a_call_that_a_leaving_node_did_not_take_goes_on_over_another_connection_to_the_same_address() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let client_of = Client::connect([listener.local_addr().expect("bound").to_string()]).expect("an address");
    let nodes = tokio::spawn(async move {
        let mut leaving = client(&listener).await;
        while frame(&mut leaving).await != HEADERS {}
        leaving.write_all(TAKEN_NONE).await.expect("written");
        let mut next = client(&listener).await;
        while frame(&mut next).await != HEADERS {}
        next.write_all(&answer(1)).await.expect("written");
        (leaving, next)
    });
    let answer = client_of.call_json("test.Echo", "1", "say", "{}", Duration::from_secs(10)).await;
    assert_eq!(answer.as_deref(), Ok("{}"));
    nodes.await.expect("both were asked");
}

/// A port that closes resets the connections in its queue, as closing one with unread bytes does. The paused clock stands
/// still while the blocking task runs, so no load ends the client's wait for the first byte.
#[tokio::test(start_paused = true)]
async fn g3_a_call_on_a_connection_that_was_never_accepted_goes_on_over_another() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound");
    let caller = Client::connect([address.to_string()]).expect("an address");
    let (end, ended) = oneshot::channel::<()>();
    let nodes = tokio::task::spawn_blocking(move || {
        let (leaving, _) = listener.accept().expect("a client");
        leaving.peek(&mut [0]).expect("it has written");
        drop(leaving);
        let (mut next, _) = listener.accept().expect("it comes again");
        next.read_exact(&mut [0; 24]).expect("a preface");
        next.write_all(SETTINGS).expect("written");
        let mut head = [0; 9];
        while head[3] != HEADERS {
            next.read_exact(&mut head).expect("a frame");
            next.read_exact(&mut vec![0; usize::from(head[1]) * 256 + usize::from(head[2])]).expect("whole");
        }
        next.write_all(&answer(1)).expect("written");
        _ = ended.blocking_recv();
    });
    let answer = caller.call_json("test.Echo", "1", "say", "{}", Duration::from_secs(10)).await;
    drop(end);
    if answer.is_err() {
        // The stand-in still waits for its second client.
        drop(std::net::TcpStream::connect(address));
    }
    assert_eq!(answer.as_deref(), Ok("{}"));
    nodes.await.expect("both were asked");
}
