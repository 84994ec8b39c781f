//! Reads the counts of stored tasks.

use millet_runtime::{Runtime, TypeFigures};
use millet_system_grains::tasks::operate::{METHOD, TaskCounts, TaskEvent};

use super::{Exposition, Metric};

/// A type with tasks has all its series from the start, so that an alert sees the first event as an increase.
pub(super) fn show(out: &mut Exposition, runtime: &Runtime, figures: &TypeFigures) {
    if figures.methods.iter().all(|method| method.name != METHOD) {
        return;
    }
    let (counts, ty) = (runtime.resource::<TaskCounts>().unwrap_or_default(), figures.ty.as_str());
    let series: [(_, &[&str], _); 7] = [
        (Metric::TasksStarted, &[ty], TaskEvent::Started),
        (Metric::TasksEnded, &[ty, "done"], TaskEvent::Done),
        (Metric::TasksEnded, &[ty, "failed"], TaskEvent::Failed),
        (Metric::TasksEnded, &[ty, "cancelled"], TaskEvent::Cancelled),
        (Metric::TaskAttemptsFailed, &[ty], TaskEvent::AttemptFailed),
        (Metric::TasksHalted, &[ty, "paused"], TaskEvent::Paused),
        (Metric::TasksHalted, &[ty, "stuck"], TaskEvent::Stuck),
    ];
    for (metric, labels, event) in series {
        out.labelled(metric, labels, counts.count(&figures.ty, event));
    }
}
