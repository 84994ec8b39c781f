//! The request ids of a turn and of its calls, which are the same in every try (T13, T14). Pure.
//!
//! Stored answers and outside systems know these ids, so no later build may compute others.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
};

use millet_core::{GrainId, GrainType, Key, MethodId, RequestId, hash::grain_hash, limits};
use parking_lot::Mutex;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// The callees that one turn counts apart. Only a reference that is kept beyond its turn reaches more.
const CALLEES: usize = 4 * limits::TARGETS;

/// The id of a request that an argument names (T13).
pub fn of_argument(grain: &GrainId, method: MethodId, argument: &[u8]) -> RequestId {
    of_callee(RequestId(xxh3_128(argument)), grain, (&grain.ty, &grain.key, method))
}

/// The id of a turn's first call of this method of this grain.
#[inline]
pub fn of_callee(turn: RequestId, caller: &GrainId, (ty, key, method): Callee<'_>) -> RequestId {
    let number = |key: &Key| match key {
        Key::Int(key) => u128::from(*key),
        Key::Text(key) => xxh3_128(key.as_bytes()),
    };
    let types = u128::from(caller.ty.id()) << 64 | u128::from(ty.id().wrapping_add(method.0.into()));
    RequestId(xxh3_128(
        [turn.0, types, number(&caller.key), number(key)].map(u128::to_le_bytes).as_flattened(),
    ))
}

/// The id of a turn's call as builds up to 0.1.1 have it.
pub fn of_position(turn: RequestId, caller: &GrainId, position: u32) -> RequestId {
    let mut bytes = [0u8; 28];
    bytes[..16].copy_from_slice(&turn.0.to_le_bytes());
    bytes[16..24].copy_from_slice(&grain_hash(caller).to_le_bytes());
    bytes[24..].copy_from_slice(&position.to_le_bytes());
    RequestId(xxh3_128(&bytes))
}

/// The id of a `joined` or `left` call for the session with this number and device class. The numbers begin again when a
/// user is erased, and the `incarnation` differs then.
pub fn of_session(
    grain: &GrainId,
    method: MethodId,
    (incarnation, session): (u32, u64),
    class: Option<&str>,
) -> RequestId {
    let name = format!("millet.session {incarnation} {session} {}", class.unwrap_or_default());
    of_argument(grain, method, name.as_bytes())
}

/// A digest of encoded arguments whose type is not known. It hashes how often each byte occurs, because a hashed map or set
/// has another order in each try. So it cannot tell arguments apart that have the same bytes in another order.
pub fn digest_in_any_order(args: &[u8]) -> u64 {
    let mut counts = [0u32; 256];
    args.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
    xxh3_64(counts.map(u32::to_le_bytes).as_flattened())
}

/// A grain and one of its methods.
pub type Callee<'a> = (&'a GrainType, &'a Key, MethodId);

/// How often a turn has called each callee. Most turns have one, which needs no lock and no allocation.
#[derive(Default)]
pub struct CallCounts {
    first: AtomicU64,
    first_count: AtomicU32,
    others: Mutex<Option<Box<Others>>>,
}

#[derive(Default)]
struct Others {
    counts: BTreeMap<u128, u32>,
    /// Shared by the callees beyond [`CALLEES`].
    rest: u32,
}

impl CallCounts {
    /// The id of the next call, given [that of the first](of_callee).
    #[inline]
    pub fn next(&self, callee: RequestId) -> RequestId {
        let name = callee.0 as u64 | 1;
        let count = match self.first.compare_exchange(0, name, Relaxed, Relaxed) {
            Err(first) if first != name => self.count_other(callee),
            Ok(_) | Err(_) => self.first_count.fetch_add(1, Relaxed),
        };
        RequestId(callee.0.wrapping_add(count.into()))
    }

    #[inline(never)]
    fn count_other(&self, callee: RequestId) -> u32 {
        let mut others = self.others.lock();
        let Others { counts, rest } = &mut **others.get_or_insert_default();
        let has_room = counts.len() < CALLEES || counts.contains_key(&callee.0);
        let count = if has_room { counts.entry(callee.0).or_default() } else { rest };
        std::mem::replace(count, count.wrapping_add(1))
    }
}
