//! The arena's game: two players race for gems, trade them, and climb a board.
//! Accounts, matchmaking, wallets, the board and the support desk come from the kit. `main.rs` runs the nodes.

mod duel;
mod market;
mod rules;

use std::time::Duration;

use millet::{NodeBuilder, prelude::*};
use millet_kit::{Kit, matchmaking::Mode, rank::Board};

const BOARD: &str = "points";
/// A page that was away for less logs in again by itself.
const LOGIN_LIFETIME: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Gives a node the game. Players see `number` when this node runs their match.
pub fn describe(node: NodeBuilder, number: u8) -> NodeBuilder {
    let kit =
        Kit::new().accounts().refresh_tokens(LOGIN_LIFETIME).wallets().board(BOARD, Board::sum()).desk();
    let node = kit.queue("duel", mode(2)).queue("bot", mode(1)).install(node);
    let node = node.turn_limit(std::time::Duration::from_secs(60));
    node.resource(duel::NodeNumber(number)).grain::<duel::Duel>().grain::<market::Market>()
}

fn mode(user_count: usize) -> Mode {
    Mode::teams(user_count, 1).on_match(|ctx, found| {
        ctx.send::<duel::DuelService>(Key::text(&found.id)?).start(found.teams.concat())
    })
}
