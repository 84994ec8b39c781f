//! The views that a connection watches: who may see which (E27, E28), and how fast snapshots are sent (E32).

use std::{sync::Arc, time::Duration};

use millet_core::{BootTime, ErrorKind, GrainId, Key, MethodId, marks::Audience, sabotage};
use serde::Deserialize;

use super::{Link, Now, policy::Rate};
use crate::{
    Reason,
    protocol::{EVERYBODY, StreamName},
    view::{
        Carrier, ViewName, failure,
        packet::{self, Part},
        replica::{Replica, WatchCursor},
    },
    wire::Id,
};

/// Watches of one connection: `BadArgument`.
const WATCHES: usize = 64;
/// A connection gets 1 MB of snapshots a second. Further ones wait.
const SNAPSHOT_BYTE: Duration = Duration::from_micros(1);

#[derive(Default)]
pub(super) struct Watches {
    list: Vec<Watch>,
    /// The list or the session's rooms have changed.
    pub(super) are_new_to_driver: bool,
    snapshots: Rate,
}

pub(crate) struct Watch {
    id: u16,
    pub(crate) name: ViewName,
    pub(crate) carrier: Carrier,
    pub(crate) user: Arc<str>,
    room: Option<StreamName>,
    /// The session is in `room`, or it needs none.
    pub(crate) is_allowed: bool,
    cursor: WatchCursor,
    /// The bytes of its next snapshot that have been counted against the rate.
    paid: usize,
}

/// The body of `millet.watch` and `millet.unwatch`.
#[derive(Deserialize)]
struct WatchRequest {
    id: u16,
    #[serde(default)]
    view: String,
}

enum Refusal {
    Route(Reason),
    Input(ErrorKind),
}

impl Link {
    /// The watches, if they have changed. [`Link::pull_view`] numbers them in this order.
    pub(crate) fn changed_watches(&mut self) -> Option<&[Watch]> {
        let watches = self.watches.as_mut().filter(|watches| watches.are_new_to_driver)?;
        watches.are_new_to_driver = false;
        for watch in &mut watches.list {
            let is_in =
                |room: &StreamName| self.streams.names().any(|(name, is_member)| is_member && name == room);
            watch.is_allowed = watch.room.as_ref().is_none_or(is_in);
            sabotage!(C7Room, watch.is_allowed = true);
            // Its copy may be a new one.
            if !watch.is_allowed && !matches!(watch.cursor, WatchCursor::Failed(_)) {
                watch.cursor = WatchCursor::New;
            }
        }
        Some(&watches.list)
    }

    /// Adds to the next write what the copy has for a watch. One that is not allowed has no copy. False: try again.
    pub(crate) fn pull_view(&mut self, index: usize, copy: Option<&mut Replica>, now: Now) -> bool {
        let can_deliver = self.can_deliver(now) && !self.admission.is_closing();
        let Some(Watches { list, snapshots, .. }) = self.watches.as_deref_mut().filter(|_| can_deliver)
        else {
            return false;
        };
        let Watch { id, cursor, paid, .. } = &mut list[index];
        let cost = |bytes: usize| SNAPSHOT_BYTE * u32::try_from(bytes).unwrap_or(u32::MAX);
        // Charge for a snapshot before it is fetched, because fetching costs as much as sending.
        if let Some(copy) = copy.as_ref().filter(|copy| *paid == 0 && copy.needs_snapshot(cursor)) {
            if snapshots.free_at() > now.boot {
                return false;
            }
            *paid = copy.snapshot_bytes;
            snapshots.take(cost(*paid), now.boot);
        }
        let put = |part: Part, payload: &[u8]| {
            if part == Part::Snapshot {
                snapshots.take(cost(payload.len().saturating_sub(std::mem::take(paid))), now.boot);
            }
            packet::put(&mut self.out, *id, part, payload);
        };
        match copy {
            Some(copy) => copy.pull(cursor, put),
            None => cursor.fail(&failure("not_in_room", "this view is for the members of its room"), put),
        }
        true
    }

    /// When snapshots that are held back may be sent.
    pub(crate) fn snapshots_due(&self, now: Now) -> BootTime {
        let free = self.watches.as_ref().map(|watches| watches.snapshots.free_at());
        free.filter(|free| *free > now.boot).unwrap_or(BootTime::NEVER)
    }

    /// Takes `millet.watch` if the client `wants` the view, else `millet.unwatch`.
    pub(super) fn watch(&mut self, id: Option<Id>, body: &str, wants: bool) {
        match self.change_watches(body, wants) {
            Ok(()) => self.answer(id, "{}"),
            Err(Refusal::Route(reason)) => self.refuse(id, reason),
            Err(Refusal::Input(kind)) => self.fail_with(id, &kind),
        }
    }

    fn change_watches(&mut self, body: &str, wants: bool) -> Result<(), Refusal> {
        let bad = |why: String| Refusal::Input(ErrorKind::BadArgument { why });
        let user = self.session.and(self.user.as_ref()).ok_or(Refusal::Route(Reason::NotLoggedIn))?;
        let request: WatchRequest = serde_json::from_str(body)
            .map_err(|_| bad("a watch has an id from 0 to 65535, and the name of a view".into()))?;
        let new = wants.then(|| self.find_view(&request, user)).transpose()?;
        let watches = self.watches.get_or_insert_default();
        watches.list.retain(|watch| watch.id != request.id);
        if wants && watches.list.len() == WATCHES {
            return Err(bad(format!("a connection watches at most {WATCHES} views; end a watch")));
        }
        watches.list.reserve_exact(wants.into());
        watches.list.extend(new);
        watches.are_new_to_driver = true;
        Ok(())
    }

    fn find_view(&self, WatchRequest { id, view }: &WatchRequest, user: &Arc<str>) -> Result<Watch, Refusal> {
        let (grain, method) = view.rsplit_once('.').unwrap_or_default();
        let (interface, key) = grain.split_once('/').unwrap_or((grain, &**user));
        let route = self.policy.routes.views.get(interface).and_then(|views| views.get(method));
        let route = route.ok_or(Refusal::Route(Reason::UnknownRoute))?;
        let key = Key::parse(route.keys, key).map_err(Refusal::Input)?;
        let room = match route.audience {
            Audience::Room(pattern) => Some(room(pattern, &key).map_err(Refusal::Input)?),
            _ if key.to_string() == **user => None,
            _ => return Err(Refusal::Route(Reason::OtherKey)),
        };
        let name = ViewName { grain: GrainId::new(route.ty.clone(), key), method: MethodId::of(method).0 };
        Ok(Watch {
            id: *id,
            name,
            carrier: route.carrier,
            user: user.clone(),
            room,
            is_allowed: false,
            cursor: WatchCursor::New,
            paid: 0,
        })
    }
}

/// The room whose members may watch the view. A key cannot turn it into `everybody`.
fn room(pattern: &str, key: &Key) -> Result<StreamName, ErrorKind> {
    let name = pattern.replace("{key}", &key.to_string());
    if name == EVERYBODY && pattern != EVERYBODY {
        return Err(ErrorKind::BadKey { why: format!("the room {EVERYBODY} is reserved; use another key") });
    }
    let name = StreamName::Room(name.into());
    name.key().map(|_| name)
}
