//! The workload's grains. Each answers with its token and its life beside what was asked, so that the
//! oracle can tell activations apart. `chest`, `lobby` and `player` do not; they are for [`Players`](crate::Players).

pub mod account;
pub mod alarm;
pub mod chest;
pub mod counter;
pub mod diary;
pub mod issuer;
mod ledger;
pub mod lobby;
pub mod nomad;
pub mod player;
pub mod register;
pub mod singleton;
pub mod sleeper;

use millet::NodeBuilder;

pub use ledger::{Appended, Pages};

use crate::host::Host;

/// Gives a node all grains of the workload but the players'. [`alarm`] also needs a node that keeps reminders.
#[must_use]
pub fn install(node: NodeBuilder, host: &Host) -> NodeBuilder {
    node.resource(host.clone())
        .grain::<counter::Counter>()
        .grain::<account::Account>()
        .grain::<register::Register>()
        .grain::<singleton::Singleton>()
        .grain::<sleeper::Sleeper>()
        .grain::<diary::Diary>()
        .grain::<issuer::Issuer>()
        .grain::<nomad::Nomad>()
        .grain::<alarm::Alarm>()
}
