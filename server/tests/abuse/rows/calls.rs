//! Requests that name what is not there, or break off.

use std::time::Duration;

use bytes::Bytes;
use millet_core::limits::DEFAULT_DEADLINE;
use millet_testkit::SLOWDOWN;
use tonic::Code::{DeadlineExceeded, FailedPrecondition, InvalidArgument, NotFound, Unimplemented};

use super::{Row, answered, row};
use crate::abuse::{
    call::{CHECK, Connection, KEY, STATUS, STRIKE, framed, good, read},
    child::Target,
    gate::{Gate, WHOLE_TURN, total},
    timing::{LIMIT, LONG_DEADLINE, before},
};

pub fn rows() -> Vec<Row> {
    vec![
        row!("unknown-type", "NOT_FOUND, known ones listed", unknown_type),
        row!("unknown-method", "UNIMPLEMENTED with type and method", unknown_method),
        row!("unknown-service", "UNIMPLEMENTED", unknown_service),
        row!("content-type", "HTTP 415", content_type),
        row!("bad-key", "INVALID_ARGUMENT with the rule", bad_key),
        row!("header-64-kib", "HTTP 431 or closed", header),
        row!("grpc-timeout", "INVALID_ARGUMENT", timeout),
        row!("other-cluster", "FAILED_PRECONDITION", other_cluster),
        row!("deadline-mid-call", "DEADLINE_EXCEEDED, turn whole", deadline),
        row!("reset-mid-call", "turn whole", reset),
        row!("slow-body", "DEADLINE_EXCEEDED at the deadline", patient slow_body),
        row!("slow-body-no-deadline", "DEADLINE_EXCEEDED at the default", patient slow_body_default),
    ]
}

async fn unknown_type(target: &Target) -> Result<String, String> {
    let connection = Connection::open(target.api).await?;
    let answer = connection.call("/arena.Nobody/Strike", &[KEY], framed(&[])).await;
    answered(&connection, "api", answer, &[NotFound], "known: abuse.Board, arena.Duel").await
}

async fn unknown_method(target: &Target) -> Result<String, String> {
    let connection = Connection::open(target.api).await?;
    let answer = connection.call("/arena.Duel/Fly", &[KEY], framed(&[])).await;
    let seen = answered(&connection, "api", answer, &[Unimplemented], "arena.Duel.Fly").await?;
    for (port, addr, path) in
        [("peer", target.peer, "/millet.v1.Meta/Fly"), ("admin", target.admin, "/grpc.health.v1.Health/Fly")]
    {
        let connection = Connection::open(addr).await?;
        let answer = connection.call(path, &[], framed(&[])).await;
        answered(&connection, port, answer, &[Unimplemented], "").await?;
    }
    Ok(seen)
}

async fn unknown_service(target: &Target) -> Result<String, String> {
    let mut seen = Vec::new();
    for (port, addr) in target.ports() {
        let connection = Connection::open(addr).await?;
        let answer = connection.call("/grpc.channelz.v1.Channelz/GetServers", &[], framed(&[])).await;
        seen.push(answered(&connection, port, answer, &[Unimplemented], "").await?);
    }
    Ok(seen.join(" | "))
}

async fn content_type(target: &Target) -> Result<String, String> {
    let mut seen = Vec::new();
    for (port, addr) in target.ports() {
        let connection = Connection::open(addr).await?;
        let (path, headers, message) = good(port);
        let headers: Vec<_> = headers.iter().copied().chain([("content-type", "text/xml")]).collect();
        let answer = connection.call(path, &headers, message).await;
        if answer.http != 415 {
            return Err(format!("{port} {} (HTTP {}), expected HTTP 415", answer.short(), answer.http));
        }
        seen.push(format!("{port} HTTP 415"));
    }
    Ok(seen.join(" | "))
}

async fn bad_key(target: &Target) -> Result<String, String> {
    let connection = Connection::open(target.api).await?;
    let long = "k".repeat(1025);
    let post = "/abuse.Board/post";
    let mut seen = String::new();
    for (path, header, said) in [
        (STRIKE, None, "millet-key"),
        (STRIKE, Some(("millet-key", "007")), "canonical"),
        (STRIKE, Some(("millet-key", "anna")), "integer"),
        (post, Some(("millet-key", "")), "empty"),
        (post, Some(("millet-key", long.as_str())), "1024 bytes"),
        (post, Some(("millet-key-bin", "YQBi")), "U+0000"),
        (post, Some(("millet-key-bin", "!")), "base64"),
        (post, Some(("millet-key-bin", "/w==")), "UTF-8"),
    ] {
        let headers: Vec<_> = header.into_iter().collect();
        let answer = connection.call(path, &headers, framed(&[0x80])).await;
        seen = answered(&connection, "api", answer, &[InvalidArgument], said).await?;
    }
    Ok(seen)
}

async fn header(target: &Target) -> Result<String, String> {
    let mut seen = Vec::new();
    let long = "x".repeat(16 * 1024);
    for (port, addr) in target.ports() {
        let connection = Connection::open(addr).await?;
        let (path, headers, message) = good(port);
        let with = |bytes: usize| [headers, &[("x-long", &long[..bytes])]].concat();
        let below = connection.call(path, &with(15 * 1024), message.clone()).await;
        if below.http != 200 {
            return Err(format!("{port}, 15 KiB: {}", below.short()));
        }
        let answer = connection.call(path, &with(long.len()), message).await;
        if answer.http != 431 && answer.http != 0 {
            return Err(format!("{port} {}", answer.short()));
        }
        seen.push(format!("{port} {}", answer.short()));
    }
    Ok(seen.join(" | "))
}

