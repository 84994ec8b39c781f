//! The publishes of programs and outside callers, which are answered when their partitions have stored them.

use std::collections::BTreeMap;

use futures::future::join_all;
use millet_core::{ErrorKind, Key, PlatformError, Ran};

use crate::topics::{
    batch::Position,
    lane::Append,
    log::{Record, Terms},
    partition::PartitionRef,
    registry::Registered,
};

impl Registered {
    /// Stores messages, and returns where each is. With an `id`, each partition takes its part once.
    pub(crate) async fn publish(
        &self,
        reach: &(dyn Fn(Key) -> PartitionRef + Sync),
        id: Option<&str>,
        records: Vec<Record>,
    ) -> Result<Vec<Position>, PlatformError> {
        let topic = &self.declaration;
        let partitions: Vec<_> = records.iter().map(|record| topic.partition_of(&record.0)).collect();
        let appends = topic.split(records)?.into_iter().map(|(number, records)| async move {
            let partition = || topic.key(number).map(reach);
            let first = match id {
                Some(id) => {
                    let partition = partition()?;
                    Box::pin(partition.settle(topic.terms)).await?;
                    Box::pin(partition.append_once(id.into(), records)).await?
                }
                None => {
                    self.lanes[number as usize]
                        .append(|| Ok(append_to(partition()?, topic.terms)), records)
                        .await?
                }
            };
            Ok((number, first))
        });
        let mut offsets = all_stored(join_all(appends).await)?;
        let positions = partitions.into_iter().map(|partition| {
            let next = offsets.entry(partition).or_default();
            *next += 1;
            Position { partition, offset: *next - 1 }
        });
        Ok(positions.collect())
    }
}

/// The first offset in each partition. An error invites a repeat only if no partition has stored anything.
fn all_stored(answers: Vec<Result<(u32, u64), PlatformError>>) -> Result<BTreeMap<u32, u64>, PlatformError> {
    let is_untouched =
        answers.iter().all(|answer| answer.as_ref().is_err_and(|error| error.ran() == Ran::No));
    answers.into_iter().collect::<Result<_, _>>().map_err(|error| {
        match is_untouched || error.ran() != Ran::No {
            true => error,
            false => ErrorKind::Unknown {
                why: format!("only some partitions may have stored their messages: {error}"),
            }
            .into(),
        }
    })
}

fn append_to(partition: PartitionRef, terms: Terms) -> Append {
    Box::new(move |records| Box::pin(async move { Ok(partition.append(terms, records).await?) }))
}
