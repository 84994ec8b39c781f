//! A node that stands still for a moment, as under a processor quota or in a paused machine: whoever gives up meanwhile
//! costs nobody else a call, and next to nothing runs that nobody waits for.

use super::{
    Row,
    calls::{SLOW, busy, total},
    row,
};
use crate::abuse::{
    call::{LIMIT, STRIKE, framed},
    child::Target,
    raw::{DATA, END_HEADERS, END_STREAM, HEADERS, Heard, RST, Raw, frame, request},
};

pub fn rows() -> Vec<Row> {
    vec![
        row!("paused-21-give-up", "another call answered", few),
        row!("paused-200-give-up", "another call answered", some),
        row!("paused-8000-give-up", "another call answered", many),
    ]
}

async fn few(target: &Target) -> Result<String, String> {
    paused(target, "21", 21).await
}

async fn some(target: &Target) -> Result<String, String> {
    paused(target, "200", 200).await
}

async fn many(target: &Target) -> Result<String, String> {
    paused(target, "8000", 8_000).await
}

/// A call of a message to this grain.
fn call(stream: u32, key: &str, message: &[u8]) -> Vec<u8> {
    let head = frame(HEADERS, END_HEADERS, stream, &request(STRIKE, &[("millet-key", key)]));
    [head, frame(DATA, END_STREAM, stream, &framed(message))].concat()
}

async fn paused(target: &Target, key: &str, count: u32) -> Result<String, String> {
    let (long, given_up) = (format!("{key}1"), format!("{key}2"));
    let mut raw = Raw::open(target.api).await?;
    raw.send(&call(1, &long, SLOW)).await?;
    busy(target, &long).await?;
    {
        let _still = target.stands_still();
        let each = |n: usize| {
            let stream = 2 * u32::try_from(n).expect("small") + 3;
            // Force 3, and at once.
            [call(stream, &given_up, &[0x08, 3]), frame(RST, 0, stream, &8u32.to_be_bytes())].concat()
        };
        raw.flood(count as usize, each).await;
    }
    // An answer has a head and trailers.
    let answered = |heard: &Heard| heard.frames.get(&HEADERS).copied().unwrap_or(0) >= 2;
    if !answered(&raw.until(LIMIT, answered).await) {
        return Err(format!("the call under way got no answer: {}", raw.heard().short()));
    }
    // Each adds 6. Between two reads one may be seen without its end.
    match total_after_flood(target, &given_up).await? / 6 {
        ran if ran <= 1 + u64::from(count) / 100 => {
            Ok(format!("answered beside {count}, {ran} of which ran"))
        }
        ran => Err(format!("{ran} calls ran that were given up before they were read")),
    }
}

/// On a busy machine the flood can outlast a call's deadline.
async fn total_after_flood(target: &Target, key: &str) -> Result<u64, String> {
    for _ in 0..3 {
        match total(target, key).await {
            Err(why) if why.starts_with("DeadlineExceeded") => {}
            read => return read,
        }
    }
    total(target, key).await
}
