//! Reads every byte that a client gets, and the answer to a released gateway, and looks for what is hidden from them.

use std::{sync::Arc, time::Duration};

use millet::{
    Memory, Node,
    config::Config,
    core::MethodId,
    testing::{eventually, grain_id, json},
    world::{World, in_process},
};
use millet_edge::{
    Socket,
    bot::{Bot, Dial, Options},
    protocol::Request as _,
    view::Read,
};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy, duplex, split},
    sync::{Notify, mpsc},
};

use crate::views::{
    hero::{Hero, soon},
    table::{Cards, CardsService, Game},
};

/// Between a client and its gateway.
#[derive(Default)]
struct Tap {
    received: Mutex<Vec<u8>>,
    cut: Notify,
}

impl Tap {
    fn bot(self: &Arc<Self>, world: &World, node: &Node) -> Bot {
        let (tap, net, address) =
            (self.clone(), world.net.clone(), node.client_address().expect("a gateway"));
        let dial: Dial = Box::new(move || {
            let (tap, net) = (tap.clone(), net.clone());
            Box::pin(async move {
                let (near, far) = duplex(4096);
                let gateway = net.connect(&address.to_string()).await?;
                tokio::spawn(tap.carry(Box::new(far), Box::new(gateway)));
                Ok(Box::new(near) as Box<dyn Socket>)
            })
        });
        let (bot, running) =
            Bot::new(Options { dial, token: None, patience: Duration::from_secs(2), seed: 1 }, drop);
        tokio::spawn(running);
        bot
    }

    async fn carry(self: Arc<Self>, client: Box<dyn Socket>, gateway: Box<dyn Socket>) {
        let ((mut from_client, mut to_client), (mut from_gateway, mut to_gateway)) =
            (split(client), split(gateway));
        let down = async {
            let mut buffer = [0_u8; 4096];
            while let Ok(count @ 1..) = from_gateway.read(&mut buffer).await {
                self.received.lock().extend(&buffer[..count]);
                let _closed = to_client.write_all(&buffer[..count]).await;
            }
        };
        tokio::select! {
            () = down => {}
            _ = copy(&mut from_client, &mut to_gateway) => {}
            () = self.cut.notified() => {}
        }
    }
}

/// Each value, or the message of a failure.
async fn watch(bot: &Bot, view: &str) -> mpsc::Receiver<Value> {
    let (show, shown) = mpsc::channel(64);
    let watching =
        bot.watch(view, move |value| _ = show.try_send(value.unwrap_or_else(|why| json!(why.message))));
    watching.await.expect("a view");
    shown
}

/// Shows C7.
#[tokio::test(start_paused = true)]
async fn c7_a_hidden_value_is_in_no_packet() {
    // All tasks must run on the paused runtime. Its time would outrun a session keeper on a thread of its own.
    let ((world, _life), mut config) = (in_process::process(&in_process::shared(None).0), Config::default());
    config.node.roles.push("gateway".into());
    let memory = Memory::start(&world, &config);
    let builder = Node::builder().grain::<Hero>().grain::<Cards>().config(config).sharing(memory);
    let node = builder.launch_in(world.clone()).await.unwrap();
    node.started().await.unwrap();
    let (cards, mut game, mut seats) = (node.get::<CardsService>(7), Game::dealt(0), Vec::new());
    cards.set(game.clone()).await.unwrap();
    for user in [1_u64, 2] {
        let tap = Arc::new(Tap::default());
        let bot = tap.bot(&world, &node);
        eventually(async || bot.call("game.Hero.enter", json!({ "user": user })).await.ok()).await;
        node.room("table:7").join(user).await.unwrap();
        let mut table = watch(&bot, "game.Cards/7.table").await;
        soon(table.recv()).await;
        assert_eq!(bot.call("game.Cards/7.table", json!({})).await, Ok(game.seen_by(user)));
        assert_eq!(soon(watch(&bot, "game.Cards.relayed").await.recv()).await, Some(game.seen_by(user)));
        let wrapped = soon(watch(&bot, "game.Cards/7.wrapped").await.recv()).await.unwrap();
        assert!(wrapped.to_string().contains("return the Parts alone"), "{wrapped}");
        seats.push((user, tap, bot, table));
    }
    // In each round user 2 joins the team of user 1, and leaves it. In rounds 2 and 3 both are offline as he leaves.
    for round in 1..5 {
        game.teams[0].members.insert(2);
        game.teams[1].members.clear();
        assert!(cards.set_and_abort(game.clone()).await.is_err());
        game.teams[0].plan = "common".into();
        game.trump = "joined".into();
        cards.set(game).await.unwrap();
        for (.., table) in &mut seats {
            while soon(table.recv()).await.unwrap()["trump"] != "joined" {}
        }
        if matches!(round, 2 | 3) {
            seats.iter().for_each(|seat| seat.1.cut.notify_one());
        }
        game = Game::dealt(round);
        cards.set(game.clone()).await.unwrap();
        for (.., table) in &mut seats {
            while soon(table.recv()).await.unwrap()["trump"] != game.trump {}
        }
    }
    for (user, tap, ..) in &seats {
        let bytes = String::from_utf8_lossy(&tap.received.lock()).into_owned();
        assert!(!bytes.contains(&format!("-of-{}", 3 - user)), "user {user} got {bytes:?}");
        assert!((0..5).all(|round| bytes.contains(&format!("plan-{round}-of-{user}"))), "{bytes:?}");
        assert_eq!(bytes.matches("HTTP/1.1 101").count(), 3, "it has resumed twice");
    }

    // These are the request and the answer of the released gateways.
    let gateway = node.directory().living_session().unwrap();
    let read = Read { method: MethodId::of("table").0, gateway, has: None, wants_snapshot: true };
    let (method, args) = millet_system_grains::views::call_of(read.encode());
    let to = (grain_id::<CardsService>(7), method);
    let answer =
        node.runtime().detached().call(to, args, Arc::default(), Duration::from_secs(5)).await.unwrap();
    assert!(!String::from_utf8_lossy(&answer).contains("-of-"));
    let failure = Read::reply(Ok(answer)).unwrap().update.unwrap_err();
    assert!(String::from_utf8_lossy(&failure).contains("upgrade the gateway"));
}
