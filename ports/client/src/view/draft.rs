//! The parts of a view, on their way from its method to the task that has called it.
//!
//! They are never in a call's result, which any caller or an older gateway could get. The method leaves them in
//! [`Drafts`] on its own node. The task uses them only after the call's answer, which waits for commits (C7).

use std::{
    fmt::{Display, Write as _},
    ops::Range,
};

use bytes::Bytes;
use millet_codec::patch::{Error, Members};
use millet_core::{GrainId, RequestId, map::HashMap};
use parking_lot::Mutex;

use super::failure;

/// The result of a method that has left its parts in [`Drafts`].
pub const PLACEHOLDER: &str = "millet.parts";
/// The lists of who sees what: 4 bytes for each user and part, and the users' ids. More is `view_too_large`.
const LIST_BYTES: usize = 8 << 20;

/// What one run of a view's method has shown, and to whom.
#[derive(Clone, Default)]
pub struct Draft {
    /// The parts.
    pub members: Members,
    /// The numbers of those that every watcher sees.
    pub public: Vec<u32>,
    /// The first [`failure`]. Nothing is added after it.
    pub failure: Option<Bytes>,
    /// Each user's range in `ids` and in `seen`. A user may come more than once.
    lists: Vec<[Range<u32>; 2]>,
    ids: String,
    seen: Vec<u32>,
    /// A buffer.
    key: String,
}

impl Draft {
    /// Adds a part that nobody sees yet, and returns its number. `None` after a failure.
    pub fn add(&mut self, key: &dyn Display, json: Result<String, String>) -> Option<u32> {
        if self.failure.is_some() {
            return None;
        }
        self.key.clear();
        write!(self.key, "{key}").expect("a key can be displayed");
        let why = match json.map(|json| self.members.push(&self.key, &json)) {
            Ok(Ok(number)) => return Some(number),
            Ok(Err(Error::TooLarge)) => {
                self.failure =
                    Some(failure("view_too_large", "all parts together are over 4 MiB; show less"));
                return None;
            }
            Ok(Err(why)) => why.to_string(),
            Err(why) => why,
        };
        // Every watcher gets the failure, and the reason may name what is hidden.
        tracing::debug!(key = %self.key, %why, "a part of a view has no JSON");
        let message = "a part has no JSON, or is nested too deeply; the worker's debug log names it";
        self.failure = Some(failure("view_failed", message));
        None
    }

    /// Shows parts to a user.
    pub fn show(&mut self, user: &dyn Display, parts: &[u32]) {
        if self.failure.is_some() || parts.is_empty() {
            return;
        }
        let (id, seen) = (self.ids.len() as u32, self.seen.len() as u32);
        write!(self.ids, "{user}").expect("an id can be displayed");
        self.seen.extend(parts);
        self.lists.push([id..self.ids.len() as u32, seen..self.seen.len() as u32]);
        if self.list_bytes() > LIST_BYTES {
            let message = "the lists of who sees what are over 8 MiB; name fewer users, or use show_all";
            self.failure = Some(failure("view_too_large", message));
        }
    }

    /// The memory that it takes.
    pub fn bytes(&self) -> usize {
        self.members.bytes() + self.list_bytes()
    }

    fn list_bytes(&self) -> usize {
        self.ids.len() + size_of_val(&*self.seen) + size_of_val(&*self.lists)
    }

    /// The arguments of each [`Draft::show`].
    pub fn lists(&self) -> impl Iterator<Item = (&str, &[u32])> {
        let wide = |range: &Range<u32>| range.start as usize..range.end as usize;
        self.lists.iter().map(move |[id, seen]| (&self.ids[wide(id)], &self.seen[wide(seen)]))
    }
}

/// The calls by which this node computes views at the moment. It is a resource of the runtime.
#[derive(Default)]
pub struct Drafts(Mutex<HashMap<RequestId, Call>>);

struct Call {
    grain: GrainId,
    draft: Option<Box<Draft>>,
}

/// A call in [`Drafts`], until this is dropped.
pub struct Awaited<'a>(&'a Drafts, RequestId);

impl Drafts {
    /// Notes a call before it is made. Its id is random, so no other caller has it.
    pub fn begin(&self, call: RequestId, grain: GrainId) -> Awaited<'_> {
        self.0.lock().insert(call, Call { grain, draft: None });
        Awaited(self, call)
    }

    /// Whether this call computes a view of this grain.
    pub fn awaits(&self, call: RequestId, grain: &GrainId) -> bool {
        self.0.lock().get(&call).is_some_and(|call| call.grain == *grain)
    }

    /// Leaves the parts of a call, unless its caller has given up.
    pub fn put(&self, call: RequestId, draft: Draft) {
        if let Some(call) = self.0.lock().get_mut(&call) {
            call.draft = Some(Box::new(draft));
        }
    }
}

impl Awaited<'_> {
    /// What the method has left.
    pub fn finish(self) -> Option<Box<Draft>> {
        self.0.0.lock().get_mut(&self.1)?.draft.take()
    }
}

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}
