//! The support desk's grain, and what the role `support` reaches on real ports.
//! sdk/typescript/test/desk.test.js uses the page in a browser.

use std::{net::SocketAddr, time::Duration};

use millet::{ConsolePage, Node, NodeBuilder, StartError, config::Config, testing::*};
use millet_kit::{
    Code, Goods, Kit,
    desk::{DESK, DeskService, Order},
    gm::{Act, GM, GmService},
    purchases::{CASHIER, CashierService, Product, Shop},
    rank::{Board, RankService},
    wallet::WalletService,
};
use millet_testkit::{SLOWDOWN, until_ok, until_some};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::game::{Hero, answered, code, gold, gold_of, hero, key, start};

const LIMIT: Duration = Duration::from_secs(120);
const SCRIPT: &str = "export default () => [];";

fn with_desk(node: NodeBuilder) -> NodeBuilder {
    let shop = Shop::new().product("purse", Product::consumable([("gold", 100)])).own("web");
    let kit = Kit::new().accounts().export_and_delete().board("wins", Board::sum()).orgs(3).shop(shop).desk();
    kit.gm_token("sue").install(node).grain::<Hero>()
}

/// A guest with this display name, and the guest's id.
async fn guest(cluster: &Cluster, name: &str) -> (Player, String) {
    let player = cluster.player(0);
    let user = player.call("kit.Login.device", json!({ "secret": name.repeat(11) })).await.unwrap();
    player.call("kit.Account.rename", json!({ "name": name })).await.unwrap();
    (player, user.as_str().unwrap().to_owned())
}

