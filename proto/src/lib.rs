//! Wire contracts: the generated types of `proto/*.proto`, and the conversions between them and the
//! domain types of `core`. Inside the other crates an invalid value cannot be built.
//!
//! Wire to domain is `TryFrom`: a bad value is a [`WireError`], never a panic. Domain to wire is `From`.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

#[doc(hidden)]
pub mod addresses;
pub mod backup;
pub mod call;
pub mod codec;
pub mod common;
pub mod frame;
pub mod leases;
mod links;
pub mod peer;
pub mod permission;
pub mod state;
pub mod status;
mod unary;

/// Generated messages and services: what nodes and members say to each other (`wire`), and what people and
/// their tools ask of the admin listener (`admin`).
pub use generated::{admin::v1 as admin, v1 as wire};

/// As deep as the packages are, because generated code finds the others by `super`.
#[allow(missing_docs, clippy::all, clippy::pedantic)]
mod generated {
    pub mod v1 {
        include!("../generated/millet.v1.rs");
    }
    pub mod admin {
        pub mod v1 {
            include!("../generated/millet.admin.v1.rs");
        }
    }
}

/// The descriptor set of every Millet contract, for reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("../generated/millet.bin");

/// A wire value that no domain value stands for.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{field}: {why}")]
pub struct WireError {
    /// Which field, `Message.field`.
    pub field: &'static str,
    /// What is wrong with it.
    pub why: String,
}

impl WireError {
    /// A field that must be there is not.
    pub fn missing(field: &'static str) -> Self {
        Self { field, why: "missing".into() }
    }
    /// A field's value is not one of its type's.
    pub fn bad(field: &'static str, why: impl std::fmt::Display) -> Self {
        Self { field, why: why.to_string() }
    }
}

impl From<WireError> for millet_core::ErrorKind {
    fn from(e: WireError) -> Self {
        Self::BadArgument { why: e.to_string() }
    }
}

/// A field that must be there.
pub fn required<T>(value: Option<T>, field: &'static str) -> Result<T, WireError> {
    value.ok_or(WireError::missing(field))
}
