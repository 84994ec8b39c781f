//! Three builds of one game: the first, one with changes that hold, and one with changes that break.

use std::time::Duration;

use millet::{NodeBuilder, Table, prelude::*, reminders::Schedule, topics::Topic};
use serde::{Deserialize, Serialize};

use crate::cluster::{Board, Bumper, Counter};

pub const CHANGES: Topic<(u64, u64)> = Topic::new("changes");

pub mod first {
    use super::*;

    pub fn build() -> NodeBuilder {
        Node::builder()
            .build_name("1")
            .reminders()
            .topics(&[&CHANGES])
            .grain::<Hero>()
            .grain::<Counter>()
            .grain::<Board>()
    }

    #[derive(Default, Serialize, Deserialize)]
    pub enum Class {
        #[default]
        Knight,
        #[serde(other)]
        Other,
    }

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Profile {
        level: u32,
        coins: u64,
        class: Class,
    }

    #[derive(Serialize, Deserialize)]
    pub struct Item {
        name: String,
        wear: u32,
    }

    pub struct Hero {
        profile: Persistent<Profile>,
        gold: Persistent<u64>,
        pin: Persistent<String>,
        bag: Table<u32, Item>,
    }

    impl Grain for Hero {
        type Service = HeroService;
        fn create(c: &mut Create<'_, Self>) -> Self {
            let pin = c.state::<String>("pin").secret();
            Self { profile: c.state("profile"), gold: c.state("gold"), pin, bag: c.table("bag") }
        }
        millet::states!(profile, gold, pin, bag);
    }

    #[millet::grain(name = "game.Hero", key = int)]
    impl Hero {
        /// Stores one of everything.
        async fn reward(&mut self, ctx: &Ctx<Self>, coins: u64) -> Result<(), PlatformError> {
            (self.profile.coins, *self.gold, *self.pin) = (coins, coins, "hunter2".into());
            self.bag.insert(1, Item { name: "sword".into(), wear: 0 });
            let day = Duration::from_secs(86_400);
            ctx.send_after::<HeroService>(ctx.int_key(), day).reward(coins)?;
            ctx.remind::<hero::Reward>("prize", hero::RewardArgs { coins }, Schedule::after(day)).await
        }
        async fn rank_up(&mut self, _: &Ctx<Self>, _to: u32) {}
        async fn put(&mut self, _: &Ctx<Self>, _item: Item) {}
        #[once]
        #[outside]
        async fn buy(&mut self, _: &Ctx<Self>) -> u64 {
            0
        }
    }
}

pub mod holding {
    use super::*;

    pub fn build() -> NodeBuilder {
        let node =
            Node::builder().build_name("2").reminders().topics(&[&CHANGES, &Topic::<u64>::new("analytics")]);
        node.grain::<Hero>().grain::<Counter>().grain::<Board>().grain::<Bumper>()
    }

    #[derive(Default, Serialize, Deserialize)]
    struct Profile {
        level: u64,
        #[serde(rename = "coins")]
        gold: u64,
        class: first::Class,
        #[serde(default)]
        title: String,
    }

    #[derive(Serialize, Deserialize)]
    struct Item {
        #[serde(rename = "name")]
        label: String,
        wear: u64,
        #[serde(default)]
        enchant: u32,
    }

    pub struct Hero {
        profile: Persistent<Profile>,
        treasury: Persistent<u64>,
        pin: Persistent<Vec<String>>,
        bag: Table<u64, Item>,
    }

    impl Grain for Hero {
        type Service = HeroService;
        fn create(c: &mut Create<'_, Self>) -> Self {
            let pin = c.state::<Vec<String>>("pin").secret().upgrade(2, |pin: String| vec![pin]);
            let pin = pin.downgrade(|pins: Vec<String>| pins.concat());
            Self {
                profile: c.state("profile"),
                treasury: c.formerly("gold").state("treasury"),
                pin,
                bag: c.table("bag"),
            }
        }
        millet::states!(profile, treasury, pin, bag);
    }

    #[millet::grain(name = "game.Hero", key = int)]
    impl Hero {
        #[formerly(reward)]
        async fn grant(&mut self, _: &Ctx<Self>, #[formerly(coins)] _gold: u64) {}
        async fn rank_up(&mut self, _: &Ctx<Self>, _to: String) {}
        async fn put(&mut self, _: &Ctx<Self>, _item: first::Item) {}
        #[once]
        #[outside]
        async fn buy(&mut self, _: &Ctx<Self>) -> u64 {
            0
        }
        async fn gift(&mut self, _: &Ctx<Self>) {}
    }
}

pub mod breaking {
    use super::*;

    /// `Counter` has become `Bumper`.
    pub fn build() -> NodeBuilder {
        Node::builder().build_name("3").reminders().topics(&[&CHANGES]).grain::<Hero>().grain::<Bumper>()
    }

    /// Also with the changes that no node starts with.
    pub fn refused() -> NodeBuilder {
        build().grain::<Board>().topics(&[&Topic::<bool>::new("changes").partitions(4)])
    }

    #[derive(Default, Serialize, Deserialize)]
    enum Class {
        #[default]
        Knight,
        Druid,
        #[serde(other)]
        Other,
    }

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Profile {
        level: u32,
        #[serde(alias = "coins")]
        gold: u64,
        class: Class,
    }

    #[derive(Serialize, Deserialize)]
    pub struct Item {
        name: String,
        /// The same shape, but a stored 0 does not load.
        wear: std::num::NonZeroU32,
        #[serde(default)]
        enchant: u32,
    }

    pub struct Hero {
        profile: Persistent<Profile>,
        treasury: Persistent<u64>,
        pin: Persistent<u32>,
        bag: Table<u32, Item>,
    }

    impl Grain for Hero {
        type Service = HeroService;
        fn create(c: &mut Create<'_, Self>) -> Self {
            let pin = c.state::<u32>("pin").secret();
            Self { profile: c.state("profile"), treasury: c.state("treasury"), pin, bag: c.table("bag") }
        }
        millet::states!(profile, treasury, pin, bag);
    }

    #[millet::grain(name = "game.Hero", key = int)]
    impl Hero {
        async fn reward(&mut self, _: &Ctx<Self>, _gold: u64) {}
        async fn rank_up(&mut self, _: &Ctx<Self>, _to: u32) {}
        async fn put(&mut self, _: &Ctx<Self>, _item: Item) {}
        #[once]
        #[outside]
        async fn buy(&mut self, _: &Ctx<Self>) -> (u64, u64) {
            (0, 0)
        }
    }

    pub struct Board;

    impl Grain for Board {
        type Service = BoardService;
        fn options() -> GrainOptions {
            GrainOptions::sharded(16).versions(1..=2)
        }
        fn create(_: &mut Create<'_, Self>) -> Self {
            Self
        }
    }

    #[millet::grain(name = "test.Board", key = int)]
    impl Board {
        async fn post(&mut self, _: &Ctx<Self>, _currency: Option<String>) -> (u64, u64) {
            (0, 0)
        }
    }
}