async fn timeout(target: &Target) -> Result<String, String> {
    let mut seen = Vec::new();
    for (port, addr) in target.ports() {
        let connection = Connection::open(addr).await?;
        let (path, headers, message) = good(port);
        for bad in ["soon", "-1S", "123456789m", ""] {
            let headers: Vec<_> = headers.iter().copied().chain([("grpc-timeout", bad)]).collect();
            let answer = connection.call(path, &headers, message.clone()).await;
            let said = answered(&connection, port, answer, &[InvalidArgument], "grpc-timeout").await?;
            if bad == "soon" {
                seen.push(said);
            }
        }
    }
    Ok(seen.join(" | "))
}

async fn other_cluster(target: &Target) -> Result<String, String> {
    let connection = Connection::open(target.peer).await?;
    // Field 1 (cluster): a name of 1 MiB; the answer shows its beginning.
    let mut message = vec![0x0a, 0x80, 0x80, 0x40];
    message.extend(b"c".repeat(1024 * 1024));
    let answer = connection.call(STATUS, &[], framed(&message)).await;
    answered(&connection, "peer", answer, &[FailedPrecondition], "check the address").await
}

/// Lets the turn go on whose caller went away; it must run to its end.
async fn whole(target: &Target, gate: Gate, key: &str) -> Result<String, String> {
    gate.open(target).await?;
    match total(target, key).await? {
        WHOLE_TURN => Ok(format!("total {WHOLE_TURN}")),
        total => Err(format!("total {total}: not one whole turn")),
    }
}

async fn deadline(target: &Target) -> Result<String, String> {
    let (connection, gate) = (Connection::open(target.api).await?, Gate::unused());
    let key = gate.key(0).to_string();
    // The deadline grows until the turn starts before it.
    for deadline in ["100m", "300m", "1S", "3S", "10S", "30S"] {
        let headers = [("millet-key", key.as_str()), ("grpc-timeout", deadline)];
        let answer = connection.call(STRIKE, &headers, framed(&gate.waiting())).await;
        let seen = answered(&connection, "api", answer, &[DeadlineExceeded], "").await?;
        if gate.is_reached(target).await? {
            let total = whole(target, gate, &key).await?;
            return Ok(format!("{seen}, {total}"));
        }
    }
    Err("no turn started before its deadline".into())
}

async fn reset(target: &Target) -> Result<String, String> {
    let (connection, gate) = (Connection::open(target.api).await?, Gate::unused());
    let key = gate.key(0).to_string();
    let headers = [("millet-key", key.as_str()), LONG_DEADLINE];
    let (_response, mut stream) =
        connection.begin(STRIKE, &headers, false).await.map_err(|e| e.to_string())?;
    stream.send_data(framed(&gate.waiting()), true).map_err(|e| e.to_string())?;
    gate.reached(target).await?;
    stream.send_reset(h2::Reason::CANCEL);
    // The node has read the reset when it answers a later call.
    let (path, headers, message) = good("api");
    let later = connection.call(path, headers, message).await;
    if later.is_ok() { whole(target, gate, &key).await } else { Err(later.short()) }
}

/// One byte a second, for longer than the deadline.
async fn trickle(
    target: &Target,
    deadline: Option<&'static str>,
    within: Duration,
) -> Result<String, String> {
    let ports = target.ports().into_iter().zip([STRIKE, STATUS, CHECK]);
    let runs = ports.filter(|((port, _), _)| deadline.is_some() || *port == "api");
    let runs = runs.map(|((port, addr), path)| async move {
        let connection = Connection::open(addr).await?;
        let headers: Vec<_> = [KEY].into_iter().chain(deadline.map(|d| ("grpc-timeout", d))).collect();
        let (response, mut stream) =
            connection.begin(path, &headers, false).await.map_err(|e| e.to_string())?;
        stream.send_data(Bytes::from_static(&[0, 0, 0, 1, 0]), false).map_err(|e| e.to_string())?;
        let trickling = async {
            while stream.send_data(Bytes::from_static(&[0x0a]), false).is_ok() {
                // tidy: sleep: a byte a second is the attack
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            std::future::pending::<()>().await;
        };
        let answer = tokio::select! {
            answer = tokio::time::timeout(within, read(response)) => answer,
            () = trickling => return Err("unreachable".into()),
        };
        let answer = answer.map_err(|_| format!("{port}: no answer within {within:?}"))?;
        answered(&connection, port, answer.map_err(|e| e.to_string())?, &[DeadlineExceeded], "").await
    });
    let seen = futures::future::try_join_all(runs).await?;
    Ok(seen.join(" | "))
}

async fn slow_body(target: &Target) -> Result<String, String> {
    before(DEFAULT_DEADLINE, || trickle(target, Some("2S"), LIMIT)).await
}

async fn slow_body_default(target: &Target) -> Result<String, String> {
    trickle(target, None, DEFAULT_DEADLINE * SLOWDOWN).await
}
