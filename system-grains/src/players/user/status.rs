//! The status of a user and of each session, as grains and operators read it.

use std::{cmp::Reverse, collections::BTreeMap};

use millet_core::SessionId;
use millet_edge::{
    bans::Ban,
    login::{Devices, Presence, Session, Values},
};
use serde::{Deserialize, Serialize};

/// How a user stands. With several sessions, the first four fields tell of a connected one, if there is one.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UserStatus {
    /// How far the session is.
    pub presence: Presence,
    /// The number of the current or last session.
    pub session: u64,
    /// The node session of the gateway, while the user is connected.
    pub gateway: Option<SessionId>,
    /// The session's rooms, without `everybody`.
    pub rooms: Vec<String>,
    /// The reason of the last kick.
    pub kicked: Option<String>,
    /// The sessions that have not ended.
    #[serde(default)]
    pub sessions: Vec<SessionStatus>,
    /// The ban that is in force.
    #[serde(default)]
    pub ban: Option<Ban>,
    /// When the user was last kicked or banned, in milliseconds since 1970. It never falls.
    #[serde(default)]
    pub kicked_ms: Option<u64>,
}

/// One session of a user.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SessionStatus {
    /// Its device class.
    pub device: Option<String>,
    /// Its number, which rises within its class.
    pub session: u64,
    /// The node session of the gateway, while it is connected.
    pub gateway: Option<SessionId>,
    /// What grains have set on it.
    pub values: BTreeMap<String, String>,
}

impl UserStatus {
    pub(super) fn of(devices: &Devices, now_ms: u64) -> Self {
        let gateway = |session: &Session| session.connection().map(|connection| connection.gateway);
        let foremost = devices.sessions().min_by_key(|session| {
            let (presence, number) = (session.record().presence, session.record().session);
            (
                gateway(session).is_none(),
                presence != Presence::Here,
                presence == Presence::Out,
                Reverse(number),
            )
        });
        let foremost = foremost.unwrap_or(devices.session(0));
        let living = devices.sessions().enumerate().filter(|(_, session)| session.record().current.is_some());
        let sessions = living.map(|(index, session)| SessionStatus {
            device: devices.class(index).map(ToString::to_string),
            session: session.record().session,
            gateway: gateway(session),
            values: Values::read(devices.values(index).map_or("", Values::text))
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        });
        let record = foremost.record();
        Self {
            presence: record.presence,
            session: record.session,
            gateway: gateway(foremost),
            rooms: record.rooms.list.iter().map(|membership| membership.room.to_string()).collect(),
            kicked: record.kick.as_ref().map(|kick| kick.reason.clone()),
            sessions: sessions.collect(),
            ban: devices.ban(now_ms).cloned(),
            kicked_ms: devices.sessions().filter_map(|it| Some(it.record().kick.as_ref()?.at_ms)).max(),
        }
    }
}
