//! Grains that choose where they run, and calls to many of them.

use millet::{
    NodeBuilder, NodeId,
    placement::{Host, Routed, To},
    prelude::*,
};

/// One part of the world map, named like `eu/harbour`.
pub struct Region {
    visitors: u32,
}

/// The least loaded host in the zone that the key begins with.
fn in_its_zone(region: &GrainId, hosts: &[Host]) -> Option<NodeId> {
    let key = region.key.to_string();
    let is_there = |host: &&Host| host.labels.get("zone").map(String::as_str) == key.split('/').next();
    hosts.iter().filter(is_there).min_by_key(|host| host.load).map(|host| host.node)
}

impl Grain for Region {
    type Service = RegionService;
    fn options() -> GrainOptions {
        GrainOptions::default().requires("zone").prefers("disk=ssd").placed_by(in_its_zone)
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self { visitors: 0 }
    }
}

#[millet::grain(name = "guide.Region", key = text)]
impl Region {
    /// Counts a visitor at a spot such as `eu/harbour/pier`, and says which node did.
    #[outside]
    async fn visit(&mut self, ctx: &Ctx<Self>, spot: String) -> (String, NodeId) {
        self.visitors += 1;
        (spot, ctx.node())
    }

    /// Says how many have visited.
    async fn visitors(&self, _ctx: &Ctx<Self>) -> u32 {
        self.visitors
    }
}

impl Routed for region::Visit {
    fn key(args: &region::VisitArgs) -> Result<Key, ErrorKind> {
        Key::text(args.spot.rsplit_once('/').map_or("", |(region, _)| region))
    }
}

/// A worker that cleans up what players write.
pub struct Censor;

impl Grain for Censor {
    type Service = CensorService;
    fn options() -> GrainOptions {
        GrainOptions::pool(8)
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "guide.Censor", key = int)]
impl Censor {
    /// Returns the text without rude words.
    async fn clean(&mut self, _ctx: &Ctx<Self>, text: String) -> String {
        text.replace("darn", "****")
    }
}

/// The message of the day, as one node has it.
pub struct Banner(String);

impl Grain for Banner {
    type Service = BannerService;
    fn options() -> GrainOptions {
        GrainOptions::per_node()
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self(String::new())
    }
}

#[millet::grain(name = "guide.Banner", key = int)]
impl Banner {
    /// Shows this text from now on, and returns the one before.
    async fn show(&mut self, _ctx: &Ctx<Self>, text: String) -> String {
        std::mem::replace(&mut self.0, text)
    }
}

/// What every node of the program is built with.
pub fn describe(node: NodeBuilder) -> NodeBuilder {
    let node = node.grain::<Region>().route::<region::Visit>();
    node.module("role=chat", |node| node.grain::<Censor>().grain::<Banner>())
}

/// Shows a text on all chat nodes. Returns how many have confirmed it.
pub async fn announce(node: &Node, text: &str) -> Result<usize, PlatformError> {
    let text = &node.get::<CensorService>(0).clean(text.into()).await.unwrap_or_default();
    let banners = node.many::<BannerService>(To::role("chat"));
    let replies = banners.each(|banner| async move { banner.show(text.clone()).await }).await?;
    Ok(replies.each.iter().filter(|(_, shown)| shown.is_ok()).count())
}
