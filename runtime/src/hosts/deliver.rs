//! Puts a message into its grain's mailbox. Makes the activation if there is none.
//!
//! `deliver` is the plain path. `ask` and `tell` do its most common cases with fewer moves and locked instructions, and
//! leave all others to it.

use std::{sync::Arc, time::Duration};

use millet_core::{BootTime, ErrorKind, GrainId, Key, MethodId};

use crate::{
    Placement,
    activation::{Activation, host::Host, phase::Event, queues::NotTaken},
    calling::{
        binding::{Activate, Deliver, NotDelivered, Unasked, Undelivered},
        header::Header,
        message::{Blocker, FirstPoll, IntoBox as _, Message},
        origin::frozen,
    },
    turns::run::start_call,
};

impl Host {
    /// `found` is what the catalog had for `key` just before.
    #[inline(never)]
    pub(super) fn deliver_here(
        &self,
        mut found: Option<Arc<Activation>>,
        key: &Key,
        mut message: Box<Message>,
        poll: FirstPoll<'_>,
        activate: Activate,
    ) -> Result<(), Undelivered> {
        loop {
            let act = match found {
                Some(act) => act,
                None => match self.make(key, activate, &message.header) {
                    Ok(act) => act,
                    Err(not) => return Err((not, message)),
                },
            };
            match act.push(self, message, poll) {
                Ok(()) => return Ok(()),
                Err(NotTaken::Gone(act, back)) => {
                    self.catalog.remove(&act);
                    (found, message) = (self.catalog.find(key), back);
                }
                Err(NotTaken::Lost(back)) => return Err((NotDelivered::Elsewhere, back)),
                Err(NotTaken::Frozen(back)) => return Err((NotDelivered::Refused(frozen().into()), back)),
                Err(NotTaken::OverBudget(kind, back)) => {
                    self.meter.overloaded.add(1);
                    return Err((NotDelivered::Refused(kind), back));
                }
                Err(NotTaken::Full(act, back)) => {
                    self.meter.overloaded.add(1);
                    let what = format!("the mailbox of {} holds {} messages", act.id(), self.options.mailbox);
                    let kind = ErrorKind::Overloaded { retry_after: Duration::from_millis(100), what };
                    return Err((NotDelivered::Refused(kind.into()), back));
                }
            }
        }
    }

    /// As `deliver_here`, for a call on its caller's stack. That is boxed only if its grain is to be here.
    pub(super) fn queue_call(
        &self,
        found: Option<Arc<Activation>>,
        key: &Key,
        message: &mut Message,
        poll: FirstPoll<'_>,
    ) -> Result<(), Unasked> {
        let act = match found {
            Some(act) => act,
            None => self.make(key, Activate::IfPreferred, &message.header).map_err(|why| (why, None))?,
        };
        self.deliver_here(Some(act), key, message.into_box(), poll, Activate::IfPreferred)
            .map_err(|(why, message)| (why, Some(message)))
    }

    #[inline(never)]
    fn make(&self, key: &Key, activate: Activate, header: &Header) -> Result<Arc<Activation>, NotDelivered> {
        if activate == Activate::IfPreferred
            && !self.deps.owners.prefers_here_at(&GrainId::new(self.ty.clone(), key.clone()), header.sent)
        {
            return Err(NotDelivered::Elsewhere);
        }
        // Before the mailbox: a tell that was accepted here could not be sent past this node any more.
        if let Some(room) = self.room().filter(|room| room.used() >= room.limit())
            && !self.deps.arrivals.lock().has(&GrainId::new(self.ty.clone(), key.clone()))
        {
            return Err(match activate {
                Activate::IfPreferred if self.options.has_leases() => NotDelivered::Elsewhere,
                Activate::IfPreferred | Activate::Yes => NotDelivered::Refused(self.full(room).into()),
            });
        }
        let worker = match self.options.placement {
            Placement::Pool(workers) => self.pick_worker(workers, key, &header.trail).map(Some),
            _ => self.may_activate(key).map(|()| None),
        };
        let worker = worker.map_err(|kind| NotDelivered::Refused(kind.into()))?;
        let key = worker.as_ref().unwrap_or(key);
        let made =
            self.me.upgrade().and_then(|me| self.catalog.find_or(key, || Activation::new(key.clone(), me)));
        made.ok_or_else(|| {
            NotDelivered::Refused(ErrorKind::Unavailable { what: "this runtime has stopped".into() }.into())
        })
    }
}

impl Deliver for Host {
    fn deliver(
        &self,
        key: &Key,
        message: Box<Message>,
        poll: FirstPoll<'_>,
        activate: Activate,
    ) -> Result<(), Undelivered> {
        self.deliver_here(self.catalog.find(key), key, message, poll, activate)
    }

    fn prefetch(&self, key: &Key) {
        self.catalog.prefetch(key);
    }

    fn ask(&self, key: &Key, message: &mut Message, now: BootTime) -> Result<(), Unasked> {
        if !self.meter.is_short(message.info.id) {
            return self.queue_call(self.catalog.find(key), key, message, FirstPoll::Apart(now));
        }
        let entry = self.catalog.lock(key);
        // The wait may have outlasted the deadline or the lease (R12).
        let now = if entry.has_waited { self.deps.clock.boottime() } else { now };
        let Some(act) = entry.get().cloned() else { return self.first_call(entry, key, message, now) };
        drop(entry);
        let Some(grain) = act.take_idle(Event::Woken) else {
            return self.queue_call(Some(act), key, message, FirstPoll::Inline(now));
        };
        start_call(act, &*self.deps.spawner, grain, message, now);
        Ok(())
    }

    fn note_delivery(&self, method: MethodId, since: BootTime) {
        self.meter.note_if_long(method, self.deps.clock.boottime().since(since));
    }

    fn tell(&self, key: &Key, message: Box<Message>) -> Result<(), Undelivered> {
        self.join_burst(key, message, |found, message| {
            self.deliver_here(found, key, message, FirstPoll::Spawned, Activate::IfPreferred)
        })
    }

    fn blocker(&self, key: &Key) -> Option<Blocker> {
        self.catalog.find(key)?.blocker()
    }
}
