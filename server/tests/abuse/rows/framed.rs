//! Lanes on connections of their own, forged: whoever reaches the peer port can begin one.

use std::time::Duration;

use futures::future::try_join_all;
use millet_testkit::SLOWDOWN;

use super::{Row, connections::all_closed, row};
use crate::abuse::{
    child::Target,
    raw::Raw,
    timing::{LIMIT, SILENCE, before},
};

pub fn rows() -> Vec<Row> {
    vec![
        row!("framed-huge-length", "closed at once", huge_length),
        row!("framed-garbage", "closed at once", garbage),
        row!("framed-silent", "500 closed for silence", patient silent),
        row!("framed-half", "100 closed, memory flat", patient half),
    ]
}

const PREFACE: &[u8] = b"MILLET LANE\r\n\r\n";

/// So many connections that say this, each; all must close.
async fn say(target: &Target, count: usize, frames: &[u8], within: Duration) -> Result<String, String> {
    let said = [PREFACE, frames].concat();
    let lanes = (0..count).map(|_| async {
        let mut raw = Raw::bare(target.peer).await?;
        // It fails if the node has closed already.
        drop(raw.send(&said).await);
        Ok::<_, String>(raw)
    });
    all_closed(try_join_all(lanes).await?, within).await
}

async fn huge_length(target: &Target) -> Result<String, String> {
    before(SILENCE, || say(target, 3, &[255; 64], LIMIT)).await
}

async fn garbage(target: &Target) -> Result<String, String> {
    let frame = [&[0, 0, 0, 60][..], &[7; 60]].concat();
    before(SILENCE, || say(target, 3, &frame, LIMIT)).await
}

async fn silent(target: &Target) -> Result<String, String> {
    say(target, 500, &[], SILENCE * SLOWDOWN).await
}

/// Eight million bytes are announced, and a thousand come.
async fn half(target: &Target) -> Result<String, String> {
    let announced = 8_000_000_u32.to_be_bytes();
    say(target, 100, &[&announced[..], &[7; 1000]].concat(), SILENCE * SLOWDOWN).await
}
