//! The smallest game that users can log in to.

use millet::{NodeBuilder, prelude::*};

pub fn node(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Door>().push_api().confirmed_pushes()
}

pub struct Door;

impl Grain for Door {
    type Service = DoorService;

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "game.Door", key = text)]
impl Door {
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, name: String) -> Result<(), PlatformError> {
        ctx.client().login(name).await
    }

    #[outside]
    async fn knock(&self, _ctx: &Ctx<Self>) {}
}
