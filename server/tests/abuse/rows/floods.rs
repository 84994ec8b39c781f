//! Floods of frames over one connection.

use std::net::SocketAddr;

use super::{Row, row};
use crate::abuse::{
    call::{CHECK, KEY, STATUS, STRIKE, good},
    child::Target,
    raw::{
        CONTINUATION, DATA, END_HEADERS, END_STREAM, HEADERS, Heard, PING, PRIORITY, RST, Raw, SETTINGS,
        WINDOW, frame, request,
    },
    timing::{KEEPALIVE, LONG_DEADLINE, despite},
};

/// The pieces of a flood: twenty times the control frames that a connection may send at once.
const PIECES: usize = 200_000;

pub fn rows() -> Vec<Row> {
    vec![
        row!("ping-flood", "closed", pings),
        row!("settings-flood", "closed", settings),
        row!("window-flood", "closed", windows),
        row!("priority-flood", "closed", priorities),
        row!("unknown-frame-flood", "closed", unknown),
        // A row for each port: a slow node holds all streams of a connection at once, and the ports would add up.
        row!("rapid-reset-api", "closed", api_resets),
        row!("rapid-reset-peer", "closed", peer_resets),
        row!("rapid-reset-admin", "closed", admin_resets),
        row!("continuation-flood", "closed", continuations),
        row!("empty-data-flood", "closed", empty_data),
        row!("malformed-streams", "closed above 10,000", malformed),
        row!("open-streams", "REFUSED_STREAM above 1024", streams),
    ]
}

/// Floods each port; all must close.
async fn flood(
    ports: &[(&str, SocketAddr)],
    first: impl Fn(&str) -> Vec<u8>,
    piece: impl Fn(&str, usize) -> Vec<u8>,
) -> Result<String, String> {
    let mut seen = Vec::new();
    for &(port, addr) in ports {
        let mut raw = Raw::open(addr).await?;
        raw.send(&first(port)).await?;
        let sent = raw.flood(PIECES, |n| piece(port, n)).await;
        let (is_kept, heard) = (raw.is_kept().await, raw.heard());
        if is_kept {
            return Err(format!("{port} stays open after {sent} frames: {:?}", heard.frames));
        }
        seen.push(format!("{port} {} <= {sent}", heard.short()));
    }
    Ok(seen.join(" | "))
}

fn path(port: &str) -> &'static str {
    match port {
        "api" => STRIKE,
        "peer" => STATUS,
        _ => CHECK,
    }
}

/// HEADERS that open a stream for a message.
fn open(port: &str, stream: u32) -> Vec<u8> {
    frame(HEADERS, END_HEADERS, stream, &request(path(port), &[KEY, LONG_DEADLINE]))
}

fn number(n: usize) -> u32 {
    u32::try_from(n).expect("small")
}

async fn pings(target: &Target) -> Result<String, String> {
    let ping = |_: &str, n: usize| frame(PING, 0, 0, &(n as u64).to_be_bytes());
    flood(&target.ports(), |_| Vec::new(), ping).await
}

async fn settings(target: &Target) -> Result<String, String> {
    // Initial window size, another one each time.
    let setting = |_: &str, n: usize| {
        frame(SETTINGS, 0, 0, &[[0, 4].as_slice(), &(number(n) + 1).to_be_bytes()].concat())
    };
    flood(&target.ports(), |_| Vec::new(), setting).await
}

async fn windows(target: &Target) -> Result<String, String> {
    flood(&target.ports(), |_| Vec::new(), |_, _| frame(WINDOW, 0, 0, &1u32.to_be_bytes())).await
}

async fn priorities(target: &Target) -> Result<String, String> {
    let priority = |_: &str, n: usize| frame(PRIORITY, 0, 2 * number(n) + 1, &[0, 0, 0, 0, 9]);
    flood(&target.ports(), |_| Vec::new(), priority).await
}

async fn unknown(target: &Target) -> Result<String, String> {
    flood(&target.ports(), |_| Vec::new(), |_, _| frame(0x77, 0, 0, b"nothing")).await
}

async fn api_resets(target: &Target) -> Result<String, String> {
    resets("api", target.api).await
}

async fn peer_resets(target: &Target) -> Result<String, String> {
    resets("peer", target.peer).await
}

async fn admin_resets(target: &Target) -> Result<String, String> {
    resets("admin", target.admin).await
}

/// Rapid reset (CVE-2023-44487).
async fn resets(port: &str, addr: SocketAddr) -> Result<String, String> {
    let both = |port: &str, n: usize| {
        let stream = 2 * number(n) + 1;
        let (path, headers, _) = good(port);
        let open = frame(HEADERS, END_HEADERS | END_STREAM, stream, &request(path, headers));
        [open, frame(RST, 0, stream, &8u32.to_be_bytes())].concat()
    };
    flood(&[(port, addr)], |_| Vec::new(), both).await
}

/// CONTINUATION without end (VU#421644).
async fn continuations(target: &Target) -> Result<String, String> {
    let start = |port: &str| frame(HEADERS, 0, 1, &request(path(port), &[]));
    let more = |_: &str, n: usize| {
        let name = format!("x-{n}");
        let block = [&[0, name.len() as u8], name.as_bytes(), &[1, b'v']].concat();
        // Else the ping behind the flood would be an error that closes the connection.
        frame(CONTINUATION, if n + 1 == PIECES { END_HEADERS } else { 0 }, 1, &block)
    };
    flood(&target.ports(), start, more).await
}

async fn empty_data(target: &Target) -> Result<String, String> {
    flood(&target.ports(), |port| open(port, 1), |_, _| frame(DATA, 0, 1, &[])).await
}

async fn malformed(target: &Target) -> Result<String, String> {
    despite(KEEPALIVE, || forbidden_headers(target)).await
}

/// Requests with a header that HTTP/2 forbids: each costs its stream, and too many the connection.
async fn forbidden_headers(target: &Target) -> Result<String, String> {
    const AT_ONCE: usize = 500;
    let wrong = request(STRIKE, &[("connection", "close")]);
    let mut raw = Raw::open(target.api).await?;
    for sent in (0..=10_000).step_by(AT_ONCE) {
        if raw.heard().closed.is_some() {
            return Err(format!("{} after {sent} streams", raw.heard().short()));
        }
        raw.flood(AT_ONCE, |n| frame(HEADERS, END_HEADERS | END_STREAM, 2 * number(sent + n) + 1, &wrong))
            .await;
        let is_answered = |heard: &Heard| heard.resets.values().sum::<u64>() >= (sent + AT_ONCE) as u64;
        raw.until(is_answered).await;
    }
    if raw.is_kept().await { Err("open after 10,500 streams".into()) } else { Ok(raw.heard().short()) }
}

/// 10,000 streams on each port of which none is ever ended.
async fn streams(target: &Target) -> Result<String, String> {
    const REFUSED: u32 = 7;
    let mut seen = Vec::new();
    for (port, addr) in target.ports() {
        let mut raw = Raw::open(addr).await?;
        raw.flood(10_000, |n| open(port, 2 * number(n) + 1)).await;
        let refused = |heard: &Heard| heard.resets.get(&REFUSED).copied().unwrap_or(0);
        let heard = raw.until(|heard| refused(heard) >= 8_976).await;
        // Closing is as good: what must not be is that all of them are kept.
        if heard.closed.is_none() && refused(&heard) < 8_976 {
            return Err(format!("{port}: {} refused, {}", refused(&heard), heard.short()));
        }
        seen.push(format!("{port} {} refused, {}", refused(&heard), heard.short()));
    }
    Ok(seen.join(" | "))
}
