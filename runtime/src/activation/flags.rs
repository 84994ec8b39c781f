//! The flags of an activation: one atomic number, so that a run reads all of them with one load.

use std::sync::atomic::{AtomicU16, Ordering};

const SYSTEM_QUEUE: u16 = Flag::System as u16 | Flag::Look as u16;

#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub(crate) enum Flag {
    /// Something waits in the system queue. No new reader joins those that run.
    System = 1,
    /// An operator waits in the system queue to see the states. Readers may still join.
    Look = 2,
    /// The lease has ended: no turn starts and no output leaves, whatever the session says.
    Revoked = 4,
    /// The lease was lost while the activation was alive. New messages are sent elsewhere.
    Lost = 8,
    /// A save failed (R3). The activation ends after this turn.
    SaveFailed = 16,
    /// The grain asked to end when it is idle.
    EndWhenIdle = 32,
    /// The turn that panicked served a call that Millet repeats by itself. It does not count towards a quarantine.
    Excused = 64,
    /// It has [`commits`](super::Activation::commits), so its outputs may have to wait or to join a transaction.
    Commits = 128,
    /// The grain asked to end after the turn that runs. No new reader joins.
    EndAfterTurn = 256,
    /// It ends in a migration that takes its method timers along.
    TimersMove = 512,
    /// An operator has asked to stop the turn that waits.
    Forced = 1024,
    /// It has a place in its node's room, and gives that back when it ends.
    Placed = 2048,
}

#[derive(Default)]
pub(crate) struct Flags(AtomicU16);

impl Flags {
    /// Sets a flag. False if it was set already.
    #[inline]
    pub(crate) fn set(&self, flag: Flag) -> bool {
        self.0.fetch_or(flag as u16, Ordering::AcqRel) & flag as u16 == 0
    }

    #[inline]
    pub(crate) fn has(&self, flag: Flag) -> bool {
        self.0.load(Ordering::Acquire) & flag as u16 != 0
    }

    /// Sets `Placed`. False if it was set already, or if it may be too late to give the place back.
    pub(crate) fn set_placed(&self) -> bool {
        let placed = |flags: u16| {
            (flags & (Flag::Placed as u16 | Flag::Revoked as u16) == 0).then_some(flags | Flag::Placed as u16)
        };
        self.0.try_update(Ordering::AcqRel, Ordering::Acquire, placed).is_ok()
    }

    /// Whether a turn that has changed no state can simply reply.
    #[inline]
    pub(crate) fn is_plain(&self) -> bool {
        self.0.load(Ordering::Acquire) & (Flag::SaveFailed as u16 | Flag::Commits as u16) == 0
    }

    /// Whether the activation ends after the turn that runs.
    #[inline]
    pub(crate) fn is_last_turn(&self) -> bool {
        self.0.load(Ordering::Acquire) & (Flag::SaveFailed as u16 | Flag::EndAfterTurn as u16) != 0
    }

    /// No flag but `Commits` and `Placed` is set: a message may run at once.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.load(Ordering::Acquire) & !(Flag::Commits as u16 | Flag::Placed as u16) == 0
    }

    #[inline]
    pub(crate) fn has_system_work(&self) -> bool {
        self.0.load(Ordering::Acquire) & SYSTEM_QUEUE != 0
    }

    /// The system queue was emptied. Its flags are the only ones that are ever cleared.
    pub(crate) fn clear_system_work(&self) {
        self.0.fetch_and(!SYSTEM_QUEUE, Ordering::AcqRel);
    }
}
