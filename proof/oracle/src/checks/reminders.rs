//! I6: every reminder that was set has had its call by the time that its grain's ledger is read back.

use crate::{
    findings::Findings,
    history::{Call, Invariant, Phase, Value, Workload},
};

pub(super) fn check(f: &mut Findings<'_>) {
    let run = f.run;
    let read_back = run.phase(Phase::ReadBack).unwrap_or(0);
    for (grain, ops) in run.by_grain(|op| op.workload == Workload::Reminder) {
        let last = ops.iter().rev().filter(|op| op.invoked >= read_back).find_map(|op| match op.ok()? {
            (_, _, Value::Ledger { entries }) => Some((op.id, entries)),
            _ => None,
        });
        // The ledger's check reports one that was not read back.
        let Some((reader, entries)) = last else { continue };
        for set in ops.iter().filter(|op| op.call == Call::Append && op.ok().is_some()) {
            f.checked(Invariant::Reminders, 1);
            if entries.iter().all(|entry| entry.op != set.id) {
                let what = format!("the reminder of op {} was set, and has never had its call", set.id);
                f.violated(Invariant::Reminders, grain, &[set.id, reader], what);
            }
        }
    }
}
