//! What the workers host: every service of the kit, and two small grains of the game.

use std::{net::SocketAddr, path::Path};

use millet::{
    NodeBuilder,
    all::*,
    stream::{News, Page},
};
use millet_kit::{
    Goods, KitError,
    accounts::providers::Provider,
    chat::ChatService,
    friends::{FriendsService, Relation},
    matchmaking::Mode,
    purchases::{AppStore, GooglePlay, Product, Shop},
    rank::Board,
    wallet::WalletService,
};

use super::stand_ins::{APP, Settings, game::DAY};
use crate::kit::{self, Clerk, key};

/// The key of the one feed.
pub(super) const FEED: u64 = 0;
const PAGE_MATCHES: usize = 100;

/// Gives a node the game. `steam` is the address of its stand-in, and `dir` is the node's folder.
pub fn install(node: NodeBuilder, steam: SocketAddr, dir: &Path) -> anyhow::Result<NodeBuilder> {
    let settings = Settings::read(dir)?;
    let shop = Shop::new()
        .product("gem", Product::consumable(Goods::from([("gems", 1)])))
        .product("crown", Product::permanent(Goods::from([("crown", 1)])))
        .own("web")
        .move_on_restore()
        .apple(AppStore::new(APP, &settings.apple_root)?)
        .google(GooglePlay::new(APP, &settings.google_key)?.api_url(&settings.google_url));
    let duel = Mode::teams(2, 1).property("region").timeout(DAY);
    let duel = duel.on_match(|ctx, found| ctx.send::<FeedService>(FEED).append(found.teams.concat()));
    let services = kit::services()
        .orgs(3)
        .board("league", Board::sum().subscores(9))
        .board("sprint", Board::sum().resets("* * * * *", "UTC").archive(20))
        .queue("duel", duel)
        .accounts()
        .signups_per_address(u32::MAX)
        .wrong_passwords_per_address(u32::MAX)
        .refresh_tokens(DAY)
        .provider("steam", Provider::steam(1, "stand-in", "torture").url(&format!("http://{steam}/")))
        .provider("studio", Provider::openid(&settings.issuer_url, "game"))
        .password_rounds(100)
        .export_and_delete()
        .shop(shop)
        .untradable(["gems"])
        .mail_needs_account()
        .chat()
        .desk();
    Ok(services.install(node).grain::<Clerk>().grain::<Broker>().grain::<Feed>())
}

/// Does for the user of its key what no single method of the kit does.
pub struct Broker;

impl Grain for Broker {
    type Service = BrokerService;

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "proof.Broker", key = text)]
impl Broker {
    #[outside]
    #[once]
    #[transaction]
    async fn give(&mut self, ctx: &Ctx<Self>, to: String, goods: Goods) -> Result<(), CallError<KitError>> {
        ctx.get::<WalletService>(ctx.key().clone()).trade(to, goods, Goods::default()).await
    }

    #[outside]
    async fn is_banned(&self, ctx: &Ctx<Self>) -> Result<bool, PlatformError> {
        Ok(ctx.user(ctx.text_key()).status().await?.ban.is_some())
    }

    #[outside]
    async fn unread(&self, ctx: &Ctx<Self>) -> Result<usize, PlatformError> {
        Ok(ctx.get::<ChatService>(ctx.key().clone()).unread().await?)
    }

    /// How much of a kind each of these users has, at one moment.
    #[outside]
    #[transaction]
    async fn amounts(
        &mut self,
        ctx: &Ctx<Self>,
        users: Vec<String>,
        kind: String,
    ) -> Result<Vec<u64>, CallError<KitError>> {
        let mut amounts = Vec::new();
        for user in &users {
            amounts.push(ctx.get::<WalletService>(key(user)).balance().await?.amount(&kind));
        }
        Ok(amounts)
    }

    /// Both sides of a friendship at one moment.
    #[outside]
    #[transaction]
    async fn relations(
        &mut self,
        ctx: &Ctx<Self>,
        other: String,
    ) -> Result<Vec<Option<Relation>>, CallError<KitError>> {
        let own = ctx.get::<FriendsService>(ctx.key().clone()).relation(other.clone()).await?;
        let theirs = ctx.get::<FriendsService>(key(&other)).relation(ctx.text_key().to_owned()).await?;
        Ok(vec![own, theirs])
    }
}

/// The users of each match that has started.
pub struct Feed {
    matches: Persistent<Vec<Vec<String>>>,
    news: News,
}

impl Grain for Feed {
    type Service = FeedService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { matches: c.state("matches"), news: News::default() }
    }

    millet::states!(matches);
}

#[millet::grain(name = "proof.Feed", key = int)]
impl Feed {
    async fn append(&mut self, users: Vec<String>) {
        self.matches.push(users);
        self.news.announce();
    }

    #[outside]
    async fn length(&self) -> usize {
        self.matches.len()
    }

    #[stream]
    #[outside]
    async fn follow(&self, from: usize) -> Page<Vec<String>, feed::FollowArgs> {
        let matches: Vec<_> = self.matches.iter().skip(from).take(PAGE_MATCHES).cloned().collect();
        match matches.len() {
            0 => Page::wait(&self.news),
            count => Page::more(matches, feed::FollowArgs { from: from + count }),
        }
    }
}
