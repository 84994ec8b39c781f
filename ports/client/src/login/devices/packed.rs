//! A user's records as an idle grain keeps them in memory. Pure.

use serde::{Deserialize, Serialize};

use super::{More, Records};
use crate::{
    connection_id::ConnectionId,
    login::{Current, Departures, Hook, Kick, Membership, Presence, Record, Rooms},
};

/// [`Records`] in less memory. Both have the same stored form.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Records", into = "Records")]
pub struct PackedRecords {
    session: u64,
    presence: Presence,
    is_announced: bool,
    incarnation: u32,
    current: Option<Current>,
    rooms_version: u64,
    rooms: Box<[Membership]>,
    hooks: Box<[Hook]>,
    rare: Option<Box<Rare>>,
}

/// The fields that are empty for many connected users.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Rare {
    unconfirmed: Vec<ConnectionId>,
    left: Departures,
    grace_left_ms: Option<u64>,
    kick: Option<Kick>,
    more: Option<Box<More<Record>>>,
}

impl PackedRecords {
    /// A copy of the records.
    pub fn unpack(&self) -> Records {
        self.clone().into()
    }
}

impl From<Records> for PackedRecords {
    fn from(Records { plain, more, incarnation }: Records) -> Self {
        let Record {
            session,
            presence,
            is_announced,
            current,
            unconfirmed,
            rooms,
            hooks,
            grace_left_ms,
            kick,
        } = plain;
        let Rooms { version: rooms_version, list, left } = rooms;
        let rare = Rare { unconfirmed, left, grace_left_ms, kick, more };
        let rare = (rare != Rare::default()).then(|| Box::new(rare));
        let (rooms, hooks) = (list.into_boxed_slice(), hooks.into_boxed_slice());
        Self { session, presence, is_announced, incarnation, current, rooms_version, rooms, hooks, rare }
    }
}

impl From<PackedRecords> for Records {
    fn from(packed: PackedRecords) -> Self {
        let Rare { unconfirmed, left, grace_left_ms, kick, more } =
            packed.rare.map(|rare| *rare).unwrap_or_default();
        let plain = Record {
            session: packed.session,
            presence: packed.presence,
            is_announced: packed.is_announced,
            current: packed.current,
            unconfirmed,
            rooms: Rooms { version: packed.rooms_version, list: packed.rooms.into_vec(), left },
            hooks: packed.hooks.into_vec(),
            grace_left_ms,
            kick,
        };
        Self { plain, more, incarnation: packed.incarnation }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_records_are_stored_as_records_are() {
        let rooms = Rooms { version: 5, ..Rooms::default() };
        let common = Record { session: 3, presence: Presence::Here, rooms, ..Record::default() };
        let in_grace = Record { grace_left_ms: Some(7), ..common.clone() };
        for (plain, is_rare) in [(common, false), (in_grace, true)] {
            let stored = serde_json::to_string(&Records { plain, more: None, incarnation: 9 }).unwrap();
            let packed: PackedRecords = serde_json::from_str(&stored).unwrap();
            assert_eq!(packed.rare.is_some(), is_rare);
            assert_eq!(serde_json::to_string(&packed).unwrap(), stored);
        }
        assert_eq!(PackedRecords::default().unpack(), Records::default());
    }
}
