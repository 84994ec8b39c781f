//! Reads what the grains of a program held at each time, by their history, and restores them to one of those times.

use std::time::{Duration, SystemTime};

use millet::{
    data::DataError,
    testing::{Cluster, repairs::GrainHistory},
};

use crate::{
    entry::Entry,
    grains::{Running, with_type},
    history::{ActId, History},
    program::{Field, GRAINS},
};

/// Fills [`History::past`] for the fields that the program has changed.
pub async fn read(cluster: &Cluster, running: &Running, history: &mut History) -> Result<(), DataError> {
    for &(grain, field) in history.stored.keys() {
        let (recorded, past) =
            (history_of(cluster, running, grain), history.past.entry((grain, field)).or_default());
        for change in recorded.changes().await? {
            let is_new = past.last().is_none_or(|(at, _)| *at < change.at);
            if is_new && change.states.iter().any(|state| state == field.slot()) {
                past.push((change.at, entries(&recorded, field, change.at).await?));
            }
        }
    }
    Ok(())
}

/// Restores all grains to the time of one change, or to just before it, and returns that time. The seed chooses.
pub async fn restore(
    cluster: &Cluster,
    running: &Running,
    history: &History,
    seed: u64,
) -> Result<Option<SystemTime>, DataError> {
    let times = history.past.values().flatten().flat_map(|(at, _)| [*at - Duration::from_millis(1), *at]);
    let times = Vec::from_iter(times);
    let Some(&at) = times.get((seed as usize + running.number) % times.len().max(1)) else { return Ok(None) };
    for grain in (0..GRAINS).filter(|grain| history.past.keys().any(|(changed, _)| changed == grain)) {
        history_of(cluster, running, grain).restore_one_sided(at).await?;
    }
    Ok(Some(at))
}

fn history_of(cluster: &Cluster, running: &Running, grain: usize) -> GrainHistory {
    with_type!(running.program.grains[grain], Build::Old, ty => cluster.history::<ty::ScriptedService>(running.key(grain)))
}

async fn entries(recorded: &GrainHistory, field: Field, at: SystemTime) -> Result<Vec<ActId>, DataError> {
    let entries: Vec<Entry> = match field.is_table() {
        true => recorded.rows(field.slot(), at).await?.into_iter().map(|(_, entry)| entry).collect(),
        false => recorded.state(field.slot(), at).await?.unwrap_or_default(),
    };
    Ok(entries.iter().map(Entry::act).collect())
}
