//! The answers to the built-in store's queries, and their wire form.

use millet_core::{
    GrainId, ShardId,
    store::{Floors, Incoming, Page, RowPage, Scanned, Stored, Version},
};

use crate::{
    WireError, required,
    wire::{
        self,
        state_found::{self, Kind},
    },
};

/// The answer to the [`Query`](super::Query) of the same name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Found {
    /// Rows, with their table's version.
    Rows(RowPage),
    /// Messages in the order of their ids.
    Inbox(Page<Incoming>),
    /// One query searches a bounded number of inboxes, so it may find no grain and yet not be at the end.
    Due {
        /// The grains that have a message due.
        grains: Vec<GrainId>,
        /// The last grain that was searched, unless the search has reached the end.
        resume_after: Option<GrainId>,
    },
    /// Names of states.
    Slots(Page<String>),
    /// States in the order of their keys.
    Scan(Page<Scanned>),
    /// Ids of types, in rising order.
    TypeIds(Vec<u64>),
    /// The floors of a type.
    Floors(Floors),
}

impl From<Found> for wire::StateFound {
    fn from(found: Found) -> Self {
        let kind = match found {
            Found::Rows(RowPage { version, rows: Page { items, has_more } }) => {
                let rows = items.into_iter().map(|(key, value)| wire::StateRow { key, value: Some(value) });
                Kind::Rows(state_found::Rows { version: version.0, rows: rows.collect(), has_more })
            }
            Found::Inbox(Page { items, has_more }) => {
                let message = |Incoming { id, body }| state_found::Incoming { id: Some(id.into()), body };
                Kind::Inbox(state_found::Inbox {
                    messages: items.into_iter().map(message).collect(),
                    has_more,
                })
            }
            Found::Due { grains, resume_after } => Kind::Due(state_found::Due {
                grains: grains.into_iter().map(Into::into).collect(),
                resume_after: resume_after.map(Into::into),
            }),
            Found::Slots(Page { items, has_more }) => {
                Kind::Slots(state_found::Slots { names: items, has_more })
            }
            Found::Scan(Page { items, has_more }) => Kind::Scan(state_found::Scan {
                states: items.into_iter().map(Into::into).collect(),
                has_more,
            }),
            Found::TypeIds(ids) => Kind::TypeIds(state_found::TypeIds { ids }),
            Found::Floors(Floors { generation, shards }) => {
                let shards = shards.into_iter().map(|(ShardId(shard), grant)| state_found::ShardFloor {
                    shard,
                    grant: Some(grant.into()),
                });
                Kind::Floors(state_found::Floors { generation, shards: shards.collect() })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::StateFound> for Found {
    type Error = WireError;
    fn try_from(found: wire::StateFound) -> Result<Self, WireError> {
        Ok(match required(found.kind, "StateFound.kind")? {
            Kind::Rows(state_found::Rows { version, rows, has_more }) => {
                let items = each(rows, |row| Ok((row.key, required(row.value, "StateRow.value")?)))?;
                Self::Rows(RowPage { version: Version(version), rows: Page { items, has_more } })
            }
            Kind::Inbox(state_found::Inbox { messages, has_more }) => {
                let items = each(messages, |m| {
                    Ok(Incoming { id: required(m.id, "Incoming.id")?.into(), body: m.body })
                })?;
                Self::Inbox(Page { items, has_more })
            }
            Kind::Due(due) => Self::Due {
                grains: each(due.grains, GrainId::try_from)?,
                resume_after: due.resume_after.map(GrainId::try_from).transpose()?,
            },
            Kind::Slots(slots) => Self::Slots(Page { items: slots.names, has_more: slots.has_more }),
            Kind::Scan(state_found::Scan { states, has_more }) => {
                Self::Scan(Page { items: each(states, Scanned::try_from)?, has_more })
            }
            Kind::TypeIds(types) => Self::TypeIds(types.ids),
            Kind::Floors(state_found::Floors { generation, shards }) => {
                let shards =
                    each(shards, |s| Ok((ShardId(s.shard), required(s.grant, "ShardFloor.grant")?.into())))?;
                Self::Floors(Floors { generation, shards })
            }
        })
    }
}

impl From<Scanned> for state_found::Scanned {
    fn from(Scanned { key, stored, floor, writer }: Scanned) -> Self {
        let (floor, writer) = (Some(floor.into()), Some(writer.into()));
        Self { key: Some(key.into()), version: stored.version.0, value: stored.value, floor, writer }
    }
}

impl TryFrom<state_found::Scanned> for Scanned {
    type Error = WireError;
    fn try_from(state: state_found::Scanned) -> Result<Self, WireError> {
        Ok(Self {
            key: required(state.key, "Scanned.key")?.try_into()?,
            stored: Stored { version: Version(state.version), value: state.value },
            floor: required(state.floor, "Scanned.floor")?.try_into()?,
            writer: required(state.writer, "Scanned.writer")?.try_into()?,
        })
    }
}

fn each<W, T>(items: Vec<W>, convert: impl Fn(W) -> Result<T, WireError>) -> Result<Vec<T>, WireError> {
    items.into_iter().map(convert).collect()
}
