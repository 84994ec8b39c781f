//! Checks a caller's push, before anything is stored or sent. Pure.

use std::collections::BTreeSet;

use millet_core::{Key, PlatformError};
use millet_edge::{
    protocol::{EVERYBODY, StreamName},
    stream::Message,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{outbox::DEFAULT_EXPIRY, push::bad};

/// As for the header `Idempotency-Key`.
const KEY_BYTES: usize = 255;
/// The users of one push. Their rows fit into one commit.
const USERS: usize = 100_000;
const DEFAULT_PER_SECOND: u32 = 1000;
const MOST_PER_SECOND: u32 = 10_000;
/// Many clients' JSON readers refuse more.
const BODY_LEVELS: usize = 64;

/// Who gets a push.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Audience {
    /// One user.
    User(String),
    /// Up to 100,000 users. One who is named twice gets it once.
    Users(Vec<String>),
    /// The members of a room.
    Room(String),
    /// Every session.
    Everybody,
}

/// A push that was checked.
#[derive(Serialize, Deserialize)]
pub struct Request {
    pub(crate) content: Content,
    /// Distinct, and at least one.
    pub(crate) receivers: Vec<String>,
    pub(crate) per_second: u32,
}

/// What each receiver gets, and how.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Content {
    pub(crate) kind: Kind,
    pub(crate) event: String,
    pub(crate) json: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) enum Kind {
    #[default]
    Plain,
    Room,
    Confirmed {
        expires_after_s: u64,
    },
}

impl Request {
    pub(crate) fn check(
        to: Audience,
        event: String,
        body: Option<Value>,
        confirmed: Option<bool>,
        expires_after_s: Option<u64>,
        per_second: Option<u32>,
    ) -> Result<Self, PlatformError> {
        let per_second = per_second.unwrap_or(DEFAULT_PER_SECOND);
        if !(1..=MOST_PER_SECOND).contains(&per_second) {
            return Err(bad(format!("per_second is 1 to {MOST_PER_SECOND}, not {per_second}")));
        }
        let kind = kind(&to, confirmed, expires_after_s)?;
        let mut body = body.unwrap_or_else(|| Value::Object(Default::default()));
        if is_deeper(&body, BODY_LEVELS) {
            return Err(bad(format!("body is nested more than {BODY_LEVELS} deep")));
        }
        body.sort_all_objects();
        let content = Content { kind, event, json: body.to_string() };
        // This also refuses the names of the platform's own events.
        Message::new(&content.event, &content.json)?;
        Ok(Self { content, receivers: receivers(to)?, per_second })
    }

    /// Tells a repeat from another push. It is stored, so later builds must compute the same.
    pub(crate) fn digest(&self) -> u64 {
        let Content { kind, event, json } = &self.content;
        let all = (kind, event, json, BTreeSet::from_iter(&self.receivers), self.per_second);
        xxhash_rust::xxh3::xxh3_64(&serde_json::to_vec(&all).expect("plain data always encodes"))
    }
}

impl Content {
    pub(crate) fn is_confirmed(&self) -> bool {
        matches!(self.kind, Kind::Confirmed { .. })
    }
}

/// The key of a push's grain.
pub(crate) fn job_key(key: &str) -> Result<Key, PlatformError> {
    if !(1..=KEY_BYTES).contains(&key.len()) {
        return Err(bad(format!(
            "key has 1 to {KEY_BYTES} bytes, not {}; give each push its own",
            key.len()
        )));
    }
    Ok(Key::text(key)?)
}

fn kind(to: &Audience, confirmed: Option<bool>, expires_after_s: Option<u64>) -> Result<Kind, PlatformError> {
    let is_room = matches!(to, Audience::Room(_) | Audience::Everybody);
    match (confirmed.unwrap_or(false), expires_after_s) {
        (false, None) => Ok(if is_room { Kind::Room } else { Kind::Plain }),
        (false, Some(_)) => {
            Err(bad("only a confirmed push expires; set confirmed, or leave expires_after_s out"))
        }
        (true, _) if is_room => {
            Err(bad("only users get confirmed pushes; list them, or leave confirmed out"))
        }
        (true, Some(0)) => Err(bad("expires_after_s is at least 1")),
        (true, time) => Ok(Kind::Confirmed { expires_after_s: time.unwrap_or(DEFAULT_EXPIRY.as_secs()) }),
    }
}

fn receivers(to: Audience) -> Result<Vec<String>, PlatformError> {
    match to {
        Audience::User(user) => distinct_users(&[user]),
        Audience::Users(users) => distinct_users(&users),
        Audience::Room(room) if room == EVERYBODY => {
            Err(bad(r#"that room is reserved; to reach all sessions, write "to": "everybody""#))
        }
        Audience::Room(room) => {
            StreamName::Room(room.as_str().into()).key().map_err(|why| bad(format!("to.room: {why}")))?;
            Ok(vec![room])
        }
        Audience::Everybody => Ok(vec![EVERYBODY.into()]),
    }
}

fn distinct_users(users: &[String]) -> Result<Vec<String>, PlatformError> {
    if !(1..=USERS).contains(&users.len()) {
        return Err(bad(format!("a push has 1 to {USERS} users, not {}; split a longer list", users.len())));
    }
    for (index, user) in users.iter().enumerate() {
        let unfit = |why| bad(format!("the user at index {index} is invalid, so nothing is sent: {why}"));
        StreamName::User(user.as_str().into()).key().map_err(unfit)?;
    }
    let mut seen = BTreeSet::new();
    Ok(users.iter().filter(|user| seen.insert(*user)).cloned().collect())
}

fn is_deeper(value: &Value, levels: usize) -> bool {
    match value {
        Value::Array(items) => levels == 0 || items.iter().any(|item| is_deeper(item, levels - 1)),
        Value::Object(fields) => levels == 0 || fields.values().any(|field| is_deeper(field, levels - 1)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
