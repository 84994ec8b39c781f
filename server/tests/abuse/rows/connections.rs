//! Connections that say nothing, something else, or stop in the middle.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use futures::future::{join_all, try_join_all};
use millet_testkit::SLOWDOWN;

use super::{Row, row};
use crate::abuse::{
    call::{Connection, KEY, STRIKE, good},
    child::Target,
    raw::{HEADERS, PREFACE, Raw, frame, request},
    timing::{KEEPALIVE, LIMIT, SILENCE, before},
};

pub fn rows() -> Vec<Row> {
    vec![
        row!("garbage", "closed at once", garbage),
        row!("http1", "closed at once", http1),
        row!("slow-get", "closed for silence", patient slow_get),
        row!("tls", "closed at once", tls),
        // Not with the patient ones: while it lasts, the admin port has no room for them.
        row!("silent", "2,000 closed for silence", silent),
        row!("seats", "500 answer pings, newcomers served", seats),
        row!("slow-preface", "closed for silence", patient slow_preface),
        row!("preface-only", "closed by the keepalive", patient preface_only),
        row!("half-open-peer", "closed by the keepalive", patient half_open),
        row!("slow-headers", "closed by the keepalive", patient slow_headers),
    ]
}

/// Says this on each port; each must close.
async fn say(target: &Target, bytes: &[u8], within: Duration) -> Result<String, String> {
    let runs = target.ports().map(|(port, addr)| async move {
        let start = Instant::now();
        let mut raw = Raw::bare(addr).await?;
        raw.send(bytes).await?;
        let heard = raw.closed(within).await;
        match heard.closed {
            Some(_) => Ok(format!("{port} {} in {:.1} s", heard.short(), start.elapsed().as_secs_f64())),
            None => Err(format!("{port} open after {within:?}")),
        }
    });
    Ok(try_join_all(runs).await?.join(" | "))
}

/// Each port must close for what was said, not for the silence after it.
async fn refused(target: &Target, bytes: &[u8]) -> Result<String, String> {
    before(SILENCE, || say(target, bytes, LIMIT)).await
}

async fn garbage(target: &Target) -> Result<String, String> {
    refused(target, &[0, 255, 1, 254].repeat(64)).await
}

async fn http1(target: &Target) -> Result<String, String> {
    refused(target, b"GET / HTTP/1.1\r\nhost: abuse\r\n\r\n").await
}

/// The admin port takes a GET; not one whose head never ends.
async fn slow_get(target: &Target) -> Result<String, String> {
    say(target, b"GET /metrics HTTP/1.1\r\nhost: ab", SILENCE * SLOWDOWN).await
}

async fn tls(target: &Target) -> Result<String, String> {
    // A record of a handshake, version 3.1, 512 bytes: a client hello.
    refused(target, &[&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3][..], &[7; 506]].concat()).await
}

pub async fn all_closed(sockets: Vec<Raw>, within: Duration) -> Result<String, String> {
    let (start, count) = (Instant::now(), sockets.len());
    let heard = join_all(sockets.iter().map(|raw| raw.closed(within))).await;
    let open = heard.iter().filter(|h| h.closed.is_none()).count();
    if open > 0 {
        return Err(format!("{open} of {count} are open after {within:?}"));
    }
    Ok(format!("{count} closed in {:.1} s", start.elapsed().as_secs_f64()))
}

async fn silent(target: &Target) -> Result<String, String> {
    let addrs: Vec<SocketAddr> =
        target.ports().map(|(_, addr)| addr).into_iter().cycle().take(2_000).collect();
    let mut sockets = Vec::new();
    for some in addrs.chunks(100) {
        sockets.extend(try_join_all(some.iter().map(|addr| Raw::bare(*addr))).await?);
    }
    all_closed(sockets, SILENCE * SLOWDOWN).await
}

/// More connections than the admin port takes: quiet, and well behaved otherwise. Whoever comes then is a probe.
async fn seats(target: &Target) -> Result<String, String> {
    let mut held = Vec::new();
    // Few at once: a TLS handshake has a time limit, and waits for the others.
    for _ in 0..50 {
        held.extend(try_join_all((0..10).map(|_| Connection::open(target.admin))).await?);
    }
    let (path, headers, message) = good("admin");
    for n in 0..20 {
        let answer = Connection::open(target.admin).await?.call(path, headers, message.clone()).await;
        if !answer.is_ok() {
            return Err(format!("newcomer {n} beside {} others: {}", held.len(), answer.short()));
        }
    }
    Ok(format!("20 newcomers served beside {}", held.len()))
}

async fn slow_preface(target: &Target) -> Result<String, String> {
    let runs = target.ports().map(|(port, addr)| async move {
        let mut raw = Raw::bare(addr).await?;
        // No pause is long enough for the timer, so it must count from the connection's start.
        for byte in &PREFACE[..PREFACE.len() - 1] {
            drop(raw.send(&[*byte]).await);
            if raw.closed(SILENCE / 3).await.closed.is_some() {
                return Ok(format!("{port} closed"));
            }
        }
        Err(format!("{port} is open"))
    });
    Ok(try_join_all(runs).await?.join(" | "))
}

async fn preface_only(target: &Target) -> Result<String, String> {
    say(target, PREFACE, KEEPALIVE * SLOWDOWN).await
}

/// Shakes hands, then answers no ping.
async fn half_open(target: &Target) -> Result<String, String> {
    let mut sockets = Vec::new();
    for (_, addr) in target.ports() {
        sockets.push(Raw::open(addr).await?);
    }
    all_closed(sockets, KEEPALIVE * SLOWDOWN).await
}

/// A header block that never ends: no other frame may come between.
async fn slow_headers(target: &Target) -> Result<String, String> {
    let mut sockets = Vec::new();
    for (_, addr) in target.ports() {
        let mut raw = Raw::open(addr).await?;
        raw.send(&frame(HEADERS, 0, 1, &request(STRIKE, &[KEY]))).await?;
        sockets.push(raw);
    }
    all_closed(sockets, KEEPALIVE * SLOWDOWN).await
}
