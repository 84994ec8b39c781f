//! Gets all states of an activation, with the first rows of its tables, in one request of a store that has [`Shortcuts`].
//!
//! The grains of a type nearly always declare the same states. So the request is known before the grain is created, and a
//! leased grain sends it together with the request for its lease. `loading.rs` asks for whatever the answer lacks.
//!
//! [`Shortcuts`]: millet_core::store::start::Shortcuts

use std::sync::Arc;

use futures::future::{MaybeDone, maybe_done};
use millet_core::{
    BootTime, BoxFuture, ErrorKind, GrainId, SessionId,
    control::{Point, reached},
    store::{
        StateStore, StoreError,
        start::{Access, Loaded, Start, Started, Wanted},
    },
};
use parking_lot::Mutex;

use crate::fields::{
    field::Fields,
    loading::failure,
    owner::Owner,
    retry::{is_outage, retry},
    slots::Slot,
};

/// The states that the grains of one type start with.
pub struct Plan {
    store: Arc<dyn StateStore>,
    states: Arc<[Wanted]>,
    /// How many of them the grain declares. Millet's own follow.
    declared: usize,
}

/// Opens that were asked for together with the lease. They are sent when this is first polled.
pub type EarlyOpen = MaybeDone<BoxFuture<'static, Result<Started, StoreError>>>;

impl Plan {
    /// `None` unless all fields are in one store that has shortcuts. `own` is a further state, and the store that has it.
    pub fn of(fields: Fields<'_>, own: Option<(&str, &Arc<dyn StateStore>)>) -> Option<Self> {
        let (mut states, mut stores) = (Vec::new(), Vec::new());
        fields(&mut |field| {
            let wants_rows = field.table().is_some_and(|table| table.paging.is_none());
            states.push(Wanted { slot: field.slot().name.into(), wants_rows });
            stores.push(field.slot().store.clone());
        });
        let (store, declared) = (stores.pop()?, states.len());
        let own = own.filter(|(_, other)| Arc::ptr_eq(other, &store));
        states.extend(own.map(|(slot, _)| Wanted { slot: slot.into(), wants_rows: false }));
        let is_possible =
            store.shortcuts().is_some() && stores.iter().all(|other| Arc::ptr_eq(other, &store));
        is_possible.then(|| Self { store, states: states.into(), declared })
    }

    /// Whether a grain has declared just these states, in this order.
    pub fn fits(&self, slots: &[Arc<Slot>]) -> bool {
        let is_same = |(slot, wanted): (&Arc<Slot>, &Wanted)| {
            slot.name == wanted.slot && Arc::ptr_eq(&slot.store, &self.store)
        };
        slots.len() == self.declared && slots.iter().zip(&*self.states).all(is_same)
    }

    /// Opens the states for an activation whose session is about to ask for the lease.
    pub fn open_early(&self, grain: GrainId, session: SessionId, activation: u32) -> EarlyOpen {
        maybe_done(self.ask(grain, Access::OpenWhenLeased { session, activation }))
    }

    /// The first of the plan's states. `early` must have been made with the owner's session and number. `reopen` and the
    /// errors are those of [`load`](super::loading::load).
    pub async fn start(
        &self,
        owner: &dyn Owner,
        early: Option<Box<EarlyOpen>>,
        reopen: bool,
        until: BootTime,
    ) -> Result<Vec<Loaded>, ErrorKind> {
        let (early, token) = (Mutex::new(early), owner.token());
        let access =
            owner.shard().filter(|_| !reopen).map_or(Access::Open(token), |shard| Access::Load(shard, token));
        let ask = || async {
            reached(Point::BeforeOpen);
            let early = early.lock().take().map(|early| *early);
            let opened = match early {
                Some(MaybeDone::Future(answer)) => Some(answer.await?),
                Some(MaybeDone::Done(answer)) => Some(answer?),
                Some(MaybeDone::Gone) | None => None,
            };
            // The store may have seen an earlier grant, which this node has given up since (R1).
            match opened.filter(|opened| opened.grant == token.epoch.grant && !opened.states.is_empty()) {
                Some(opened) => Ok(opened),
                None => self.ask(owner.grain(), access).await,
            }
        };
        let started = retry(owner, until, ask, is_outage).await;
        started.map(|started| started.states).map_err(|error| failure(owner, &self.states[0].slot, &error))
    }

    fn ask(&self, grain: GrainId, access: Access) -> BoxFuture<'static, Result<Started, StoreError>> {
        let (store, start) = (self.store.clone(), Start { grain, states: self.states.clone(), access });
        Box::pin(async move {
            match store.shortcuts() {
                Some(shortcuts) => shortcuts.start(start).await,
                None => Ok(Started::default()),
            }
        })
    }
}
