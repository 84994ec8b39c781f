//! The copy of a game that publishes its changes, by the real `milletctl` on real nodes.

use millet::{
    all::*,
    topics::{Batch, GrainChange, Start, Topic},
};
use millet_testkit::{until_async, until_ok};

use super::{
    commands::{LIMIT, Realm},
    hero::DAY,
};

const CHANGES: Topic<GrainChange> = Topic::new("changes");
/// More than an import writes at a time, so that the first are stored long before the last lines.
const FARMS: u64 = 80;

#[derive(Grain)]
#[grain(options = GrainOptions::default().history(DAY).publishes_changes(&CHANGES))]
pub struct Farm {
    #[state("corn")]
    corn: Persistent<u64>,
}

#[millet::grain(name = "game.Farm", key = int)]
impl Farm {
    async fn reap(&mut self) {
        *self.corn += 1;
    }
}

/// Its lines come after those of the topic.
#[derive(Grain)]
pub struct Clerk {
    #[state("seen")]
    seen: Persistent<Vec<(u64, String)>>,
}

#[millet::grain(name = "office.Clerk", key = int)]
impl Clerk {
    async fn listen(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&CHANGES).subscribe::<clerk::Hear>(Start::First).await
    }

    async fn hear(&mut self, changes: Batch<GrainChange>) {
        let seen = changes.messages.into_iter().map(|it| (it.offset, it.value.causes[0].method.clone()));
        self.seen.extend(seen);
    }

    async fn read(&self) -> Vec<(u64, String)> {
        self.seen.clone()
    }
}

fn game(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Farm>().grain::<Clerk>().topics(&[&CHANGES])
}

async fn start() -> Realm {
    let mut realm = Realm::new();
    realm.add("").await;
    realm.add_with("", game).await;
    let erase = async || realm.nodes[1].stored::<FarmService>().erase(0).await;
    until_ok("the store has tables", erase, LIMIT).await;
    realm
}

async fn seen(realm: &Realm, count: u64) -> Vec<(u64, String)> {
    let read = async || realm.nodes[1].get::<ClerkService>(1).read().await.expect("an answer");
    until_async("the changes arrive", async || read().await.len() as u64 >= count, LIMIT).await;
    read().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_game_that_publishes_its_changes_is_copied_whole() {
    let mut old = start().await;
    old.nodes[1].get::<ClerkService>(1).listen().await.expect("an answer");
    for key in 0..FARMS {
        old.nodes[1].get::<FarmService>(key).reap().await.expect("an answer");
    }
    let mut expected = seen(&old, FARMS).await;
    old.stop(1).await;
    old.run("data export --to all", 0, "").await;
    old.stop(0).await;

    let (mut new, all) = (start().await, old.dir.path().join("all"));
    std::fs::copy(all, new.dir.path().join("all")).expect("a file");
    new.run("data import all", 0, "0 unchanged, 0 kept").await;
    new.nodes[1].get::<FarmService>(1).reap().await.expect("an answer");
    expected.push((FARMS, "reap".into()));
    assert_eq!(seen(&new, FARMS + 1).await, expected);

    // The topic has moved on, so it is kept, and is told of the farm that comes back.
    new.run("data erase game.Farm/2", 0, "").await;
    new.run("data import all game.Farm/2 millet.Topic", 7, "1 grain written, 0 unchanged, 1 kept").await;
    expected.push((FARMS + 1, "(import)".into()));
    assert_eq!(seen(&new, FARMS + 2).await, expected);
    new.stop(0).await;
}