#[tokio::test(start_paused = true)]
async fn a_player_is_found_by_name_id_and_receipt_and_shown_with_every_service() {
    let cluster = start(with_desk).await;
    let ((player, ada), (_other, bob)) = (guest(&cluster, "Ada").await, guest(&cluster, "Bob").await);
    let (desk, cashier) = (cluster.get::<DeskService>(DESK), cluster.get::<CashierService>(CASHIER));
    answered(async || cashier.credit("web".into(), "order-1".into(), ada.clone(), "purse".into(), 1).await)
        .await
        .unwrap();
    player.call("kit.Member.found", json!({ "name": "Owls" })).await.unwrap();
    cluster.get::<RankService>(key("wins")).submit(ada.clone(), i64::MAX).await.unwrap();

    for (text, by) in [("aD", "name"), (ada.as_str(), "id"), (" order-1 ", "receipt")] {
        let found = eventually(async || desk.search(text.into(), None).await.unwrap().found.pop()).await;
        assert_eq!((&found.user, found.by.as_str()), (&ada, by));
    }
    assert!(desk.search("<b>".repeat(100), None).await.unwrap().found.is_empty());
    let page =
        eventually(async || desk.player(ada.clone()).await.ok().filter(|it| !it.scores.is_empty())).await;
    assert_eq!((page.report.goods, page.scores[0].row.score), (gold(100), i64::MAX));
    assert_eq!((page.org.unwrap().name.as_str(), page.report.status.sessions.len()), ("Owls", 1));

    let refund = || Order::Refund { shop: "web".into(), receipt: "order-1".into() };
    assert_eq!(code(desk.submit("1".into(), bob.clone(), "7".into(), refund()).await), Code::NotFound);
    assert_eq!(gold_of(&cluster, &ada).await, 100);
    desk.submit("2".into(), ada.clone(), "7".into(), refund()).await.unwrap();
    assert_eq!(desk.purchases(ada.clone(), None).await.unwrap()[0].refunded, gold(100));

    desk.submit("3".into(), ada.clone(), "7".into(), Order::Grant(gold(1))).await.unwrap();
    let reused = desk.submit("3".into(), ada.clone(), "7".into(), Order::Grant(gold(2))).await;
    assert_eq!((code(reused), gold_of(&cluster, &ada).await), (Code::Conflict, 1));

    cluster.get::<WalletService>(key(&ada)).trade(bob.clone(), gold(1), Goods::default()).await.unwrap();
    let export = player.call("kit.OwnData/0.export", json!({})).await.unwrap();
    assert_eq!(export["ledger"][0]["memo"]["cause"], "trade");
    assert!(!export.to_string().contains(&bob), "a trade's partner stays private");
    assert_eq!(export["ledger"][1]["memo"], json!({ "cause": "grant" }), "the staff's names stay private");
    assert_eq!([&export["purchases"][0]["receipt"], &export["scores"][0]["board"]], ["order-1", "wins"]);
    assert_eq!(export["truncated"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn each_order_counts_once_across_a_crash() {
    let mut cluster = start(with_desk).await;
    let (ada, bob) = (guest(&cluster, "Ada").await.1, guest(&cluster, "Bob").await.1);
    let (wallet, sword) = (cluster.get::<WalletService>(key(&ada)), || Goods::from([("sword", 1)]));
    wallet.credit(sword()).await.unwrap();
    wallet.trade(bob.clone(), sword(), Goods::default()).await.unwrap();
    let desk = cluster.get::<DeskService>(DESK);
    let ban = Order::Ban { seconds: 3_600, message: "wait".into() };
    let orders = [Order::Reverse(2), Order::Grant(gold(5)), Order::Rename("Eve".into()), ban];
    for is_retry in [false, true] {
        if is_retry {
            cluster.crash(1);
            cluster.add().await.unwrap();
        }
        for (id, order) in (1_u64..).zip(&orders) {
            let submit = async || desk.submit(id.to_string(), ada.clone(), "7".into(), order.clone()).await;
            let record = answered(submit).await.unwrap();
            assert_eq!((record.id, record.is_done), (id, true));
        }
    }
    let report = answered(async || desk.player(ada.clone()).await).await.unwrap().report;
    assert_eq!(report.goods, Goods::from([("gold", 5), ("sword", 1)]));
    assert_eq!(report.profile.unwrap().display_name.unwrap(), "Eve");
    assert_eq!(report.status.ban.unwrap().reason, "wait");
    assert_eq!(desk.history(bob.clone(), None).await.unwrap()[0].act, Act::Reverse { entry: 2 });
    assert!(answered(async || desk.player(bob.clone()).await).await.unwrap().report.goods.is_empty());
    assert_eq!(code(desk.submit("5".into(), bob, "7".into(), Order::Reverse(1)).await), Code::Conflict);
}

#[tokio::test(start_paused = true)]
async fn a_refused_order_has_no_effect_and_no_record() {
    let cluster = start(with_desk).await;
    let (ada, desk) = (guest(&cluster, "Ada").await.1, cluster.get::<DeskService>(DESK));
    for (user, reason, order, wanted) in [
        ("Ada", "7", Order::Grant(gold(1)), Code::NotFound),
        (ada.as_str(), " ", Order::Grant(gold(1)), Code::Invalid),
        (ada.as_str(), "7", Order::Grant(gold(0)), Code::Invalid),
        (ada.as_str(), "7", Order::Grant(gold(1 << 53)), Code::Limit),
        (ada.as_str(), "7", Order::Rename("<b>Ada</b>".into()), Code::Invalid),
        (ada.as_str(), "7", Order::Ban { seconds: 0, message: String::new() }, Code::Invalid),
        (ada.as_str(), "7", Order::Reverse(1), Code::NotFound),
    ] {
        assert_eq!(code(desk.submit("1".into(), user.into(), reason.into(), order).await), wanted);
        assert_eq!(gold_of(&cluster, user).await, 0);
    }
    assert!(cluster.get::<GmService>(GM).audit(None, None).await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_without_its_grain_stops_the_start() {
    let page = ConsolePage::new("matches", "Matches", SCRIPT).method::<hero::Matches>();
    let started = Node::builder().in_memory().console_page(page).start().await;
    assert!(matches!(started, Err(StartError::Check(why)) if why.contains("game.Hero")));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_role_support_reaches_only_the_methods_of_pages() {
    let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::default());
    let callers = [("support", "sue"), ("support", ""), ("operate", "otto"), ("destroy", "ann")];
    let tokens = callers.map(|(role, name)| format!("{role} the-listed-token-of-{name} {name}\n"));
    config.security.tokens_file = dir.path().join("tokens").display().to_string();
    std::fs::write(&config.security.tokens_file, tokens.concat()).unwrap();
    config.cluster.session_ttl_ms *= u64::from(SLOWDOWN);
    let own = &mut config.node;
    own.data_dir = dir.path().join("data").display().to_string();
    for port in [&mut own.peer_listen, &mut own.api_listen, &mut own.admin_listen] {
        *port = "127.0.0.1:0".into();
    }
    let node = with_desk(Node::builder().config(config));
    let page = ConsolePage::new("matches", "Matches", SCRIPT).method::<hero::Matches>();
    let node = node.console_page(page);
    let node = node.start().await.unwrap();
    let (admin, api) = (node.addresses().admin.unwrap(), node.addresses().api.unwrap());

    for (port, name, request, wanted) in [
        (admin, "sue", "POST /console/api/pages/game.Hero/ada/matches", 200),
        (admin, "ann", "POST /console/api/pages/game.Hero/ada/matches", 200),
        (admin, "otto", "POST /console/api/pages/game.Hero/ada/matches", 403),
        (admin, "", "POST /console/api/pages/game.Hero/ada/matches", 403),
        (admin, "nobody", "POST /console/api/pages/game.Hero/ada/matches", 401),
        (admin, "sue", "POST /console/api/pages/game.Hero/ada/matches/roll", 403),
        (admin, "sue", "POST /console/api/pages/game.Hero/ada/caller", 403),
        (admin, "sue", "POST /console/api/pages/kit.Gm/0/audit", 403),
        (admin, "sue", "POST /console/api/GetStatus", 401),
        (admin, "sue", "GET /metrics", 403),
        (api, "ann", "POST /game.Hero/ada/matches", 200),
        (api, "sue", "POST /game.Hero/ada/matches", 403),
        (api, "sue", "POST /game.Hero/ada/caller", 403),
        (api, "sue", "POST /kit.Gm/0/audit", 403),
    ] {
        let body = if request.starts_with("GET") { "" } else { "{}" };
        assert_eq!(status(port, name, request, body).await, wanted, "{name}: {request}");
    }
    assert_eq!(
        status(admin, "sue", "POST /console/api/pages/kit.Desk/0/search", r#"{"text":"a"}"#).await,
        200
    );
    let log = until_ok("the log", async || node.get::<GmService>(GM).audit(None, None).await, LIMIT).await;
    assert_eq!((log[0].by.operator.as_str(), log[0].token.as_deref()), ("sue", Some("sue")));
}

/// Repeats a request with this name's token until its status is below 500.
async fn status(port: SocketAddr, name: &str, request: &str, body: &str) -> u16 {
    let text = format!(
        "{request} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nmillet-console: 1\r\n\
         authorization: Bearer the-listed-token-of-{name}\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    let send = async || {
        let (mut socket, mut answer) = (TcpStream::connect(port).await.ok()?, String::new());
        socket.write_all(text.as_bytes()).await.ok()?;
        socket.read_to_string(&mut answer).await.ok()?;
        answer.split(' ').nth(1)?.parse::<u16>().ok().filter(|status| *status < 500)
    };
    until_some(request, send, LIMIT).await
}
