//! The topics that a node was built with, and its publishes that are acknowledged.

use std::{collections::BTreeMap, sync::Arc};

use futures::future::join_all;
use millet_core::{ErrorKind, Key, PlatformError, Ran, error::beginning};

use crate::{
    bad,
    batch::Position,
    lane::Lane,
    log::Record,
    partition::PartitionRef,
    topic::{AnyTopic, Declaration},
};

/// A resource of every node that uses or hosts topics.
pub struct Registry(BTreeMap<&'static str, Arc<Registered>>);

pub(crate) struct Registered {
    pub(crate) declaration: Declaration,
    lanes: Vec<Lane>,
}

impl Registry {
    /// With all topics of the node.
    ///
    /// # Panics
    /// If two have the same name.
    pub fn new(topics: &[&dyn AnyTopic]) -> Self {
        let mut all = BTreeMap::new();
        for &declaration in topics.iter().map(|topic| topic.declaration()) {
            let lanes = (0..declaration.terms.partitions).map(|_| Lane::new()).collect();
            let earlier = all.insert(declaration.name, Arc::new(Registered { declaration, lanes }));
            assert!(earlier.is_none(), "two topics are called {:?}; rename one", declaration.name);
        }
        Self(all)
    }

    pub(crate) fn find(&self, name: &str) -> Option<&Arc<Registered>> {
        self.0.get(name)
    }

    /// The node's own entry for a topic that its code names.
    pub(crate) fn own(
        registry: Option<Arc<Self>>,
        topic: &dyn AnyTopic,
    ) -> Result<Arc<Registered>, PlatformError> {
        let Declaration { name, message_type, .. } = topic.declaration();
        let own = registry.and_then(|registry| registry.find(name).cloned());
        own.filter(|own| (own.declaration.message_type)() == message_type()).ok_or_else(|| {
            bad(format!(
                "this node has no topic {name:?} of this type; name it in the builder's `.topics(&[…])`"
            ))
        })
    }

    /// A topic for an outside caller, who does not learn whether a closed one exists.
    pub(crate) fn open(
        &self,
        name: &str,
        (service, method): (&str, &str),
        is_open: fn(&Declaration) -> bool,
    ) -> Result<&Registered, PlatformError> {
        self.find(name).map(Arc::as_ref).filter(|topic| is_open(&topic.declaration)).ok_or_else(|| {
            ErrorKind::PermissionDenied {
                method: format!("{service}.{method} of topic {:?}", beginning(name, 128)),
            }
            .into()
        })
    }
}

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
                Some(id) => Box::pin(partition()?.append_once(id.into(), topic.terms, records)).await?,
                None => self.lanes[number as usize].append(partition, topic.terms, records).await?,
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
