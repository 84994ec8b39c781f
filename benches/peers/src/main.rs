//! Other actor libraries, doing the work of the rows in `benches/src/rows`. `cargo xtask bench` builds this
//! program and runs one peer of one row in each process. It prints the figures as a JSON object.
//!
//! Each peer has a file with its counter. `row` has the work; `drive` and `memory` are the files that measure Millet.

#[cfg(feature = "mimalloc")]
#[path = "../../../server/allocator/src/lib.rs"]
mod allocator;
#[expect(dead_code, reason = "the peers do not run every row")]
#[path = "../../src/drive.rs"]
mod drive;
#[expect(dead_code, reason = "the peers run no sweep")]
#[path = "../../src/memory.rs"]
mod memory;
mod rio;
mod row;
mod xtra;

use std::collections::BTreeMap;

use anyhow::{Result, bail};

use drive::in_pool;
use row::Figures;

fn main() -> Result<()> {
    #[cfg(feature = "mimalloc")]
    allocator::start()?;
    let words: Vec<String> = std::env::args().skip(1).collect();
    match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["run", row, peer] => println!("{}", serde_json::to_string(&BTreeMap::from_iter(run(row, peer)?))?),
        [rio::SERVE] => rio::serve()?,
        _ => bail!("usage: millet-peers run ROW PEER"),
    }
    Ok(())
}

fn run(row: &str, peer: &str) -> Result<Figures> {
    match (row, peer) {
        ("ask-key", "xtra") => in_pool(async { row::ask_key(xtra::Counters::start()).await }),
        ("ask-one", "xtra") => in_pool(async { row::ask_one(xtra::Counters::start()).await }),
        ("idle-bytes", "rio-rs") => rio::idle_bytes(),
        ("remote-64", "rio-rs") => rio::with_server(|counters, pid| row::remote(counters, 64, pid)),
        ("remote-256", "rio-rs") => rio::with_server(|counters, pid| row::remote(counters, 256, pid)),
        ("remote-one", "rio-rs") => rio::with_server(row::remote_one),
        _ => bail!("the row {row:?} has no peer {peer:?}"),
    }
}
