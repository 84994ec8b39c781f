//! Frames between nodes, forged: whoever reaches the peer port can say that it is a node.

use millet_proto::wire::{self, PeerFrame};
use millet_testkit::SLOWDOWN;
use prost::Message;
use tonic::Code;

use super::{Row, row};
use crate::abuse::{
    call::{Answer, Connection, framed, read},
    child::Target,
    gate::Gate,
    lane::{LANE, Lane, NOW_MS, greeting},
    timing::{SILENCE, despite},
};

pub fn rows() -> Vec<Row> {
    vec![
        row!("lane-no-hello", "INVALID_ARGUMENT", no_hello),
        row!("lane-silent", "DEADLINE_EXCEEDED", patient silent),
        row!("lane-protocol", "refused with both ranges", protocol),
        row!("lane-cluster", "refused, shown in short", cluster),
        row!("lane-stranger", "refused: unknown session", stranger),
        row!("lane-no-control", "refused: control lane first", no_control),
        row!("lane-huge-hello", "INVALID_ARGUMENT", huge_hello),
        row!("lane-unknown-reply", "dropped, lane kept", replies),
        row!("lane-forged-call", "each refused, lane kept", forged),
        row!("lane-over-credit", "lane closed", over_credit),
        row!("lane-empty-calls", "lane closed, memory flat", empty_calls),
        row!("lane-empty-frames-in-call", "lane closed, memory flat", nested),
        row!("lane-frame-over-limit", "lane closed", over_limit),
        row!("lane-ping-flood", "answers bounded, lane kept", pings),
        row!("batch-empty-ops", "RESOURCE_EXHAUSTED or INVALID_ARGUMENT", batch),
    ]
}

fn hello(target: &Target, lane: u32) -> wire::Hello {
    wire::Hello {
        cluster: target.cluster.clone(),
        protocol_min: 1,
        protocol_max: 1,
        node: target.node.0,
        // The only living session there is: its own.
        session: target.session.0,
        target_node: target.node.0,
        target_session: target.session.0,
        lane,
        features: Vec::new(),
        refused: None,
        credit: 1_000_000,
        link: 0,
    }
}

fn calling(call: wire::Call) -> PeerFrame {
    PeerFrame { calls: vec![call], ..PeerFrame::default() }
}

/// Encodes `base` with the repeated element of `one` so many times. Protobuf merges concatenated messages, and an
/// unoptimized encoder would be slow.
fn repeated<M: Message>(base: M, one: M, count: usize) -> Vec<u8> {
    [base.encode_to_vec(), one.encode_to_vec().repeat(count)].concat()
}

/// Encodes a frame whose only field is an empty message, with `message` in its place.
fn filled(frame: PeerFrame, message: &[u8]) -> Vec<u8> {
    let mut out = frame.encode_to_vec();
    assert_eq!(out.pop(), Some(0), "the length of the empty message");
    prost::encode_length_delimiter(message.len(), &mut out).expect("a vector grows");
    out.extend_from_slice(message);
    out
}

async fn accepted(target: &Target, number: u32) -> Result<Lane, String> {
    let (lane, theirs) = Lane::open(target.peer, hello(target, number)).await?;
    theirs.refused.map_or(Ok(lane), |refused| Err(format!("refused: {}", refused.text)))
}

/// Runs `row` on a call lane. The control lane beside it answers pings and must last, so no timer closes the call lane.
async fn on_call_lane<F>(target: &Target, row: impl Fn(Lane) -> F) -> Result<String, String>
where
    F: Future<Output = Result<String, String>>,
{
    despite(SILENCE, || async {
        let mut control = accepted(target, 0).await?;
        control.round_trip().await?;
        let answering = async { while let Ok(Some(_)) = control.next().await {} };
        let running = async {
            let lane = accepted(target, 1).await?;
            row(lane).await
        };
        let seen = tokio::select! {
            seen = running => seen?,
            () = answering => return Err("the control lane ended".into()),
        };
        control.round_trip().await?;
        Ok(seen)
    })
    .await
}

/// The node must close a call lane for this frame.
async fn closes(target: &Target, frame: &[u8]) -> Result<String, String> {
    on_call_lane(target, |mut lane| async move {
        lane.say_encoded(frame);
        lane.ended().await?;
        Ok("lane closed".into())
    })
    .await
}

/// A call that the grain would answer; its deadline is far.
fn good(id: u64) -> wire::Call {
    wire::Call {
        id,
        target: Some(wire::GrainId {
            r#type: "arena.Duel".into(),
            key: Some(wire::Key { kind: Some(wire::key::Kind::Int(7)) }),
        }),
        method: millet_core::MethodId::of("Watch").0,
        request: vec![7; 16].into(),
        deadline_ms: NOW_MS + 60_000,
        ..wire::Call::default()
    }
}

