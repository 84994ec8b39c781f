//! Tests as a user writes them, and the calls from outside.

#[path = "manual/news.rs"]
mod news;
#[path = "manual/orders.rs"]
mod orders;
#[path = "manual/process.rs"]
mod process;
#[path = "manual/race.rs"]
mod race;
#[path = "manual/repair.rs"]
mod repair;
#[path = "manual/web.rs"]
mod web;

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use millet::{
    all::*,
    client::Client,
    config::Config,
    testing::{Cluster, eventually, pass},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use guide::{
    account::{Account, account},
    auction::Auction,
    board::Board,
    cart::{Cart, Outcome},
    exchange::{Exchange, PriceFeed},
    guild::{Guild, ItemId},
    inn::Inn,
    places::{self, Banner, Region, region},
};

#[tokio::test(start_paused = true)]
async fn an_order_is_paid_once() {
    let cluster = Cluster::start(1, |node| node.grain::<Account>().grain::<Cart>().grain::<Board>());
    let cluster = cluster.await.unwrap();
    let (account, cart) = (cluster.get::<Account>(7), cluster.get::<Cart>(7));

    assert_eq!(account.deposit(10).await, Ok(10));
    assert_eq!(cart.buy(1, 25).await, Ok(Outcome::Missing(15)));
    assert_eq!(cart.buy(2, 4).await, Ok(Outcome::Paid));
    assert_eq!(cart.buy(2, 4).await, Ok(Outcome::Paid));
    assert_eq!(account.balance().await, Ok(6));

    // The cart tells the board, and nobody answers a tell.
    let board = cluster.get::<Board>(0);
    eventually(async || board.record().await.ok().filter(|coins| *coins == 4)).await;
}

#[tokio::test(start_paused = true)]
async fn the_exchange_asks_its_feed_every_five_seconds() {
    let cluster = Cluster::start(1, |node| {
        let asked = AtomicU64::new(0);
        let feed = PriceFeed(Box::new(move || asked.fetch_add(1, Ordering::Relaxed)));
        node.resource(feed).grain::<Exchange>()
    });
    let cluster = cluster.await.unwrap();
    let exchange = cluster.get::<Exchange>("gold");
    assert_eq!(eventually(async || exchange.price().await.unwrap()).await, 0);

    pass(Duration::from_secs(62)).await;
    assert_eq!(exchange.price().await, Ok(Some(12)));
}

#[tokio::test(start_paused = true)]
async fn coins_outlive_their_node() {
    let mut cluster = Cluster::start(3, |node| node.grain::<Account>()).await.unwrap();

    // The grain is activated on the node that calls it first.
    assert_eq!(cluster.node(0).get::<Account>(7).deposit(10).await, Ok(10));
    assert_eq!(cluster.node(1).get::<Account>(7).deposit(5).await, Ok(15));
    assert_eq!(cluster.node(1).stats().now().activations, 0);

    cluster.crash(0);
    let account = cluster.node(1).get::<Account>(7);
    assert_eq!(eventually(async || account.balance().await.ok()).await, 15);

    // After a leave nobody waits for a session to expire.
    assert!(cluster.leave(1).await.closed);
    let newcomer = cluster.add().await.unwrap();
    assert_eq!(cluster.node(newcomer).get::<Account>(7).balance().await, Ok(15));
}

#[tokio::test(start_paused = true)]
async fn a_crashed_node_runs_nothing_for_who_still_holds_its_parts() {
    let mut cluster = Cluster::start(2, |node| node.grain::<Account>()).await.unwrap();
    let (account, _stats) = (cluster.node(0).get::<Account>(7), cluster.node(0).stats());
    assert_eq!(account.deposit(5).await, Ok(5));
    cluster.crash(0);
    assert!(account.deposit(5).await.is_err());
    assert_eq!(eventually(async || cluster.get::<Account>(7).balance().await.ok()).await, 5);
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

#[tokio::test(start_paused = true)]
async fn the_inn_charges_without_a_caller_and_knocks_five_times() {
    let cluster = Cluster::start(1, |node| node.reminders().grain::<Inn>()).await.unwrap();
    let inn = cluster.get::<Inn>(7);
    inn.check_in(3).await.unwrap();
    inn.knock().await.unwrap();
    pass(Duration::from_secs(10)).await;

    // On weekdays at half past seven in Berlin it knocks five times more.
    let (names, coins, knocks) = inn.check_out().await.unwrap();
    assert_eq!((names, coins), (vec!["rent".into(), "wake up".into()], 3));
    assert!((5..=10).contains(&knocks));
    assert_eq!(inn.check_out().await.unwrap().0, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn regions_run_in_their_zone_and_chat_nodes_hear_an_announcement() {
    let mut cluster = Cluster::start(0, places::describe).await.unwrap();
    for labels in [["zone=eu", "role=map"], ["zone=us", "role=chat"], ["rack=7", "role=chat"]] {
        let mut config = Config::default();
        config.node.labels = labels.map(String::from).into();
        cluster.add_with(|node| node.config(config)).await.unwrap();
    }
    let node = cluster.node(2);
    let visit = node.route::<region::Visit>(region::VisitArgs { spot: "us/harbour/pier".into() }).await;
    assert_eq!(visit.unwrap().1, cluster.node(1).id());
    assert_eq!(cluster.get::<Region>("us/harbour").visitors().await, Ok(1));

    assert_eq!(places::announce(cluster.node(0), "darn good prices").await, Ok(2));
    let banner = node.get::<Banner>(node.id().0);
    assert_eq!(banner.show(String::new()).await.unwrap(), "**** good prices");
}

#[tokio::test(start_paused = true)]
async fn an_auction_goes_on_through_a_deploy() {
    let mut cluster = Cluster::start(1, |node| node.grain::<Auction>()).await.unwrap();
    cluster.get::<Auction>(1).bid(30).await.unwrap();
    pass(Duration::from_secs(40)).await;

    cluster.add().await.unwrap();
    cluster.leave(0).await;
    pass(Duration::from_secs(25)).await;
    assert_eq!(cluster.get::<Auction>(1).price().await, Ok(Some(30)));
}

#[tokio::test]
async fn an_outside_caller_leaves_the_key_of_a_routed_method_out() {
    let folder = tempfile::tempdir().unwrap();
    let mut config = Config::default();
    (config.node.data_dir, config.node.labels) =
        (folder.path().display().to_string(), vec!["zone=eu".into()]);
    for listen in [&mut config.node.peer_listen, &mut config.node.api_listen, &mut config.node.admin_listen] {
        *listen = "127.0.0.1:0".into();
    }
    let node = places::describe(Node::builder().config(config)).start().await.unwrap();
    for (spot, status) in [("eu/harbour/pier", "200"), ("nowhere", "400")] {
        let (body, mut answer) = (format!(r#"{{"spot": "{spot}"}}"#), String::new());
        let head = "POST /guide.Region/visit HTTP/1.1\r\nhost: a\r\nconnection: close\r\ncontent-type: application/json";
        let mut api = TcpStream::connect(node.addresses().api.unwrap()).await.unwrap();
        api.write_all(format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes())
            .await
            .unwrap();
        api.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{answer}");
    }
    assert_eq!(node.get::<Region>("eu/harbour").visitors().await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_guild_sells_an_item_once_and_ranks_each_member_once() {
    let cluster = Cluster::start(1, |node| node.grain::<Guild>().counters()).await.unwrap();
    let guild = cluster.get::<Guild>(1);
    assert_eq!(guild.forge("axe".into(), 30).await, Ok(ItemId(1)));
    assert_eq!([guild.sell(ItemId(1)).await, guild.sell(ItemId(1)).await], [Ok(Some(30)), Ok(None)]);

    for (member, score) in [("ada", 5), ("bo", 7), ("ada", 9)] {
        guild.report(member.into(), score).await.unwrap();
    }
    assert_eq!(guild.best().await, Ok(vec![(9, "ada".into()), (7, "bo".into())]));
}

#[tokio::test(start_paused = true)]
async fn an_oracle_is_cancelled_while_it_thinks_and_keeps_only_its_answers() {
    use guide::oracle::{Oracle, OracleRef};
    let cluster = Cluster::start(1, |node| node.grain::<Oracle>()).await.unwrap();
    let oracle =
        OracleRef::from((*cluster.get::<Oracle>("delphi")).clone().with_deadline(Duration::from_secs(60)));
    let cancel = async {
        pass(Duration::from_secs(1)).await;
        oracle.cancel().await
    };
    assert_eq!(tokio::join!(oracle.ask("War?".into()), cancel), (Ok(None), Ok(())));
    let answer = oracle.ask("Peace?".into()).await.unwrap();
    assert_eq!(oracle.answers().await, Ok(vec![answer.expect("not cancelled")]));
}
