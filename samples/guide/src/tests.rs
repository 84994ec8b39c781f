//! Tests as a user writes them, and the calls from outside.

use std::time::Duration;

use millet::{Memory, client::Client, config::Config, prelude::*, world::World};

use crate::{
    account::{Account, AccountService, account},
    board::{Board, BoardService},
    cart::{Cart, CartService, Outcome},
    exchange::{Exchange, ExchangeService, PriceFeed},
};

/// Repeats `look` until it finds something, for a minute at most.
async fn eventually<T>(mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let mut ticks = tokio::time::interval(Duration::from_millis(20));
    let search = async {
        loop {
            ticks.tick().await;
            if let Some(found) = look().await {
                return found;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), search).await.expect("found within a minute")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_is_paid_once() {
    let builder = Node::builder().in_memory().grain::<Account>().grain::<Cart>().grain::<Board>();
    let node = builder.start().await.unwrap();
    let (account, cart) = (node.get::<AccountService>(7), node.get::<CartService>(7));

    assert_eq!(account.deposit(10).await, Ok(10));
    assert_eq!(cart.buy(1, 25).await, Ok(Outcome::Missing(15)));
    assert_eq!(cart.buy(2, 4).await, Ok(Outcome::Paid));
    assert_eq!(cart.buy(2, 4).await, Ok(Outcome::Paid));
    assert_eq!(account.balance().await, Ok(6));

    let board = node.get::<BoardService>(0);
    eventually(async || board.record().await.ok().filter(|coins| *coins == 4)).await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_exchange_asks_its_feed() {
    let feed = PriceFeed(Box::new(|| 42));
    let node = Node::builder().in_memory().resource(feed).grain::<Exchange>().start().await.unwrap();
    let exchange = node.get::<ExchangeService>(Key::text("gold").unwrap());
    assert_eq!(eventually(async || exchange.price().await.unwrap()).await, 42);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn coins_outlive_their_node() {
    let memory = Memory::start(&World::here(), &Config::default());
    let start = || Node::builder().sharing(memory.clone()).grain::<Account>().start();
    let (first, second) = (start().await.unwrap(), start().await.unwrap());

    // The grain is activated on the node that calls it first.
    assert_eq!(first.get::<AccountService>(7).deposit(10).await, Ok(10));
    drop(first); // a crash

    let account = second.get::<AccountService>(7);
    assert_eq!(eventually(async || account.balance().await.ok()).await, 10);
    second.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_calls_with_types_and_with_json() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let mut config = Config::default();
    config.node.data_dir = dir.path().display().to_string();
    for port in [&mut config.node.peer_listen, &mut config.node.api_listen, &mut config.node.admin_listen] {
        *port = "127.0.0.1:0".into();
    }
    let node = Node::builder().config(config).grain::<Account>().start().await?;
    let addresses = node.addresses().api.map(|address| address.to_string());

    let client = Client::connect(addresses)?;
    let deadline = Duration::from_secs(30);
    let typed = client.call::<account::Deposit>(7, account::DepositArgs { coins: 10 }, deadline).await;
    assert_eq!(typed, Ok(10));
    let json = client.call_json("guide.Account", "7", "deposit", r#"{"coins": 5}"#, deadline).await;
    assert_eq!(json.as_deref(), Ok("15"));

    node.shutdown().await;
    Ok(())
}
