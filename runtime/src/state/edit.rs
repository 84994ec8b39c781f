//! Carries out an operator's write to a stored state, or a job on all of a grain's data.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet_commit::{
    OperatorWrite,
    fields::{Owner as _, loading::load_into, retry::catch_store_panic},
    save,
};
use millet_core::{
    BootTime, ErrorKind, Sender,
    store::{TableHeader, Version, Write, remove_rows},
};

use super::{fields::visit, loading};
use crate::{
    Detached, GrainFilter,
    activation::{
        Activation,
        any_grain::AnyGrain,
        orders::{Holder, Job, NotWritten, Order, Outcome, StateWrite, StateWritten, Task},
        slots::Slot,
    },
    calling::origin::Fence,
    unwind::{caught, caught_now},
};

/// The extra time for an order that has started when its time limit passes.
pub(crate) const GRACE: Duration = Duration::from_secs(5);
const IS_TABLE: &str = "a table cannot be set; clear it, or replace it with `milletctl data import`";

/// Carries out a waiting order, before the grain loads its states. Returns whether there was one.
pub(crate) async fn carry_out(
    act: &Arc<Activation>,
    g: &mut dyn AnyGrain,
    slots: &[Arc<Slot>],
) -> Result<bool, ErrorKind> {
    let Some(Order { task, told, number: _ }) = act.host.orders.take(&act.key) else { return Ok(false) };
    let write = match task {
        Task::Write(write) => write,
        Task::Job(job) => {
            drop(told);
            return Box::pin(run(act, job)).await.map(|()| true);
        }
    };
    let outcome = Box::pin(written(act, g, slots, &write)).await;
    let lost = match &outcome {
        // A save with an unknown outcome ends the activation (R3).
        Err(NotWritten::Unknown(why)) => Some(why.clone()),
        Ok(_) | Err(_) => None,
    };
    let _gone = told.send(outcome);
    lost.map_or(Ok(true), |why| Err(ErrorKind::Unavailable { what: why }))
}

/// The grain starts afterwards only if a message waits for it: its `activate` might store what the job has removed.
async fn run(act: &Arc<Activation>, job: Job) -> Result<(), ErrorKind> {
    let host = &act.host;
    if !act.may_leave(BootTime::NEVER).await || !caught(job(act.holder())).await.unwrap_or(false) {
        host.mark_unsettled(&act.key);
        return Err(ErrorKind::Fenced);
    }
    let now = host.deps.clock.boottime();
    host.with_troubles(|troubles| troubles.release(&act.key, now));
    act.row(&GrainFilter::default(), now).filter(|row| row.mailbox > 0).map(drop).ok_or(ErrorKind::Fenced)
}

impl Activation {
    pub(crate) fn holder(self: &Arc<Self>) -> Holder {
        let lease = self.lease.get().expect("claimed before");
        let (token, fence): (_, Arc<dyn Fence>) = (lease.token(), self.clone());
        let from =
            Some((Sender { session: token.session, epoch: Some(token.epoch) }, Arc::downgrade(&fence)));
        let out = Detached { deps: self.host.deps.clone(), from };
        let history = self.records_operators().then(|| self.active());
        Holder { token, shard: lease.shard, version: *self.host.options.versions.end(), out, history }
    }
}

async fn written(
    act: &Arc<Activation>,
    g: &mut dyn AnyGrain,
    slots: &[Arc<Slot>],
    write: &StateWrite,
) -> Outcome {
    let slot = named(slots, &write.state)?;
    let recording = act.records_operators().then(|| act.active().recording(OperatorWrite::State)).flatten();
    let recorded = recording.map(|store| Slot::new(slot.name, store));
    let (act, slot) = (&**act, recorded.as_deref().unwrap_or(slot));
    let until = act.host.deps.clock.boottime().after(GRACE);
    let stored = loading::open(act, slot, until).await.map_err(|e| match e {
        ErrorKind::ActivateFailed { why } => NotWritten::Refused(ErrorKind::Unavailable { what: why }),
        kind => NotWritten::Refused(kind),
    })?;
    if let Some(wanted) = write.if_version.filter(|wanted| *wanted != stored.version) {
        return Err(NotWritten::Version { stored: stored.version, wanted });
    }
    caught_now(|| writable(g, write))
        .map_err(|panic| NotWritten::Refused(ErrorKind::ActivateFailed { why: panic.in_hook("persist") }))?
        .map_err(NotWritten::Unfit)?;
    let written = match stored.value.as_deref().and_then(TableHeader::decode) {
        None => save::store::write(act, slot, stored.version, (write.value.as_ref(), &[]), until).await,
        Some(_) if write.value.is_some() => return Err(NotWritten::Unfit(IS_TABLE.into())),
        Some(_) => {
            let (token, shard) = (act.token(), act.shard());
            let table = Write { grain: &act.id(), slot: slot.name, shard, token, version: stored.version };
            act.host.mark_unsettled(&act.key);
            let removed = catch_store_panic(remove_rows(&*slot.store, table)).await;
            removed.map(|(version, _)| version).map_err(|e| ErrorKind::Unknown { why: e.to_string() })
        }
    };
    match written {
        Ok(version) => {
            let was_bytes = stored.value.as_ref().map(Bytes::len);
            Ok(StateWritten { was: stored.version, was_bytes, version })
        }
        Err(ErrorKind::Unknown { why }) => Err(NotWritten::Unknown(why)),
        Err(kind) => Err(NotWritten::Refused(kind)),
    }
}

pub(crate) fn named<'a>(slots: &'a [Arc<Slot>], state: &str) -> Result<&'a Slot, NotWritten> {
    let slot = slots.iter().find(|slot| slot.name == state);
    slot.map(|slot| &**slot).ok_or_else(|| {
        let known: Vec<_> = slots.iter().map(|slot| slot.name).collect();
        let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
        NotWritten::NoSuchState { state: state.to_owned(), known }
    })
}

/// Whether the grain's type allows the write. This overwrites the state in `g`.
pub(crate) fn writable(g: &mut dyn AnyGrain, write: &StateWrite) -> Result<(), String> {
    let mut is_table = write.value.as_deref().and_then(TableHeader::decode).is_some();
    visit(g, |field| is_table |= field.slot().name == write.state && field.table().is_some());
    match &write.value {
        Some(_) if is_table => Err(IS_TABLE.into()),
        _ if write.unread => Ok(()),
        value => fits(g, &write.state, value.as_ref()),
    }
}

/// Whether a state can load `value`. This overwrites the state in `g`.
pub(crate) fn fits(g: &mut dyn AnyGrain, state: &str, value: Option<&Bytes>) -> Result<(), String> {
    let mut loaded = Ok(());
    visit(g, |field| {
        if field.slot().name == state {
            loaded = load_into(field, Version(0), value.map(|v| &v[..]));
        }
    });
    loaded
}
