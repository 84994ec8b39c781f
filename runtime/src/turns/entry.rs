//! The entry check.

use millet_core::{BootTime, ErrorKind};

use crate::{
    EndReason, Grain,
    activation::{Activation, fence::lost},
    calling::{
        origin::frozen,
        parcel::{Blocker, Parcel},
    },
    checks::Standing,
};

/// The last turn of this run: what kept a call waiting past its deadline.
#[derive(Default)]
pub(crate) struct LastTurn(pub(super) Option<(&'static str, BootTime)>);

/// Why a turn does not start.
pub(crate) enum NotAdmitted {
    /// The message is to be answered with this.
    Refused(ErrorKind),
    /// The activation is over; the message did not run.
    Over(EndReason),
}

/// A message that finds its grain idle may start at once: nothing but calls is to be done, and the entry check
/// is passed.
#[inline]
pub(super) fn may_run<G: Grain>(act: &Activation<G>, parcel: &Parcel<G::Service>, now: BootTime) -> bool {
    act.has_nothing_else() && now < parcel.head.deadline && act.standing_at(now) == Standing::Valid
}

/// The entry check: held, session valid, deadline not past. `now` was read just before.
#[inline]
pub(crate) fn admitted<G: Grain>(
    act: &Activation<G>,
    parcel: &Parcel<G::Service>,
    last: &LastTurn,
    now: BootTime,
) -> Result<(), NotAdmitted> {
    match act.standing_at(now) {
        Standing::Valid if now < parcel.head.deadline => Ok(()),
        Standing::Valid => Err(NotAdmitted::Refused(too_late(act, last, now))),
        Standing::Ended => Err(NotAdmitted::Over(lost(act))),
        Standing::Frozen => Err(NotAdmitted::Refused(frozen())),
    }
}

#[cold]
fn too_late<G: Grain>(act: &Activation<G>, last: &LastTurn, now: BootTime) -> ErrorKind {
    act.host.meter.expired.add(1);
    let blocker = last.0.map(|(what, since)| {
        Blocker { grain: act.id(), what, busy_for: now.since(since), alone_since: None }.to_string()
    });
    ErrorKind::DeadlineExceeded { blocker }
}
