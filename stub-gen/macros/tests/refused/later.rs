#![allow(unused, ambiguous_glob_reexports)]
use millet_macros::{Grain, grain};
use millet_runtime::Later;

// What generated code finds in `millet::rt`, without the rest of a node to compile.
pub mod rt {
    pub use ::serde;
    pub use bytes::Bytes;
    pub use millet_codec::calls as codec;
    pub use millet_core::*;
    pub use millet_runtime::{self as runtime, service::*, slot::*, *};
}

#[derive(Grain)]
#[grain(crate = crate)]
pub struct Shop;

#[grain(name = "realm.Shop", crate = crate)]
impl Shop {
    #[once]
    async fn buy(&mut self) -> Later<u8> {
        Later::ready(1)
    }

    #[transaction]
    async fn trade(&mut self) -> Later<u8> {
        Later::ready(1)
    }
}

fn main() {}
