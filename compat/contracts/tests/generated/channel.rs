//! A Rust-first interface for clients. It is compiled for the tests of `clients`, and `build.rs` has it read as text.
#![allow(missing_docs, dead_code, reason = "a test's types")]

use std::{collections::BTreeMap, net::Ipv4Addr, time::Duration};

use millet::rt::{Create, Ctx, Grain};
use serde::{Deserialize, Serialize};

use self::moves::{Said as Spoken, *};

/// What somebody wrote. */ This stays a comment.
#[millet::event(name = "said")]
#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct Said {
    /// @ts-expect-error
    pub user_id: u64,
    pub r#type: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub answers: Vec<Self>,
    #[serde(rename = "\"; odd\n")]
    pub odd: Vec<Option<u8>>,
    #[serde(skip)]
    pub secret: Secret,
}

#[derive(Serialize, Deserialize, Default)]
pub struct Secret;

#[derive(Serialize)]
#[millet::event(name = "a \"promise\"\\", crate = millet)]
pub struct Promise<'a, T>(pub &'a str, pub T);

#[derive(Serialize, Deserialize)]
pub struct Page<T> {
    pub items: Vec<T>,
    #[serde(flatten)]
    pub more: BTreeMap<String, bool>,
}

pub mod moves {
    use super::*;

    #[derive(Serialize, Deserialize)]
    #[serde(transparent)]
    pub struct Said {
        pub text: String,
    }

    #[derive(Serialize, Deserialize)]
    pub struct Pass;

    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub enum Move {
        GoAFK,
        Wait(Duration, Pass),
        Say(Box<super::Said>),
        Rest {
            inside: Vec<Inside>,
            beside: Vec<Beside>,
        },
        #[serde(untagged)]
        Other(f32),
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind", rename_all_fields = "SCREAMING-KEBAB-CASE")]
    pub enum Inside {
        Pass(Pass),
        Step { to_x: i32 },
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "t", content = "c")]
    pub enum Beside {
        Nothing,
        Words(BTreeMap<u32, Said>),
    }
}

pub type Moves = Page<Move>;

#[derive(Serialize, Deserialize)]
pub struct Unseen {
    range: std::ops::Range<u8>,
    address: Ipv4Addr,
    #[serde(with = "u8")]
    custom: u8,
}

pub struct Channel;
impl Grain for Channel {
    type Service = ChannelService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

/// A place to talk.
///
/// Its key is its name.
#[millet::grain(name = "chat.Channel")]
impl Channel {
    /// Says it to all.
    #[client]
    async fn say(&mut self, _: &Ctx<Self>, text: Spoken, to: Option<u32>) -> Result<(), Secret> {
        to.map(|_| drop(text)).ok_or(Secret)
    }
    #[client(any)]
    #[outside]
    async fn echo_moves(&self, _: &Ctx<Self>, moves: Moves) -> Moves {
        moves
    }
    #[client(open)]
    async fn r#try(&self, _: &Ctx<Self>) -> Option<Unseen> {
        None
    }
    #[client(joined)]
    async fn came(&mut self, _: &Ctx<Self>) {}
    #[client(left)]
    async fn went(&mut self, _: &Ctx<Self>) {}
    async fn secret(&self, _: &Ctx<Self>) -> Secret {
        Secret
    }
}
