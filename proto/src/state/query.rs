//! The reads of the built-in store that need no token, and their wire form. `found` has the answers.

use std::ops::Bound;

use millet_core::{
    GrainId, GrainType,
    store::{MessageId, RowRange, Scan, Version},
};

use super::{grain, size};
use crate::{
    WireError,
    common::grain_type,
    required,
    wire::{
        self,
        state_query::{self, Kind},
    },
};

/// One read. It is answered with the [`Found`](super::Found) of the same name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Query {
    /// Rows of a table.
    Rows(RowRange),
    /// A grain's messages.
    Inbox {
        /// The receiver.
        grain: GrainId,
        /// The lowest id.
        from: MessageId,
        /// The most messages to return.
        limit: usize,
        /// As [`RowRange::known`], for the state [`INBOX_SLOT`](millet_core::store::INBOX_SLOT).
        known: Option<Version>,
    },
    /// Grains that have a message due.
    Due {
        /// The time, in milliseconds since 1970.
        now_ms: u64,
        /// The search begins after this grain.
        after: Option<GrainId>,
        /// The most grains to return.
        limit: usize,
    },
    /// Grains that have a message at [`MessageId::NEVER_MS`]. It is answered as `Due` is.
    Parked {
        /// The search begins after this grain.
        after: Option<GrainId>,
        /// The most grains to return.
        limit: usize,
    },
    /// The names of a type's states, the shortest first.
    Slots {
        /// The grains' type.
        ty: GrainType,
        /// The last name of the page before.
        after: Option<String>,
    },
    /// The states of one name.
    Scan(Scan),
    /// The types that have a state with a value.
    TypeIds,
    /// The floors of a type.
    Floors(GrainType),
}

impl From<Query> for wire::StateQuery {
    fn from(query: Query) -> Self {
        let kind = match query {
            Query::Rows(RowRange { grain, slot, start, end, is_reverse, limit, known }) => {
                let (grain, limit) = (Some(grain.into()), limit as u64);
                let known_version = known.map(|version| version.0);
                Kind::Rows(state_query::Rows { grain, slot, start, end, is_reverse, limit, known_version })
            }
            Query::Inbox { grain, from, limit, known } => {
                let (grain, from) = (Some(grain.into()), Some(from.into()));
                let known_version = known.map(|version| version.0);
                Kind::Inbox(state_query::Inbox { grain, from, limit: limit as u64, known_version })
            }
            Query::Due { now_ms, after, limit } => {
                Kind::Due(state_query::Due { now_ms, after: after.map(Into::into), limit: limit as u64 })
            }
            Query::Parked { after, limit } => {
                Kind::Parked(state_query::Parked { after: after.map(Into::into), limit: limit as u64 })
            }
            Query::Slots { ty, after } => Kind::Slots(state_query::Slots { r#type: ty.into(), after }),
            Query::Scan(Scan { ty, slot, from, wants_values, limit }) => {
                let (from, excludes_from) = match from {
                    Bound::Included(key) => (Some(key.into()), false),
                    Bound::Excluded(key) => (Some(key.into()), true),
                    Bound::Unbounded => (None, false),
                };
                let (r#type, limit) = (ty.into(), limit as u64);
                Kind::Scan(state_query::Scan { r#type, slot, from, excludes_from, wants_values, limit })
            }
            Query::TypeIds => Kind::TypeIds(state_query::TypeIds {}),
            Query::Floors(ty) => Kind::FloorsOfType(ty.into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::StateQuery> for Query {
    type Error = WireError;
    fn try_from(query: wire::StateQuery) -> Result<Self, WireError> {
        let ty = |name: &str| grain_type(name, "StateQuery.type");
        Ok(match required(query.kind, "StateQuery.kind")? {
            Kind::Rows(q) => Self::Rows(RowRange {
                grain: grain(q.grain)?,
                slot: q.slot,
                start: q.start,
                end: q.end,
                is_reverse: q.is_reverse,
                limit: size(q.limit),
                known: q.known_version.map(Version),
            }),
            Kind::Inbox(q) => {
                let from = required(q.from, "Inbox.from")?.into();
                let known = q.known_version.map(Version);
                Self::Inbox { grain: grain(q.grain)?, from, limit: size(q.limit), known }
            }
            Kind::Due(q) => {
                let after = q.after.map(GrainId::try_from).transpose()?;
                Self::Due { now_ms: q.now_ms, after, limit: size(q.limit) }
            }
            Kind::Parked(q) => {
                Self::Parked { after: q.after.map(GrainId::try_from).transpose()?, limit: size(q.limit) }
            }
            Kind::Slots(q) => Self::Slots { ty: ty(&q.r#type)?, after: q.after },
            Kind::Scan(state_query::Scan { r#type, slot, from, excludes_from, wants_values, limit }) => {
                let from = match from {
                    Some(key) if excludes_from => Bound::Excluded(key.try_into()?),
                    Some(key) => Bound::Included(key.try_into()?),
                    None => Bound::Unbounded,
                };
                Self::Scan(Scan { ty: ty(&r#type)?, slot, from, wants_values, limit: size(limit) })
            }
            Kind::TypeIds(_) => Self::TypeIds,
            Kind::FloorsOfType(name) => Self::Floors(ty(&name)?),
        })
    }
}
