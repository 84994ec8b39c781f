//! The wire form of the request that opens or loads all states of a grain, and of its answer.

use millet_core::{
    SessionId, ShardId,
    store::{
        Page, Stored, Version,
        start::{Access, Loaded, Start, Started, Wanted},
    },
};

use super::{grain, token};
use crate::{
    WireError, required,
    wire::{
        self,
        state_start::{self, Access as WireAccess},
        state_started,
    },
};

impl From<Start> for wire::StateStart {
    fn from(Start { grain, states, access }: Start) -> Self {
        let (session, access) = match access {
            Access::Open(token) => (token.session, WireAccess::Open(token.epoch.into())),
            Access::Load(ShardId(shard), token) => (
                token.session,
                WireAccess::Load(state_start::Load { shard, epoch: Some(token.epoch.into()) }),
            ),
            Access::OpenWhenLeased { session, activation } => {
                (session, WireAccess::OpenWhenLeased(activation))
            }
        };
        let wanted =
            |one: &Wanted| state_start::Wanted { slot: one.slot.clone(), wants_rows: one.wants_rows };
        Self {
            grain: Some(grain.into()),
            states: states.iter().map(wanted).collect(),
            session: session.0,
            access: Some(access),
        }
    }
}

impl TryFrom<wire::StateStart> for Start {
    type Error = WireError;
    fn try_from(start: wire::StateStart) -> Result<Self, WireError> {
        let access = match required(start.access, "StateStart.access")? {
            WireAccess::Open(epoch) => Access::Open(token(Some(epoch), start.session)?),
            WireAccess::Load(load) => Access::Load(ShardId(load.shard), token(load.epoch, start.session)?),
            WireAccess::OpenWhenLeased(activation) => {
                Access::OpenWhenLeased { session: SessionId(start.session), activation }
            }
        };
        let wanted = |state_start::Wanted { slot, wants_rows }| Wanted { slot, wants_rows };
        Ok(Self {
            grain: grain(start.grain)?,
            states: start.states.into_iter().map(wanted).collect(),
            access,
        })
    }
}

impl From<Started> for wire::StateStarted {
    fn from(Started { grant, states }: Started) -> Self {
        let page = |Page { items, has_more }: Page<_>| state_started::Page {
            rows: items.into_iter().map(|(key, value)| wire::StateRow { key, value: Some(value) }).collect(),
            has_more,
        };
        let loaded = |Loaded { stored, rows }| state_started::Loaded {
            version: stored.version.0,
            value: stored.value,
            rows: rows.map(page),
        };
        Self { grant: Some(grant.into()), states: states.into_iter().map(loaded).collect() }
    }
}

impl TryFrom<wire::StateStarted> for Started {
    type Error = WireError;
    fn try_from(started: wire::StateStarted) -> Result<Self, WireError> {
        let page = |state_started::Page { rows, has_more }| {
            let row = |row: wire::StateRow| Ok((row.key, required(row.value, "StateRow.value")?));
            Ok(Page { items: rows.into_iter().map(row).collect::<Result<_, WireError>>()?, has_more })
        };
        let loaded = |state_started::Loaded { version, value, rows }| {
            Ok(Loaded {
                stored: Stored { version: Version(version), value },
                rows: rows.map(page).transpose()?,
            })
        };
        Ok(Self {
            grant: required(started.grant, "StateStarted.grant")?.into(),
            states: started.states.into_iter().map(loaded).collect::<Result<_, WireError>>()?,
        })
    }
}