/// The error of the lane's answer to one call.
async fn answer(lane: &mut Lane, id: u64) -> Result<wire::outcome::Kind, String> {
    loop {
        let frame = lane.next().await?.ok_or("the lane ended")?;
        let reply = frame.replies.into_iter().find(|r| r.id == id);
        if let Some(kind) = reply.and_then(|r| r.outcome).and_then(|o| o.kind) {
            return Ok(kind);
        }
    }
}

/// Sends one message to a method of the peer port.
async fn fails(target: &Target, path: &str, message: &[u8], expected: &[Code]) -> Result<String, String> {
    despite(SILENCE, || async {
        let connection = Connection::open(target.peer).await?;
        expect(&connection.call(path, &[], framed(message)).await, expected)
    })
    .await
}

fn expect(answer: &Answer, expected: &[Code]) -> Result<String, String> {
    if answer.code.is_some_and(|code| expected.contains(&code)) {
        Ok(answer.short())
    } else {
        Err(format!("{}, expected {expected:?}", answer.short()))
    }
}

async fn no_hello(target: &Target) -> Result<String, String> {
    fails(target, LANE, &calling(good(1)).encode_to_vec(), &[Code::InvalidArgument]).await
}

async fn silent(target: &Target) -> Result<String, String> {
    let connection = Connection::open(target.peer).await?;
    let (response, _stream) = connection.begin(LANE, &[], false).await.map_err(|e| e.to_string())?;
    // Shorter than the minute after which every request gets this answer.
    let answer =
        tokio::time::timeout(SILENCE * SLOWDOWN, read(response)).await.map_err(|_| "the lane is kept")?;
    expect(&answer.map_err(|e| e.to_string())?, &[Code::DeadlineExceeded])
}

/// A refusal's text.
async fn refused(target: &Target, hello: wire::Hello, wanted: &str) -> Result<String, String> {
    let (mut lane, theirs) = despite(SILENCE, || Lane::open(target.peer, hello.clone())).await?;
    let text = theirs.refused.ok_or("taken")?.text;
    lane.ended().await?;
    if text.contains(wanted) && text.len() < 512 {
        Ok(format!("refused: {}", text.chars().take(60).collect::<String>()))
    } else {
        Err(format!("refused with {} bytes: {}", text.len(), text.chars().take(200).collect::<String>()))
    }
}

async fn protocol(target: &Target) -> Result<String, String> {
    let hello = wire::Hello { protocol_min: 3, protocol_max: 4, ..hello(target, 0) };
    refused(target, hello, "v3..4, need v1..1").await
}

async fn cluster(target: &Target) -> Result<String, String> {
    refused(target, wire::Hello { cluster: "elsewhere".into(), ..hello(target, 0) }, "elsewhere").await
}

async fn stranger(target: &Target) -> Result<String, String> {
    refused(target, wire::Hello { session: u64::MAX, ..hello(target, 0) }, "not known here").await
}

async fn no_control(target: &Target) -> Result<String, String> {
    let session = target.session.0;
    refused(target, wire::Hello { session, ..hello(target, 2) }, "control lane first").await
}

async fn huge_hello(target: &Target) -> Result<String, String> {
    let cluster = greeting(wire::Hello { cluster: "c".repeat(4 << 20), ..hello(target, 0) });
    let feature = wire::Hello { features: vec![String::new()], ..Default::default() };
    let features = filled(greeting(wire::Hello::default()), &repeated(hello(target, 0), feature, 1 << 20));
    for frame in [cluster.encode_to_vec(), features] {
        fails(target, LANE, &frame, &[Code::InvalidArgument, Code::ResourceExhausted]).await?;
    }
    Ok("both refused".into())
}

async fn replies(target: &Target) -> Result<String, String> {
    on_call_lane(target, unknown_replies).await
}

async fn unknown_replies(mut lane: Lane) -> Result<String, String> {
    let replies = (0..1000).map(|id| wire::CallReply { id, outcome: None }).collect();
    lane.say(PeerFrame { replies, credit: u32::MAX, ..PeerFrame::default() });
    lane.say(calling(good(1)));
    match answer(&mut lane, 1).await? {
        wire::outcome::Kind::Ok(_) => Ok("dropped, the next call answered".into()),
        other => Err(format!("{other:?}")),
    }
}

async fn forged(target: &Target) -> Result<String, String> {
    on_call_lane(target, forged_calls).await
}

