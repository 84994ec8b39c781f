//! Who is let in, on whole nodes and real sockets: certificates between nodes, tokens of callers, what both
//! see when they are refused, and that no secret is ever written.

mod clients;
mod issuers;
pub mod log;
mod papers;
mod peers;
mod rotation;
mod tokens;

use millet::{grain, prelude::*};

/// A grain with a door.
pub struct House;

impl Grain for House {
    type Service = HouseService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[grain(name = "test.House", key = int)]
impl House {
    /// For everybody.
    #[outside]
    async fn knock(&self, _ctx: &Ctx<Self>) -> String {
        "who is there?".into()
    }
    /// For grains.
    async fn open_safe(&self, _ctx: &Ctx<Self>) -> u64 {
        42
    }
}
