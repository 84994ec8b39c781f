//! What lasts of the states of Millet's own grain types. Pure.
//!
//! A state that names connections, node sessions or epochs means something else in another cluster. A test fails until a
//! new system type is listed here.

use bytes::Bytes;
use millet_core::GrainType;
use millet_edge::login::Records;

use crate::data::stores::Place;

/// What an export does with a state that it does not copy.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// What a crash loses too, such as the tail of a stream, or what means nothing elsewhere.
    Omit,
    /// A user's [`Records`]: ban, kick and session numbers last, and connections do not.
    Disconnect,
}

/// The type whose rows are counters and sequences of ids.
pub(crate) const COUNTERS: &str = "millet.Counters";
/// The type whose grains are the partitions of topics. Their keys are `TOPIC:NUMBER`.
pub(crate) const PARTITIONS: &str = "millet.Topic";

/// Each system type, with its states that are not copied as they are.
const TYPES: [(&str, &[(&str, Rule)]); 16] = [
    ("millet.Bans", &[]),
    // The index says who has a key. These only order claims.
    ("millet.Claims", &[("granted", Rule::Omit), ("reserved", Rule::Omit)]),
    (COUNTERS, &[]),
    ("millet.Job", &[]),
    // The epoch in the id of a push only makes it unique.
    ("millet.Outbox", &[]),
    ("millet.Push", &[]),
    ("millet.PushJob", &[]),
    // `work` exports the reminders. Only a `milletctl` up to 0.1.1 asks for their pages.
    ("millet.Reminders", &[]),
    ("millet.Room", &[("stream", Rule::Omit)]),
    // Partitions and feeds allow for epochs that are out of order.
    (PARTITIONS, &[]),
    ("millet.TopicFeed", &[]),
    ("millet.TopicKeeper", &[]),
    ("millet.TopicKeyFeed", &[]),
    ("millet.TopicRouter", &[]),
    ("millet.Topics", &[]),
    ("millet.User", &[("session", Rule::Disconnect), ("stream", Rule::Omit)]),
];

/// Whether a type or a state of this name is Millet's.
pub(crate) fn is_own(name: &str) -> bool {
    name.starts_with("millet.")
}

/// What an export has of a stored value.
pub(crate) fn exported(ty: &GrainType, place: &Place, value: Bytes) -> Option<Bytes> {
    match rule(ty, place) {
        None => Some(value),
        Some(Rule::Omit) => None,
        Some(Rule::Disconnect) => Some(change_records(&value, Records::disconnected)),
    }
}

/// What an import stores for a file's `value`, in the place of the `stored` one.
pub(crate) fn imported(ty: &GrainType, place: &Place, value: &Bytes, stored: Option<&Bytes>) -> Bytes {
    if rule(ty, place) != Some(Rule::Disconnect) {
        return value.clone();
    }
    match (stored.filter(|stored| records(stored).is_some()), records(value)) {
        (Some(stored), Some(imported)) => change_records(stored, |own| own.merged(&imported)),
        // An export of 0.1.1 has the connections.
        _ => change_records(value, Records::disconnected),
    }
}

fn rule(ty: &GrainType, place: &Place) -> Option<Rule> {
    let (_, rules) = TYPES.iter().find(|(name, _)| *name == ty.as_str())?;
    rules.iter().find(|(state, _)| *state == place.name).map(|(_, rule)| *rule)
}

fn records(value: &[u8]) -> Option<Records> {
    serde_json::from_slice(value).ok()
}

/// Keeps the bytes of a value that does not change, or cannot be read.
fn change_records(value: &Bytes, change: impl FnOnce(Records) -> Records) -> Bytes {
    let changed = records(value).and_then(|old| Some(change(old.clone())).filter(|new| *new != old));
    changed.map_or_else(
        || value.clone(),
        |new| serde_json::to_vec(&new).expect("plain data always encodes").into(),
    )
}

#[cfg(test)]
mod tests {
    use std::{fs, path::PathBuf};

    use millet_core::SessionId;
    use millet_edge::{
        Reason,
        bans::Ban,
        login::{Devices, Done, Job, Login, SecretHash},
        protocol::{ConnectionId, Stage},
    };

    use super::*;

    #[test]
    fn every_system_type_is_classified() {
        let (mut paths, mut found) = (vec![PathBuf::from("src")], Vec::new());
        while let Some(path) = paths.pop() {
            paths.extend(fs::read_dir(&path).into_iter().flatten().map(|entry| entry.unwrap().path()));
            let code = fs::read_to_string(&path).unwrap_or_default();
            let names =
                code.split("grain(").skip(1).filter_map(|rest| rest.split(')').next()?.split('"').nth(1));
            found.extend(names.filter(|name| name.starts_with("millet.")).map(String::from));
        }
        found.sort();
        assert_eq!(found, TYPES.map(|(name, _)| name), "decide what an export carries of the new type");
    }

    fn login(token_ms: u64) -> Login {
        let connection = ConnectionId { gateway: SessionId(1), number: token_ms };
        Login {
            connection,
            secret: SecretHash([7; 4]),
            resumes: vec![],
            token_ms: Some(token_ms),
            hooks: vec![],
        }
    }

    /// A user who was kicked at this time, and has logged in again.
    fn online(kicked_ms: u64) -> Devices {
        let (mut user, login) = (Devices::new(&Records::default()), login(kicked_ms + 1));
        user.kick("spam", kicked_ms);
        user.login(login.clone(), Some("phone"), Default::default(), 0);
        user.done(1, &Job::Ask(login.connection), Done::Stage(Stage::Waiting));
        user.done(1, &Job::Joined(1), Done::Yes);
        user
    }

    fn copy(from: &Devices, over: Option<&Devices>) -> Devices {
        let (ty, place) = (
            GrainType::new("millet.User").unwrap(),
            Place { store: "default".into(), name: "session".into() },
        );
        let stored = |user: &Devices| Bytes::from(serde_json::to_vec(&user.records()).unwrap());
        let value = exported(&ty, &place, stored(from)).unwrap();
        assert!(!String::from_utf8_lossy(&value).contains("gateway"));
        Devices::new(&records(&imported(&ty, &place, &value, over.map(stored).as_ref())).unwrap())
    }

    #[test]
    fn a_copied_session_ends_with_left_and_older_tokens_stay_revoked() {
        let mut user = copy(&online(100), None);
        user.done(1, &Job::Settle, Done::Yes);
        assert_eq!(user.session(1).jobs(), [Job::Left(1)]);
        assert_eq!(
            user.session_mut(0).login(login(100), Default::default()),
            Some(Reason::TokenRevoked.into())
        );
    }

    #[test]
    fn an_import_over_a_user_keeps_the_connection_the_longer_ban_and_the_later_kick() {
        let (mut banned, other) = (online(100), online(50));
        banned.set_ban(Some(Ban::new(900, "cheating".into())));
        assert_eq!(copy(&other, Some(&banned)).records(), banned.records());
        let mut merged = copy(&banned, Some(&other));
        assert_eq!(
            (merged.ban(0), merged.session(1).connection()),
            (banned.ban(0), Some(login(51).connection))
        );
        assert_eq!(
            merged.session_mut(1).login(login(99), Default::default()),
            Some(Reason::TokenRevoked.into())
        );
    }
}
