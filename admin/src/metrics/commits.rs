//! Reads a node's counts of sends, transactions and requests with an id.

use millet_runtime::commit::sweeps::Report;
use millet_runtime::{Runtime, commit::Counter};

use super::{Exposition, Metric};

pub(super) fn show(out: &mut Exposition, runtime: &Runtime) {
    let read = |counter| runtime.commits().read(counter);
    for (metric, counter) in [
        (Metric::MessagesSent, Counter::Sent),
        (Metric::MessagesTaken, Counter::Taken),
        (Metric::MessageFailures, Counter::MessageFailures),
        (Metric::MessagesParked, Counter::Parked),
        (Metric::TransactionRepeats, Counter::Repeated),
        (Metric::RequestsReplayed, Counter::Replayed),
    ] {
        out.number(metric, read(counter));
    }
    for (outcome, counter) in
        [("committed", Counter::Committed), ("aborted", Counter::Aborted), ("unknown", Counter::InDoubt)]
    {
        out.labelled(Metric::Transactions, &[outcome], read(counter));
    }
    out.number(Metric::UnknownFieldsDropped, runtime.commits().drops().count());
    out.number(Metric::UnknownFieldsSkipped, runtime.commits().drops().skipped_count());
    out.number(Metric::UnknownFieldsInherited, runtime.commits().drops().inherited_count());
    let sweeps = runtime.resource::<Report>().unwrap_or_default();
    out.labelled(Metric::WakesMissed, &["send"], read(Counter::WakesMissed));
    out.labelled(Metric::WakesMissed, &["sweep"], sweeps.missed_count());
    for (ty, count) in sweeps.parked() {
        out.labelled(Metric::InboxParked, &[ty.as_str()], count);
    }
}
