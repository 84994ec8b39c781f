//! Game services, written on the public API of `millet`: [`rank`], [`org`], [`wallet`], [`mail`], [`gm`], [`accounts`],
//! [`own_data`], [`purchases`], [`friends`], [`chat`], [`matchmaking`] and [`desk`]. [`Kit`] installs them, and
//! docs/kit/ is their manual.
//!
//! Each grain's methods are documented on its reference, such as [`rank::RankRef`].

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

pub mod accounts;
pub mod chat;
mod clock;
pub mod desk;
mod erasure;
mod error;
pub mod friends;
pub mod gm;
mod goods;
mod install;
mod jwt;
mod keys;
pub mod mail;
mod maps;
pub mod matchmaking;
mod names;
pub mod org;
pub mod own_data;
pub mod purchases;
mod quota;
pub mod rank;
pub mod wallet;

pub use error::{Code, KitError};
pub use goods::Goods;
pub use install::Kit;
pub use names::Named;
