//! Tells a turn which reminder it is for, in the context of the call.

use std::time::{Duration, SystemTime};

use millet_core::{GrainId, RequestId};
use xxhash_rust::xxh3::xxh3_128;

use crate::reminders::{repeat::Timing, table::Id};

/// Callers outside the cluster cannot write context.
const KEY: &str = millet_runtime::REPEATED_CALL;

/// The time of a reminder that a turn is called for. A repeated call has the same `series` and `count`, and a call for a
/// later time of that name has a higher `(series, count)`.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Reminded {
    /// The reminder's name.
    pub name: String,
    /// Higher each time that a reminder of this name is set or changed.
    pub series: u64,
    /// Which time of the series it is, from 1. Missed times count too.
    pub count: u64,
    /// When it was due.
    pub due: SystemTime,
}

/// The same for every call for one time, so effect keys are too (R14).
pub fn request(id: &Id, series: u64, count: u64) -> RequestId {
    RequestId(xxh3_128(format!("{} {series} {count} {}", id.grain, id.name).as_bytes()))
}

/// Its entry of the call's context.
pub fn entry(id: &Id, series: u64, Timing { due_ms, count, .. }: &Timing) -> (String, String) {
    (KEY.into(), format!("{series} {count} {due_ms} {}", id.name))
}

/// `None` also in the turns that the reminded one calls or tells: a node of 0.1.0 hands on its context, but not its request.
pub fn read(context: &[(String, String)], grain: GrainId, turn: RequestId) -> Option<Reminded> {
    let mut words = context.iter().find(|(key, _)| key == KEY)?.1.splitn(4, ' ');
    let mut number = || words.next()?.parse::<u64>().ok();
    let (series, count, due) = (number()?, number()?, time(number()?));
    let id = Id { grain, name: words.next()?.into() };
    (request(&id, series, count) == turn).then_some(Reminded { name: id.name, series, count, due })
}

pub fn time(ms: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(ms)
}
