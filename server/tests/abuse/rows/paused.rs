//! A node that stands still for a moment, as under a processor quota or in a paused machine: whoever gives up meanwhile
//! costs nobody else a call, and next to nothing runs that nobody waits for.

use super::{Row, row};
use crate::abuse::{
    call::{STRIKE, framed},
    child::Target,
    gate::{Gate, KEEPER, WHOLE_TURN, total},
    raw::{DATA, END_HEADERS, END_STREAM, HEADERS, Heard, RST, Raw, frame, request},
    timing::{KEEPALIVE, LONG_DEADLINE, despite},
};

pub fn rows() -> Vec<Row> {
    vec![
        row!("paused-21-give-up", "another call answered", few),
        row!("paused-200-give-up", "another call answered", some),
        row!("paused-8000-give-up", "another call answered", many),
    ]
}

async fn few(target: &Target) -> Result<String, String> {
    despite(KEEPALIVE, || paused(target, 21)).await
}

async fn some(target: &Target) -> Result<String, String> {
    despite(KEEPALIVE, || paused(target, 200)).await
}

async fn many(target: &Target) -> Result<String, String> {
    despite(KEEPALIVE, || paused(target, 8_000)).await
}

/// A call of a message to this grain.
fn call(stream: u32, key: &str, message: &[u8]) -> Vec<u8> {
    let head = frame(HEADERS, END_HEADERS, stream, &request(STRIKE, &[("millet-key", key), LONG_DEADLINE]));
    [head, frame(DATA, END_STREAM, stream, &framed(message))].concat()
}

async fn paused(target: &Target, count: u32) -> Result<String, String> {
    let gate = Gate::unused();
    let [long, given_up] = [0, 1].map(|n| gate.key(n).to_string());
    let (mut flood, last) = (Vec::new(), 2 * count + 3);
    for stream in (3..last).step_by(2) {
        // Force 3, and no gate.
        flood.extend(call(stream, &given_up, &[0x08, 3]));
        flood.extend(frame(RST, 0, stream, &8u32.to_be_bytes()));
    }
    flood.extend(call(last, KEEPER, &gate.opening()));
    let mut raw = Raw::open(target.api).await?;
    raw.send(&call(1, &long, &gate.waiting())).await?;
    gate.reached(target).await?;
    {
        let _still = target.stands_still();
        raw.send(&flood).await?;
    }
    let answered = |heard: &Heard| heard.answered.contains(&1);
    if !answered(&raw.until(answered).await) {
        return Err(format!("the call under way got no answer: {}", raw.heard().short()));
    }
    // Between two reads one may be seen without its end.
    match total(target, &given_up).await? / WHOLE_TURN {
        ran if ran <= 1 + u64::from(count) / 100 => {
            Ok(format!("answered beside {count}, {ran} of which ran"))
        }
        ran => Err(format!("{ran} calls ran that were given up before they were read")),
    }
}
