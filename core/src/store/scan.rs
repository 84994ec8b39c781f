//! Reads the stored states of a type in the order of their keys, without activating a grain.

use std::ops::Bound;

use super::Stored;
use crate::{Epoch, GrainType, Key, limits};

/// Which states to read. Numbers come before texts, and texts compare byte by byte.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Scan {
    /// The grains' type.
    pub ty: GrainType,
    /// The name of the state.
    pub slot: String,
    /// Where to begin.
    pub from: Bound<Key>,
    /// If false, each value that exists is returned empty.
    pub wants_values: bool,
    /// The most states to return. See [`Page`](super::Page).
    pub limit: usize,
}

impl Scan {
    /// The first page of all states of this name, with their values.
    pub fn all(ty: &GrainType, slot: &str) -> Self {
        let (ty, slot) = (ty.clone(), slot.to_owned());
        Self { ty, slot, from: Bound::Unbounded, wants_values: true, limit: limits::PAGE_ITEMS }
    }
}

/// All that a store has of one state, but for its rows. A state that was only opened, or cleared, has no value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Scanned {
    /// The grain's key.
    pub key: Key,
    /// Version and value.
    pub stored: Stored,
    /// The lowest token that may write it.
    pub floor: Epoch,
    /// The token that wrote this version.
    pub writer: Epoch,
}
