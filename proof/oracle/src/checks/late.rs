//! I1d, which is G1(b): no output of an ended session leaves its activation. An answer is timed against the last
//! instant at which its session was valid, unless a fault may have held it up on its way.

use crate::{
    findings::Findings,
    history::{Fault, Invariant},
};

pub(super) fn check(f: &mut Findings<'_>) {
    let (run, limits) = (f.run, &f.run.header.limits);
    let Some(late) = limits.late_us else { return };
    for op in &run.ops {
        let Some((at, Some(served), _)) = op.ok() else { continue };
        let Some(&until) = run.valid_until.get(&served.session) else { continue };
        let held_up = |fault: &Fault| {
            let pauses = limits.pausing_kinds.contains(&fault.kind) && fault.session != Some(served.session);
            // What a fault has held arrives soon after its end.
            (fault.start..=fault.end + late).contains(&at)
                && (pauses || limits.holding_kinds.contains(&fault.kind))
        };
        if run.faults.iter().any(held_up) {
            continue;
        }
        f.checked(Invariant::LateAnswers, 1);
        if at > until + late {
            let what = format!(
                "op {} was answered under session {}, {} ms after that was last valid",
                op.id,
                served.session,
                (at - until) / 1000
            );
            f.violated(Invariant::LateAnswers, op.grain, &[op.id], what);
        }
    }
}
