//! Requests that name what is not there, or break off.

use std::time::Duration;

use bytes::Bytes;
use tonic::Code::{
    DeadlineExceeded, FailedPrecondition, InvalidArgument, NotFound, Ok as Fine, Unimplemented,
};

use super::{Row, answered, row};
use crate::abuse::{
    call::{CHECK, Connection, KEY, LIMIT, STATUS, STRIKE, WATCH, framed, good, read},
    child::Target,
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
    message.extend([b'c'].repeat(1024 * 1024));
    let answer = connection.call(STATUS, &[], framed(&message)).await;
    answered(&connection, "peer", answer, &[FailedPrecondition], "check the address").await
}

/// What the turns of a grain have added up, once those before have ended.
pub async fn total(target: &Target, key: &str) -> Result<u64, String> {
    let connection = Connection::open(target.api).await?;
    let answer = connection.call(WATCH, &[("millet-key", key)], framed(&[])).await;
    if !answer.is_ok() {
        return Err(answer.short());
    }
    // Report: text (1), total (2).
    let number = answer.message.iter().skip_while(|b| **b != 0x10).skip(1);
    Ok(number.take(9).enumerate().fold(0, |sum, (n, byte)| sum | (u64::from(byte & 0x7f) << (7 * n))))
}

/// The total of a grain whose caller went away: whole turns add twice, torn ones once. `None` if no turn had started, as
/// where the disk is slow and the grain was not active yet.
async fn whole(target: &Target, key: &str) -> Result<Option<String>, String> {
    match total(target, key).await? {
        0 => Ok(None),
        total if total % 6 == 0 => Ok(Some(format!("total {total}"))),
        total => Err(format!("total {total}: a torn turn")),
    }
}

/// `force` 3, `seal` 70: a turn of 700 ms.
pub const SLOW: &[u8] = &[0x08, 3, 0x12, 1, 70];
/// So often a call is made whose turn must have started when it ends.
const ATTEMPTS: usize = 10;

async fn deadline(target: &Target) -> Result<String, String> {
    let connection = Connection::open(target.api).await?;
    let headers = [("millet-key", "16"), ("grpc-timeout", "100m")];
    for _ in 0..ATTEMPTS {
        let answer = connection.call(STRIKE, &headers, framed(SLOW)).await;
        let seen = answered(&connection, "api", answer, &[DeadlineExceeded], "").await?;
        if let Some(total) = whole(target, "16").await? {
            return Ok(format!("{seen}, {total}"));
        }
    }
    Err("no turn started before its deadline".into())
}

async fn reset(target: &Target) -> Result<String, String> {
    let connection = Connection::open(target.api).await?;
    for _ in 0..ATTEMPTS {
        let (response, mut stream) =
            connection.begin(STRIKE, &[("millet-key", "17")], false).await.map_err(|e| e.to_string())?;
        stream.send_data(framed(SLOW), true).map_err(|e| e.to_string())?;
        busy(target, "17").await?;
        stream.send_reset(h2::Reason::CANCEL);
        drop(response);
        if let Some(total) = whole(target, "17").await? {
            return Ok(total);
        }
    }
    Err("no turn started before the reset".into())
}

/// A call to the same grain waits in its mailbox until the deadline: the turn is running. One that is
/// answered overtook the turn on its own connection, and asks again.
pub async fn busy(target: &Target, key: &str) -> Result<(), String> {
    let connection = Connection::open(target.api).await?;
    let headers = [("millet-key", key), ("grpc-timeout", "200m")];
    let asking = async {
        loop {
            let answer = connection.call(WATCH, &headers, framed(&[])).await;
            match answer.code {
                Some(DeadlineExceeded) => return Ok(()),
                Some(Fine) => tokio::task::yield_now().await,
                _ => return Err(answer.short()),
            }
        }
    };
    tokio::time::timeout(LIMIT, asking).await.map_err(|_| "the grain was never busy".to_owned())?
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
    trickle(target, Some("2S"), Duration::from_secs(4)).await
}

async fn slow_body_default(target: &Target) -> Result<String, String> {
    trickle(target, None, Duration::from_secs(12)).await
}
