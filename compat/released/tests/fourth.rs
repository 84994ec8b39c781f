//! The release 4d6e5a10: the data of a live game in every form, and samples in the short form of grains.
//! The samples are those whose API no earlier program uses. The game and the chat bring their own tests.

#[path = "../programs/4d6e5a10/guide/board.rs"]
mod board;
// It names its neighbours by `crate::`, so it calls the account and the board of 6bfb1ff8.
#[path = "../programs/4d6e5a10/guide/cart.rs"]
mod cart;
#[path = "../programs/4d6e5a10/chat/tests/players.rs"]
mod chat;
#[path = "../programs/4d6e5a10/guide/exchange.rs"]
mod exchange;
#[expect(unexpected_cfgs, reason = "a new project has the feature `cluster`")]
#[path = "../programs/4d6e5a10/game/main.rs"]
mod game;

use millet::{
    CallError,
    testing::{Cluster, eventually},
};

use crate::{
    account::{Account, TooPoor},
    opens_whole,
};

fn live_opens_whole(forms: &[&str]) {
    opens_whole("4d6e5a10", "live", env!("CARGO_BIN_EXE_live-4d6e5a10"), forms);
}

#[test]
fn the_manifests_of_the_live_game_give_the_same_findings() {
    live_opens_whole(&["manifest"]);
}

#[test]
fn the_live_game_opens_from_its_data_directories() {
    live_opens_whole(&["redb", "sled"]);
}

#[test]
fn the_live_game_opens_from_its_backup_and_its_export() {
    live_opens_whole(&["backup", "export"]);
}

#[test]
fn the_live_game_opens_from_its_postgres_dump() {
    live_opens_whole(&["postgres"]);
}

#[tokio::test(start_paused = true)]
async fn a_derived_grain_gets_its_resource_and_runs_its_activation() {
    let cluster = Cluster::start(1, |node| {
        node.resource(exchange::PriceFeed(Box::new(|| 42))).grain::<exchange::Exchange>()
    });
    let cluster = cluster.await.expect("starts");
    let gold = cluster.get::<exchange::Exchange>("gold");
    assert_eq!(eventually(async || gold.price().await.expect("an answer")).await, 42);
}

#[tokio::test(start_paused = true)]
async fn a_derived_grain_with_options_keeps_its_state() {
    let cluster = Cluster::start(1, |node| node.grain::<board::Board>()).await.expect("starts");
    let board = cluster.get::<board::Board>(0);
    assert_eq!([board.note(9).await, board.note(4).await], [Ok(()), Ok(())]);
    assert_eq!(board.record().await, Ok(9));
}

#[tokio::test(start_paused = true)]
async fn a_call_result_passes_on_the_error_of_a_grain_in_the_long_form() {
    let cluster = Cluster::start(1, |node| node.grain::<Account>().grain::<cart::Cart>());
    let cluster = cluster.await.expect("starts");
    let cart = cluster.get::<cart::Cart>(7);
    assert_eq!(cluster.get::<Account>(7).deposit(10).await, Ok(10));
    assert_eq!(cart.pay(1, 25).await, Err(CallError::App(TooPoor { missing: 15 })));
    assert_eq!(cart.pay(2, 4).await, Ok(()));
}
