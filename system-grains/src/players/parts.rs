//! The result of a view that differs by watcher. `millet_edge::view::draft` says how it reaches the watchers.

use std::{
    borrow::Borrow,
    collections::BTreeMap,
    fmt::{self, Display},
    hash::Hash,
    sync::Arc,
};

use millet_codec::calls::event_json;
use millet_core::{RequestId, map::HashMap};
use millet_edge::view::draft::{Draft, Drafts, PLACEHOLDER};
use millet_runtime::{Ctx, Grain};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::players::handles::ClientCtx as _;

/// The result of a `#[view]` method that shows each watcher only some parts. A client sees a map from key to part.
///
/// The method runs once for all watchers, and each part is encoded and compared once. If a user is shown a key twice,
/// the later part counts. A caller of the method gets what `ctx.client().user()` sees. A `#[once(argument)]` method
/// gives only the parts of `show_all`, because other users can get its stored answer.
///
/// Return it as it is, or in a `Result`. Inside another value it gives `view_failed`.
pub struct Parts<T> {
    /// What `user` sees, in an ordinary call.
    own: BTreeMap<String, T>,
    user: Option<String>,
    /// Set if the call computes the view for its watchers.
    watched: Option<Box<Watched>>,
}

struct Watched {
    drafts: Arc<Drafts>,
    call: RequestId,
    draft: Draft,
}

impl<T> Parts<T> {
    /// Shows nothing yet.
    pub fn new<G: Grain>(ctx: &Ctx<G>) -> Self {
        let call = ctx.call_id();
        let drafts = ctx.resource::<Drafts>().ok().filter(|drafts| drafts.awaits(call, &ctx.grain()));
        let watched = drafts.map(|drafts| Box::new(Watched { drafts, call, draft: Draft::default() }));
        let user = ctx.client().user().filter(|_| !ctx.is_named_by_argument()).map(str::to_owned);
        Self { own: BTreeMap::new(), user, watched }
    }

    /// The parts that a caller of the method has got. Inside the view's own method it may be empty.
    pub fn into_map(self) -> BTreeMap<String, T> {
        self.own
    }

    fn is_caller(&self, user: &dyn Display) -> bool {
        self.user.is_some() && self.user == Some(user.to_string())
    }
}

impl<T: Serialize + Clone> Parts<T> {
    /// Shows a part to all who may watch the view.
    pub fn show_all(&mut self, key: impl Display, part: &T) {
        if let Some(Watched { draft, .. }) = self.watched.as_deref_mut() {
            let number = draft.add(&key, event_json(part));
            draft.public.extend(number);
        } else {
            self.own.insert(key.to_string(), part.clone());
        }
    }

    /// Shows a part to these users: `[user]`, or the members of a team. Others may get another part under this key.
    pub fn show_to(&mut self, users: impl IntoIterator<Item: Display>, key: impl Display, part: &T) {
        let mut users = users.into_iter();
        if let Some(Watched { draft, .. }) = self.watched.as_deref_mut() {
            let mut added = None;
            for user in users {
                let number = *added.get_or_insert_with(|| draft.add(&key, event_json(part)));
                draft.show(&user, number.as_slice());
            }
        } else if users.any(|user| self.is_caller(&user)) {
            self.own.insert(key.to_string(), part.clone());
        }
    }

    /// Shows each user the parts with that user's keys, which may come in any order.
    ///
    /// `part` returns a `T` or a `&T`, or `None` to leave the key out. It is called once for a key, however many users
    /// see it. So parts that nobody sees cost nothing.
    pub fn show_each<K: Display + Hash + Eq + Clone, P: Borrow<T>>(
        &mut self,
        sights: impl IntoIterator<Item = (impl Display, impl IntoIterator<Item = K>)>,
        mut part: impl FnMut(K) -> Option<P>,
    ) {
        let (mut numbers, mut seen) = (HashMap::<K, Option<u32>>::default(), Vec::<u32>::new());
        for (user, keys) in sights {
            if let Some(Watched { draft, .. }) = self.watched.as_deref_mut() {
                if draft.failure.is_some() {
                    return;
                }
                seen.clear();
                keys.into_iter().for_each(|key| {
                    let add = |key: &K| draft.add(key, event_json::<T>(part(key.clone())?.borrow()));
                    if let Some(number) = *numbers.entry(key).or_insert_with_key(add) {
                        seen.push(number);
                    }
                });
                draft.show(&user, &seen);
            } else if self.is_caller(&user) {
                let new = keys.into_iter().filter(|key| numbers.insert(key.clone(), None).is_none());
                self.own.extend(new.filter_map(|key| Some((key.to_string(), T::clone(part(key)?.borrow())))));
            }
        }
    }
}

impl<T: Serialize> Serialize for Parts<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Some(watched) = &self.watched else { return self.own.serialize(to) };
        watched.drafts.put(watched.call, watched.draft.clone());
        to.serialize_str(PLACEHOLDER)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Parts<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(from).map(|own| Self { own, user: None, watched: None })
    }
}

impl<T: fmt::Debug> fmt::Debug for Parts<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Parts").field(&self.own).finish()
    }
}
