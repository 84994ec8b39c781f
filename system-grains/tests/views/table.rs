//! The grain of the tests of parts: a card game with teams. And an earlier build of it, whose view has no parts.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use millet::{clients::Parts, prelude::*, testing::*};
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Game {
    pub trump: String,
    pub hands: BTreeMap<u64, String>,
    pub teams: Vec<Team>,
    pub tiles: BTreeMap<u32, String>,
    /// The tiles that each user sees.
    pub sights: BTreeMap<u64, Vec<u32>>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Team {
    pub members: BTreeSet<u64>,
    pub plan: String,
}

pub struct Cards {
    game: Persistent<Game>,
    looked_up: AtomicU64,
}

impl Grain for Cards {
    type Service = CardsService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { game: c.state("game"), looked_up: 0.into() }
    }
    millet::states!(game);
}

#[millet::grain(name = "game.Cards", key = int)]
impl Cards {
    #[client(any)]
    #[view(room = "table:{key}")]
    async fn table(&self, ctx: &Ctx<Self>) -> Parts<String> {
        let mut parts = Parts::new(ctx);
        parts.show_all("trump", &self.game.trump);
        for (user, hand) in &self.game.hands {
            parts.show_all(format!("hand of {user}"), &"face down".to_owned());
            parts.show_to([user], format!("hand of {user}"), hand);
        }
        for team in &self.game.teams {
            parts.show_to(&team.members, "plan", &team.plan);
        }
        parts.show_each(&self.game.sights, |tile| self.tile(*tile));
        parts
    }

    #[view(room = "table:{key}")]
    async fn checked(&self, ctx: &Ctx<Self>) -> Result<Parts<String>, String> {
        if self.game.trump.is_empty() { Err("not dealt".into()) } else { Ok(self.table(ctx).await) }
    }

    #[view(room = "table:{key}")]
    async fn wrapped(&self, ctx: &Ctx<Self>) -> Vec<Parts<String>> {
        vec![self.table(ctx).await]
    }

    /// What its owner sees at table 7.
    #[view]
    async fn relayed(&self, ctx: &Ctx<Self>) -> Option<Parts<String>> {
        ctx.get::<CardsService>(7).table().await.ok()
    }

    #[client(any)]
    #[once(round)]
    async fn deal(&mut self, ctx: &Ctx<Self>, round: u32) -> Parts<String> {
        *self.game = Game::dealt(round);
        self.table(ctx).await
    }

    #[client(any)]
    #[once]
    #[transaction]
    async fn play(&mut self, ctx: &Ctx<Self>) -> Result<Parts<String>, String> {
        self.checked(ctx).await
    }

    async fn set(&mut self, game: Game) {
        *self.game = game;
    }

    #[transaction]
    async fn set_and_abort(&mut self, game: Game) -> Result<(), String> {
        *self.game = game;
        pass(Duration::from_millis(50)).await;
        Err("no".into())
    }

    async fn looked_up(&self) -> u64 {
        self.looked_up.swap(0, Relaxed)
    }
}

impl Cards {
    fn tile(&self, tile: u32) -> Option<&String> {
        self.looked_up.fetch_add(1, Relaxed);
        self.game.tiles.get(&tile)
    }
}

pub struct Earlier;

impl Grain for Earlier {
    type Service = EarlierService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "game.Cards", key = int)]
impl Earlier {
    #[view(room = "table:{key}")]
    async fn table(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }
}

impl Game {
    /// Users 1 and 2 have a hand, a team and a tile each. What only one sees ends with `of-` and that user's id.
    pub fn dealt(round: u32) -> Self {
        let mut game = Self { trump: format!("trump-{round}"), ..Self::default() };
        for user in [1, 2] {
            game.hands.insert(user, format!("hand-{round}-of-{user}"));
            game.teams.push(Team { members: [user].into(), plan: format!("plan-{round}-of-{user}") });
            game.tiles.insert(user as u32, format!("tile-{round}-of-{user}"));
            game.sights.insert(user, vec![user as u32]);
        }
        game
    }

    /// What a user must see, found without `Parts`.
    pub fn seen_by(&self, user: u64) -> serde_json::Value {
        let mut seen = json!({ "trump": self.trump });
        for (owner, hand) in &self.hands {
            seen[format!("hand of {owner}")] =
                json!(if *owner == user { hand.as_str() } else { "face down" });
        }
        if let Some(team) = self.teams.iter().rfind(|team| team.members.contains(&user)) {
            seen["plan"] = json!(team.plan);
        }
        for (number, tile) in &self.tiles {
            if self.sights.get(&user).is_some_and(|sight| sight.contains(number)) {
                seen[number.to_string()] = json!(tile);
            }
        }
        seen
    }
}
