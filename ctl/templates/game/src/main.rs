//! The game's server. `milletctl dev` runs it; the game itself is in `grains.rs`.

mod grains;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use grains::{Login, Profile, Race};
use millet::all::*;

/// What every node hosts.
fn game(node: NodeBuilder) -> NodeBuilder {
    // A turn that still waits after a minute is stopped, so that its grain serves again.
    let node = node.turn_limit(std::time::Duration::from_secs(60));
    node.build_name(env!("CARGO_PKG_VERSION")).grain::<Login>().grain::<Profile>().grain::<Race>()
}

fn main() -> anyhow::Result<ExitCode> {
    // mimalloc in place of the system's allocator.
    #[cfg(feature = "cluster")]
    millet_allocator::start()?;
    Ok(game(Node::builder()).main())
}
