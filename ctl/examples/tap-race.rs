//! The server of `milletctl new game`, built with the workspace's dependencies. `tests/clients/check` plays the
//! templates' clients against it, so that the gate compiles no project of its own.

#[path = "../templates/game/src/grains.rs"]
mod grains;

use std::process::ExitCode;

use grains::{Login, Profile, Race};

fn main() -> ExitCode {
    millet::Node::builder().grain::<Login>().grain::<Profile>().grain::<Race>().main()
}
