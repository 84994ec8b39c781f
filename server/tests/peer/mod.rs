//! The transport between nodes, over real sockets on loopback.

mod liar;
mod node;
mod stalls;

use std::{
    any::Any,
    assert_matches,
    sync::{Arc, Weak, atomic::Ordering},
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::StreamExt;
use millet::{
    adapters::{
        listen::{self, Port, Speaks},
        peer::{Refusal, Traffic, Transport, TransportConfig},
    },
    core::{
        BoxFuture, CallError, ErrorKind, Key, NodeId, Outcome, Ran, Sender, SessionId, SessionLease, limits,
        world::Spawner,
    },
    world::{Dial, Net as _, OsNet, RealDisk, World},
};
use millet_directory::{PeerId, Peers, Residents};
use millet_testkit::{until_async, until_some};
use node::{Echo, Who, node, node_in, node_of};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

const LIMIT: Duration = Duration::from_secs(20);

fn kind(outcome: Outcome) -> ErrorKind {
    match outcome {
        Err(CallError::Platform(p)) => p.into_parts().0,
        other => panic!("expected an error of the platform, got {other:?}"),
    }
}

/// A relay that can be cut, as a network cable can.
async fn relay(to: String) -> (String, tokio::task::JoinHandle<()>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let addr = listener.local_addr().expect("bound").to_string();
    let task = tokio::spawn(async move {
        let mut open = tokio::task::JoinSet::new();
        while let Ok((mut from, _)) = listener.accept().await {
            let to = to.clone();
            open.spawn(async move {
                let Ok(mut onward) = tokio::net::TcpStream::connect(to).await else { return };
                drop(tokio::io::copy_bidirectional(&mut from, &mut onward).await);
            });
        }
    });
    (addr, task)
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_of_one_sender_reach_one_target_in_order() {
    let (a, b) = (node(1, |_| {}).await, node(2, |_| {}).await);
    let calls =
        (0..2_000u64).map(|n| a.transport.call(&b.peer, &a.envelope(n % 3, 0, n.to_be_bytes().to_vec())));
    for (n, outcome) in futures::future::join_all(calls).await.into_iter().enumerate() {
        assert_eq!(outcome, Ok(Bytes::from((n as u64).to_be_bytes().to_vec())));
    }
    let seen = std::mem::take(&mut *b.echo.seen.lock());
    for key in 0..3u64 {
        let of_key = seen.iter().filter(|(e, _)| e.target.key == Key::Int(key));
        let order: Vec<u64> =
            of_key.map(|(_, args)| u64::from_be_bytes(args.as_ref().try_into().expect("8 bytes"))).collect();
        assert_eq!(order.len(), 2_000usize.div_ceil(3) - usize::from(key == 2));
        assert!(order.is_sorted(), "messages of one sender to one target overtook each other");
    }
    assert_eq!(seen[0].0.sender, Some(Sender { session: SessionId(10), epoch: None }));

    // What the one has written the other has read, in far fewer frames than there were calls.
    let [control, calls] = a.transport.counters().traffic().map(|(_, sent, _)| sent);
    let [_, read] = b.transport.counters().traffic().map(|(_, _, received)| received);
    let count =
        |traffic: &Traffic| (traffic.frames.load(Ordering::SeqCst), traffic.bytes.load(Ordering::SeqCst));
    // A ping of the lane may still be on its way.
    until_async("all that was written is read", async || count(calls) == count(read), LIMIT).await;
    assert!(count(calls).0 < 1_000 && count(calls).1 > 2_000 * 8, "{:?}", count(calls));
    assert!(count(control).0 >= 2, "a hello and a ping at least");
}

/// Neither end of a connection holds small writes back: that costs 44 ms a call.
#[tokio::test]
async fn both_ends_of_a_connection_have_tcp_nodelay() {
    let mut listener = OsNet.bind("127.0.0.1:0").await.expect("a free port");
    let addr = listener.local_addr().expect("its address").to_string();
    let accept = std::future::poll_fn(|cx| listener.poll_accept(cx));
    let (dialled, accepted) = tokio::join!(OsNet.connect(&addr), accept);
    for stream in [dialled.expect("connected"), accepted.expect("accepted").0] {
        let stream: Box<dyn Any> = stream;
        let stream = stream.downcast::<TcpStream>().expect("the system's own");
        assert!(stream.nodelay().expect("an open socket"));
    }
}

/// Shows G5a.
#[tokio::test(flavor = "multi_thread")]
async fn r26_a_cut_link_ends_every_call_as_unknown_and_the_next_call_dials_again() {
    let (a, b) = (node(1, |_| {}).await, node(2, |_| {}).await);
    let (addr, cable) = relay(b.peer.addr.clone()).await;
    let through = PeerId { addr, ..b.peer.clone() };
    let parked = a.transport.call(&through, &a.envelope(1, 1, "parked"));
    let cut = async {
        until_async("the turn has started", async || b.echo.started.load(Ordering::SeqCst) == 1, LIMIT).await;
        cable.abort();
    };
    let (outcome, ()) = tokio::join!(parked, cut);
    assert_matches!(kind(outcome), ErrorKind::Unknown { .. });
    // Now nobody listens there: not sent, and it says so.
    let refused = kind(a.transport.call(&through, &a.envelope(1, 0, "x")).await);
    assert_matches!(refused, ErrorKind::Unavailable { .. });
    let again = async || a.transport.call(&b.peer, &a.envelope(1, 0, "x")).await.is_ok();
    until_async("the peer is reached again", again, LIMIT).await;
}

/// Grains' threads that are gone take the tasks of call lanes with them, on the listener's side or on the
/// dialler's, and the network's go on: who waits hears it at once, not at the deadline.
#[tokio::test(flavor = "multi_thread")]
async fn r26_call_lanes_whose_threads_are_gone_end_the_link() {
    for listeners in [true, false] {
        let grains = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let grains = grains.expect("a thread");
        let here = tokio::runtime::Handle::current();
        let apart = World::real(grains.handle().clone(), here, Arc::new(RealDisk));
        let (one, two) = if listeners { (World::here(), apart) } else { (apart, World::here()) };
        let (a, b) = (node_in(one, "test", 1, |_| {}).await, node_in(two, "test", 2, |_| {}).await);
        let parked = a.transport.call(&b.peer, &a.call_in(1, 1, "parked", 3 * LIMIT));
        let end = async {
            let started = async || b.echo.started.load(Ordering::SeqCst) == 1;
            until_async("the turn has started", started, LIMIT).await;
            grains.shutdown_background();
        };
        let (outcome, ()) = tokio::join!(tokio::time::timeout(LIMIT, parked), end);
        let outcome = outcome.unwrap_or_else(|_| panic!("nobody was told; the listener's: {listeners}"));
        assert_matches!(kind(outcome), ErrorKind::Unknown { .. });
    }
}

/// Of two threads one sleeps, and the one that looked at the sockets takes up the turn.
#[tokio::test(flavor = "multi_thread")]
async fn g5_a_turn_that_blocks_its_thread_does_not_hold_up_what_comes_from_peers() {
    let grains = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let grains = grains.expect("two threads");
    let apart = World::real(grains.handle().clone(), tokio::runtime::Handle::current(), Arc::new(RealDisk));
    let (a, b) = (node(1, |_| {}).await, node_in(apart, "test", 2, |_| {}).await);
    for round in 0..5 {
        // Closely one upon the other.
        for n in 0..100 {
            a.transport.call(&b.peer, &a.envelope(n, 0, "x")).await.expect("answered");
        }
        let (release, block) = std::sync::mpsc::channel();
        *b.echo.block.lock() = Some(block);
        let blocks = a.transport.call(&b.peer, &a.envelope(1, 2, "blocks"));
        let others = async {
            until_async("it blocks", async || b.echo.block.lock().is_none(), LIMIT).await;
            for n in 0..4 {
                let answer = a.transport.call(&b.peer, &a.envelope(n, 0, "x"));
                let answer = tokio::time::timeout(LIMIT / 2, answer).await;
                answer.unwrap_or_else(|_| panic!("held up in round {round}")).expect("answered");
            }
            drop::<std::sync::mpsc::Sender<()>>(release);
        };
        tokio::join!(blocks, others).0.expect("answered in the end");
    }
    grains.shutdown_background();
}

#[tokio::test(flavor = "multi_thread")]
async fn r26_the_end_of_a_session_ends_what_is_parked_on_it() {
    let (a, b) = (node(1, |_| {}).await, node(2, |_| {}).await);
    let parked = a.transport.call(&b.peer, &a.envelope(1, 1, "parked"));
    let end = async {
        until_async("the turn has started", async || b.echo.started.load(Ordering::SeqCst) == 1, LIMIT).await;
        a.who.ended.lock().push(b.peer.session);
        a.transport.session_ended(b.peer.session);
    };
    let (outcome, ()) = tokio::join!(parked, end);
    assert_matches!(kind(outcome), ErrorKind::Unknown { .. });
    let refused = kind(a.transport.call(&b.peer, &a.envelope(1, 0, "x")).await);
    assert_matches!(&refused, ErrorKind::Unavailable { what } if what.contains("s20"));
}

/// Shows G1c.
#[tokio::test(flavor = "multi_thread")]
async fn g1c_nothing_is_accepted_from_an_ended_session() {
    let (a, b) = (node(1, |_| {}).await, node(2, |_| {}).await);
    a.transport.call(&b.peer, &a.envelope(1, 0, "x")).await.expect("answered");
    // B learns it from the directory, but its open lanes were not told: the next frame is refused.
    b.who.ended.lock().push(a.peer.session);
    let outcome = kind(a.transport.call(&b.peer, &a.envelope(1, 0, "late")).await);
    // If that frame was a ping, the link has closed before the call could leave.
    assert_matches!(outcome, ErrorKind::Unknown { .. } | ErrorKind::Unavailable { .. });
    assert_eq!(b.echo.started.load(Ordering::SeqCst), 1, "the late call ran");
    // A ping may have been on its way as well.
    assert_ne!(b.transport.counters().frames_from_ended.load(Ordering::SeqCst), 0);
    let refused = kind(a.transport.call(&b.peer, &a.envelope(1, 0, "later")).await);
    assert_matches!(refused, ErrorKind::Unavailable { .. });
}

#[tokio::test(flavor = "multi_thread")]
async fn r12_nothing_leaves_a_frozen_session_and_everything_does_once_it_thaws() {
    let (a, b) = (node(1, |_| {}).await, node(2, |_| {}).await);
    a.transport.call(&b.peer, &a.envelope(1, 0, "x")).await.expect("answered");
    // A second node with the same session object, never renewed: frozen from the start.
    let frozen = Arc::new(SessionLease::opened(SessionId(30), Duration::from_secs(3600)));
    let who = Arc::new(Who { lease: frozen.clone(), ended: Mutex::default() });
    let c = Transport::new(a.world.clone(), TransportConfig::new(NodeId(3), 2));
    let residents: Weak<dyn Residents> = Weak::<Echo>::new();
    c.attach("test".into(), who, residents);
    let mut envelope = a.envelope(2, 0, "waits");
    envelope.sender = Some(Sender { session: SessionId(30), epoch: None });
    let call = c.call(&b.peer, &envelope);
    let thaw = async {
        // The link is up and pings flow, so the call had every chance to leave.
        let mut early = a.call_in(2, 0, "expires", Duration::from_millis(300));
        early.sender = Some(Sender { session: SessionId(30), epoch: None });
        let early = kind(c.call(&b.peer, &early).await);
        assert_matches!(early, ErrorKind::DeadlineExceeded { .. });
        assert_eq!(b.echo.started.load(Ordering::SeqCst), 1, "a call left without a valid session");
        frozen.renewed(a.world.clock.boottime());
    };
    let (outcome, ()) = tokio::join!(call, thaw);
    assert_eq!(outcome, Ok(Bytes::from_static(b"waits")));
    c.close();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_cluster_is_refused_and_told_why() {
    let (a, b) = (node_of("other", 1, |_| {}).await, node(2, |_| {}).await);
    let refused = kind(a.transport.call(&b.peer, &a.envelope(1, 0, "x")).await);
    assert_matches!(&refused, ErrorKind::Unavailable { what } if what.contains("\"test\", not \"other\""));
    assert_eq!(b.echo.started.load(Ordering::SeqCst), 0);
    assert_eq!(b.transport.counters().refused(Refusal::Cluster), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_protocol_version_or_no_hello_is_refused() {
    use millet_proto::wire::{Hello, PeerFrame, peer_client::PeerClient};
    let b = node(2, |_| {}).await;
    let channel = Dial::new(b.world.net.clone()).connect(&b.peer.addr).await.expect("connects");
    let mut client = PeerClient::new(channel);
    let hello = Hello { cluster: "test".into(), protocol_min: 3, protocol_max: 4, ..Hello::default() };
    let frame = PeerFrame { hello: Some(hello), ..PeerFrame::default() };
    let mut answer = client.lane(futures::stream::iter([frame])).await.expect("answers").into_inner();
    let first = answer.message().await.expect("reads").expect("a frame").hello.expect("a hello");
    let refused = first.refused.expect("refused");
    assert!(refused.text.contains("v3..4, need v1..1"), "{}", refused.text);
    assert!(answer.message().await.expect("reads").is_none(), "the lane stays open");
    let none = client.lane(futures::stream::iter([PeerFrame::default()])).await.expect_err("refused");
    assert_eq!(none.code(), tonic::Code::InvalidArgument);
}

/// However often a peer opens a lane anew, it has one of that number.
#[tokio::test(flavor = "multi_thread")]
async fn a_lane_that_is_opened_anew_ends_the_one_before() {
    use millet_proto::{
        peer::{Hello, PROTOCOL},
        wire::{PeerFrame, peer_client::PeerClient},
    };
    let b = node(2, |_| {}).await;
    let channel = Dial::new(b.world.net.clone()).connect(&b.peer.addr).await.expect("connects");
    let open = async |lane| {
        let hello = Hello {
            cluster: "test".into(),
            protocol: PROTOCOL,
            node: NodeId(1),
            session: SessionId(10),
            target_node: b.peer.node,
            target_session: b.peer.session,
            lane,
            features: Vec::new(),
            credit: 1,
            link: 0,
        };
        let frame = PeerFrame { hello: Some(hello.into()), ..PeerFrame::default() };
        let frames = futures::stream::iter([frame]).chain(futures::stream::pending());
        let answer = PeerClient::new(channel.clone()).lane(frames).await.expect("answers");
        let mut lane = answer.into_inner();
        let hello = lane.message().await.expect("reads").expect("a frame").hello.expect("a hello");
        assert_eq!(hello.refused, None);
        lane
    };
    let ends = async |lane: &mut tonic::Streaming<PeerFrame>| while let Ok(Some(_)) = lane.message().await {};
    let (_control, mut first, mut other) = (open(0).await, open(1).await, open(2).await);
    let mut second = open(1).await;
    tokio::time::timeout(LIMIT, ends(&mut first)).await.expect("the first one ends");
    for lane in [&mut second, &mut other] {
        assert!(futures::poll!(std::pin::pin!(ends(lane))).is_pending(), "it goes on");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn r12_another_incarnation_behind_the_same_address_is_not_reached() {
    let (a, b) = (node(1, |_| {}).await, node(2, |_| {}).await);
    let old = PeerId { session: SessionId(19), ..b.peer.clone() };
    let refused = kind(a.transport.call(&old, &a.envelope(1, 0, "x")).await);
    assert_matches!(&refused, ErrorKind::Unavailable { what } if what.contains("s19 is not here"));
    let stranger = PeerId { node: NodeId(5), ..b.peer.clone() };
    let refused = kind(a.transport.call(&stranger, &a.envelope(1, 0, "x")).await);
    assert_matches!(&refused, ErrorKind::Unavailable { what } if what.contains("expected n5, got n2"));
}

/// Where tasks are started that never run: a runtime that has shut down.
struct ShutDown;

impl Spawner for ShutDown {
    fn spawn(&self, _: &'static str, task: BoxFuture<'static, ()>) {
        drop(task);
    }
    fn spawn_blocking(&self, _: &'static str, job: Box<dyn FnOnce() + Send>) {
        drop(job);
    }
}

/// A link without its task would keep its callers for ever.
#[tokio::test(flavor = "multi_thread")]
async fn r26_a_call_ends_where_the_network_s_tasks_have_ended() {
    let world = World { io: Arc::new(ShutDown), ..World::here() };
    let (a, b) = (node_in(world, "test", 1, |_| {}).await, node(2, |_| {}).await);
    let call = a.transport.call(&b.peer, &a.envelope(1, 0, "x"));
    let ended = kind(tokio::time::timeout(LIMIT, call).await.expect("ends"));
    assert_matches!(ended, ErrorKind::Unavailable { .. });
}

/// Shows G6.
#[tokio::test(flavor = "multi_thread")]
async fn calls_over_the_pending_limit_are_overloaded() {
    let three = |c: &mut TransportConfig| (c.lanes, c.pending_per_peer) = (1, 3);
    let (a, b) = (node(1, three).await, node(2, |_| {}).await);
    let parked: Vec<_> = (0..3).map(|n| a.transport.call(&b.peer, &a.envelope(n, 1, "parked"))).collect();
    let more = async {
        until_async("three turns have started", async || b.echo.started.load(Ordering::SeqCst) == 3, LIMIT)
            .await;
        let refused = kind(a.transport.call(&b.peer, &a.envelope(9, 0, "x")).await);
        assert_matches!(refused, ErrorKind::Overloaded { .. });
        assert_eq!(refused.ran(), Ran::No);
        b.echo.gate.notify_waiters();
    };
    let (outcomes, ()) = tokio::join!(futures::future::join_all(parked), more);
    assert!(outcomes.iter().all(Result::is_ok));
    a.transport.call(&b.peer, &a.envelope(9, 0, "x")).await.expect("there is room again");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_over_the_limit_is_too_large_and_one_at_the_limit_goes_through() {
    let (a, b) = (node(1, |_| {}).await, node(2, |_| {}).await);
    let refused =
        kind(a.transport.call(&b.peer, &a.envelope(1, 0, vec![0; limits::MESSAGE_BYTES + 1])).await);
    assert_matches!(refused, ErrorKind::TooLarge { limit: limits::MESSAGE_BYTES, .. });
    let full = vec![7; limits::MESSAGE_BYTES];
    assert_eq!(a.transport.call(&b.peer, &a.envelope(1, 0, full.clone())).await, Ok(Bytes::from(full)));
}

/// Shows G5b.
#[tokio::test(flavor = "multi_thread")]
async fn r15_a_deadline_already_past_is_not_sent_and_one_that_comes_ends_the_call() {
    let (a, b) = (node(1, |_| {}).await, node(2, |_| {}).await);
    let past = kind(a.transport.call(&b.peer, &a.call_in(1, 0, "x", Duration::ZERO)).await);
    assert_matches!(past, ErrorKind::DeadlineExceeded { .. });
    a.transport.call(&b.peer, &a.envelope(1, 0, "x")).await.expect("answered");
    // On a busy machine the deadline may pass before the call has left or arrived.
    let mut key = 1;
    let arrived = async || {
        key += 1;
        let call = a.call_in(key, 1, "parked", Duration::from_millis(200));
        let late = kind(a.transport.call(&b.peer, &call).await);
        let seen = b.echo.seen.lock();
        seen.iter()
            .find(|(parked, _)| parked.target == call.target)
            .map(|(parked, _)| (late, parked.deadline))
    };
    let (late, deadline) = until_some("a call arrives", arrived, LIMIT).await;
    assert_matches!(late, ErrorKind::Unknown { .. });
    // The receiver's deadline, on its own clock, was not later than the sender's.
    assert!(deadline <= b.world.clock.boottime());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_to_a_taken_port_names_the_setting() {
    let b = node(2, |_| {}).await;
    let Err(e) = listen::bind(&*b.world.net, "node.peer_listen", &b.peer.addr).await else {
        panic!("the port is taken")
    };
    let text = e.to_string();
    assert!(text.contains("node.peer_listen") && text.contains(&b.peer.addr), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn g3_a_farewell_waits_for_every_answer_and_turns_new_calls_away_unsent() {
    let (a, b) = (node(1, |_| {}).await, node(2, |_| {}).await);
    let (sender, to, call) = (a.transport.clone(), b.peer.clone(), a.envelope(1, 1, "slow"));
    let slow = tokio::spawn(async move { sender.call(&to, &call).await });
    until_async("the slow call runs", async || b.echo.started.load(Ordering::SeqCst) == 1, LIMIT).await;
    let leaver = b.transport.clone();
    let parting = tokio::spawn(async move { leaver.farewell().await });
    // Until the farewell has arrived, calls go through.
    let limit = Instant::now() + LIMIT;
    let refused = loop {
        match a.transport.call(&b.peer, &a.envelope(1, 0, "new")).await {
            Ok(_) => assert!(Instant::now() < limit, "calls still go through"),
            Err(CallError::Platform(e)) => break e,
            Err(other) => panic!("{other:?}"),
        }
    };
    let elsewhere = ErrorKind::Moved { holder: None, node: None, grant: None };
    assert_eq!(*refused.kind(), elsewhere, "not sent; the directory asks who holds it now");
    assert!(!parting.is_finished(), "one answer is missing");
    b.echo.gate.notify_one();
    assert_eq!(slow.await.expect("runs"), Ok(Bytes::from("slow")));
    tokio::time::timeout(LIMIT, parting).await.expect("then the peer lets go").expect("runs");
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_that_nobody_waits_for_are_dropped_and_counted() {
    let a = node(1, |_| {}).await;
    let (listener, addr) = listen::bind(&*a.world.net, "test", "127.0.0.1:0").await.expect("a free port");
    let service = millet_proto::wire::peer_server::PeerServer::new(liar::Liar);
    let stop = CancellationToken::new();
    let (port, service) = (Port::new("peer", Speaks::Grpc), listen::inner(Routes::new(service)));
    let serving =
        listen::serve_service(port, service, listener, stop.clone().cancelled_owned(), Duration::ZERO);
    tokio::spawn(serving);
    let liar = PeerId { node: NodeId(2), session: SessionId(20), addr: liar::in_front_of(addr).await };
    for n in 1..=3 {
        assert_eq!(a.transport.call(&liar, &a.envelope(1, 0, "x")).await, Ok(Bytes::new()));
        let dropped = async || a.transport.counters().late_replies.load(Ordering::SeqCst) == 2 * n;
        until_async("the surplus is counted", dropped, LIMIT).await;
    }
    stop.cancel();
}
