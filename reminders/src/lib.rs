//! Reminders: calls that are stored, and made when they are due, whether or not their grain is active.
//!
//! The table is a tree of pages, each a sharded grain of the type `millet.Reminders` (`page`). A full page sends new
//! reminders on to its children, so one save is small however many there are (`table`, pure). Nodes keep the pages
//! active with [`wake`].

mod page;
mod table;

use std::{convert::Infallible, marker::PhantomData, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use futures::future::join_all;
use millet_core::{
    CallError, ErrorKind, GrainId, Key, Method, PlatformError, Service, envelope::no_context, limits,
};
use millet_runtime::{Ctx, Detached, Grain};

use page::page::{Change, ChangeArgs};
pub use page::{Page, PageRef, PageService, SHARDS};
use table::{Entry, Id};

/// Bytes of a reminder's name, and of its encoded arguments: each save of a page writes all of its reminders.
const NAME_BYTES: usize = 128;
const ARGUMENT_BYTES: usize = 1024;
/// The shortest period. For less, use a timer.
const SHORTEST: Duration = Duration::from_secs(1);

/// Gives [`Ctx`] its reminders.
pub trait RemindCtx<G: Grain> {
    /// This grain's reminder of this name.
    fn reminder(&self, name: impl Into<String>) -> Reminder<G::Service>;
}

impl<G: Grain> RemindCtx<G> for Ctx<G> {
    fn reminder(&self, name: impl Into<String>) -> Reminder<G::Service> {
        let id = Id { grain: self.grain(), name: name.into() };
        Reminder { id, out: self.detached(), service: PhantomData }
    }
}

/// One reminder of a grain of service `S`. It may be used off the turn.
pub struct Reminder<S> {
    id: Id,
    out: Detached,
    service: PhantomData<S>,
}

impl<S: Service> Reminder<S> {
    /// Has the grain's method `M` called `after` this time, and then `every` so often (at least a second), by the wall
    /// clock. Replaces a reminder of the same name, and returns when it is stored.
    ///
    /// Each call is made at least once: it is repeated until the method has answered. Periods that were missed while
    /// the cluster was down make one call.
    ///
    /// # Errors
    /// `TooLarge` for a name over 128 bytes or arguments over 1 KiB; else as any call. It is safe to repeat.
    ///
    /// Cancel safety: the reminder may be set or not.
    pub async fn set<M: Method<Service = S>>(
        &self,
        args: M::Args,
        after: Duration,
        every: Option<Duration>,
    ) -> Result<(), PlatformError> {
        let args = M::encode_args(&args)?;
        for (what, bytes, limit) in
            [("name", self.id.name.len(), NAME_BYTES), ("arguments", args.len(), ARGUMENT_BYTES)]
        {
            if bytes > limit {
                return Err(ErrorKind::TooLarge {
                    what: format!("a reminder's {what} of {bytes} bytes"),
                    limit,
                }
                .into());
            }
        }
        if every.is_some_and(|every| every < SHORTEST) {
            let why = format!("a reminder's period is at least {SHORTEST:?}; use a timer for less");
            return Err(ErrorKind::BadArgument { why }.into());
        }
        let entry = Entry {
            method: M::INFO.name.to_owned(),
            args: BASE64_STANDARD.encode(args),
            due_ms: self.out.clock().wall_ms().saturating_add(millis(after)),
            every_ms: every.map(millis),
        };
        self.change(Some(entry)).await
    }

    /// Removes the reminder, if there is one. A call that is on its way still arrives.
    ///
    /// # Errors
    /// As any call. It is safe to repeat.
    ///
    /// Cancel safety: the reminder may be removed or not.
    pub async fn cancel(&self) -> Result<(), PlatformError> {
        self.change(None).await
    }

    async fn change(&self, entry: Option<Entry>) -> Result<(), PlatformError> {
        let args = Change::encode_args(&ChangeArgs { id: self.id.clone(), entry })?;
        for key in self.id.path() {
            let to = (page::id(key), Change::INFO.id);
            let outcome = self.out.call(to, args.clone(), no_context(), limits::DEFAULT_DEADLINE).await;
            if Change::decode_result(outcome).map_err(platform)? {
                return Ok(());
            }
        }
        Err(ErrorKind::Overloaded { retry_after: SHORTEST, what: "the table of reminders".into() }.into())
    }
}

/// The pages at the top of the table.
pub fn roots() -> impl Iterator<Item = GrainId> {
    table::ROOTS.map(page::id)
}

/// Activates the pages below and at `roots`, wherever they are. False if one did not answer.
///
/// Cancel safety: may be dropped at any time.
pub async fn wake(mut roots: Vec<Key>, page: impl Fn(Key) -> Option<PageRef>) -> bool {
    const AT_ONCE: usize = 64;
    let mut is_complete = true;
    while !roots.is_empty() {
        let pages: Vec<_> =
            roots.split_off(roots.len().saturating_sub(AT_ONCE)).into_iter().filter_map(&page).collect();
        for children in join_all(pages.iter().map(PageRef::children)).await {
            is_complete &= children.is_ok();
            roots.extend(children.into_iter().flatten().map(Key::Int));
        }
    }
    is_complete
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

fn platform(error: CallError<Infallible>) -> PlatformError {
    let CallError::Platform(error) = error;
    match error.kind() {
        ErrorKind::NoSuchGrain { .. } => ErrorKind::Unavailable {
            what: "no node keeps reminders; build the nodes with .reminders()".into(),
        }
        .into(),
        _ => error,
    }
}

/// What generated code names; users' code finds it in `millet`, which depends on this crate.
mod rt {
    pub(crate) use ::serde;
    pub(crate) use bytes::Bytes;
    pub(crate) use millet_client::codec;
    pub(crate) use millet_core::*;
    pub(crate) use millet_runtime::{slot::*, *};
}