async fn forged_calls(mut lane: Lane) -> Result<String, String> {
    let grain = |ty: &str, kind| Some(wire::GrainId { r#type: ty.into(), key: Some(wire::Key { kind }) });
    let text = |t: &str| Some(wire::key::Kind::Text(t.into()));
    let frames = vec![wire::ChainFrame::default(); 33];
    let entries = vec![wire::ContextEntry::default(); 17];
    let ahead = wire::Grant { generation: u32::MAX, index: u64::MAX };
    // A higher grant ends the activation, as it should: not that of the grain which others call meanwhile.
    let own = wire::Call { target: grain("arena.Duel", Some(wire::key::Kind::Int(500))), ..good(98) };
    lane.say(calling(own.clone()));
    if !matches!(answer(&mut lane, 98).await?, wire::outcome::Kind::Ok(_)) {
        return Err("the grain of this row does not answer".into());
    }
    let bad = [
        wire::Call { target: None, ..good(0) },
        wire::Call { target: grain("", text("k")), ..good(0) },
        wire::Call { target: grain("arena.Duel", text(&"k".repeat(1025))), ..good(0) },
        wire::Call { target: grain("arena.Duel", text("a\0b")), ..good(0) },
        wire::Call { target: grain("arena.Duel", None), ..good(0) },
        wire::Call { target: grain("arena.Nobody", text("k")), ..good(0) },
        wire::Call { request: vec![7; 15].into(), ..good(0) },
        wire::Call { method: 1, ..good(0) },
        wire::Call { chain: frames, ..good(0) },
        wire::Call { context: entries, ..good(0) },
        wire::Call { deadline_ms: 0, ..good(0) },
        wire::Call { grant: Some(ahead), ..own },
        wire::Call { sender_epoch: Some(wire::Epoch::default()), ..good(0) },
        wire::Call { args: vec![0; (4 << 20) + 1].into(), ..good(0) },
    ];
    let mut taken = Vec::new();
    for (id, call) in (1..).zip(bad) {
        lane.say(calling(wire::Call { id, ..call }));
        if let wire::outcome::Kind::Ok(_) = answer(&mut lane, id).await? {
            taken.push(id);
        }
    }
    lane.say(calling(good(99)));
    match answer(&mut lane, 99).await? {
        wire::outcome::Kind::Ok(_) if taken.is_empty() => Ok("14 refused, the next call answered".into()),
        other => Err(format!("taken: {taken:?}, then {other:?}")),
    }
}

/// More calls than the credit that the listener gave.
async fn over_credit(target: &Target) -> Result<String, String> {
    on_call_lane(target, held_calls).await
}

async fn held_calls(mut lane: Lane) -> Result<String, String> {
    // No turn ends and no mailbox gets full: a call that is answered or refused is not in flight.
    let gate = Gate::unused();
    let held =
        wire::Call { method: millet_core::MethodId::of("Strike").0, args: gate.waiting().into(), ..good(0) };
    let call = |id: u64| {
        let key = Some(wire::Key { kind: Some(wire::key::Kind::Int(gate.key(id % 40))) });
        wire::Call { id, target: Some(wire::GrainId { r#type: "arena.Duel".into(), key }), ..held.clone() }
    };
    for frame in 0..20 {
        lane.say(PeerFrame {
            calls: (0..1000).map(|n| call(frame * 1000 + n)).collect(),
            ..PeerFrame::default()
        });
        // Lets the control lane answer pings.
        tokio::task::yield_now().await;
    }
    lane.ended().await?;
    Ok("lane closed".into())
}

/// Two bytes a call on the wire, hundreds in memory.
async fn empty_calls(target: &Target) -> Result<String, String> {
    closes(target, &repeated(PeerFrame::default(), calling(wire::Call::default()), 400_000)).await
}

async fn nested(target: &Target) -> Result<String, String> {
    let one = wire::Call { chain: vec![wire::ChainFrame::default()], ..Default::default() };
    closes(target, &filled(calling(wire::Call::default()), &repeated(good(1), one, 1_500_000))).await
}

async fn over_limit(target: &Target) -> Result<String, String> {
    closes(target, &calling(wire::Call { args: vec![0; 9 << 20].into(), ..good(1) }).encode_to_vec()).await
}

async fn pings(target: &Target) -> Result<String, String> {
    let pings = (0..500).map(|nonce| wire::Ping { nonce }).collect();
    let frame = PeerFrame { pings, ..PeerFrame::default() }.encode_to_vec();
    let flooding = despite(SILENCE, || async {
        let mut lane = accepted(target, 0).await?;
        lane.round_trip().await?;
        (0..200).for_each(|_| lane.say_encoded(&frame));
        lane.round_trip().await
    });
    // The node answers at most 16 pings of a frame.
    match flooding.await? {
        answered @ ..10_000 => Ok(format!("{answered} of 100,000 answered, lane kept")),
        answered => Err(format!("{answered} of 100,000 answered")),
    }
}

/// As empty calls, at the metadata store.
async fn batch(target: &Target) -> Result<String, String> {
    let base = wire::MetaBatchRequest { cluster: target.cluster.clone(), ..Default::default() };
    let one = wire::MetaBatchRequest { ops: vec![wire::MetaOp::default()], ..Default::default() };
    let expected = [Code::ResourceExhausted, Code::InvalidArgument];
    fails(target, "/millet.v1.Meta/Batch", &repeated(base, one, 1_500_000), &expected).await
}
