//! A program's topics in its manifest, and against what their partitions have stored (D2, D3).

use std::collections::BTreeMap;

use millet_codec::manifest::{Report, Retention, Topic};
use millet_core::{GrainId, GrainType, Key, PlatformError, Service as _, store::StateStore};
use serde::Deserialize;

use crate::topics::{
    Registry,
    log::{Chunk, TABLE, Terms, UPKEEP},
    partition::PartitionService,
    topic::{Declaration, parse_key},
    unavailable,
};

/// The part of a partition's state [`UPKEEP`] that is compared.
#[derive(Deserialize)]
struct Upkeep {
    terms: Terms,
}

#[doc(hidden)]
impl Registry {
    pub fn manifest(&self) -> BTreeMap<String, Topic> {
        let topic = |it: &Declaration| {
            let marks = [
                ("outside_readers", it.has_outside_readers),
                ("outside_publishers", it.has_outside_publishers),
            ];
            let open_to = marks.iter().filter(|(_, has)| *has).map(|(mark, _)| mark.to_string()).collect();
            let Terms { partitions, keep_ms, keep_bytes } = it.terms;
            let retention = Some(Retention { ms: keep_ms, bytes: keep_bytes });
            (it.name.into(), Topic { partitions, open_to, message: it.tracer.shape(), retention })
        };
        self.declarations().map(topic).collect()
    }

    /// Compares each topic's number of partitions with that in its first partition, where all others get theirs.
    pub async fn check_partitions(&self, store: &dyn StateStore) -> Result<Report, PlatformError> {
        let mut report = Report::default();
        for topic in Vec::from_iter(self.declarations()) {
            let first = GrainId::new(GrainType::of_service(PartitionService::NAME)?, topic.key(0)?);
            let stored = store.look(&first, UPKEEP).await.map_err(|error| unavailable(error.to_string()))?;
            compare(topic, &stored.value.unwrap_or_default(), &mut report);
        }
        Ok(report)
    }

    /// Checks one state or row of a partition. An error has the topic, and what cannot be read of it.
    pub fn check_stored(
        &self,
        key: &Key,
        state: &str,
        value: &[u8],
        report: &mut Report,
    ) -> Result<(), [String; 2]> {
        let key = key.to_string();
        let Ok((name, _)) = parse_key(&key) else { return Ok(()) };
        match (self.find(name).map(|topic| &topic.declaration), state) {
            (Some(topic), UPKEEP) => compare(topic, value, report),
            (Some(topic), TABLE) => {
                let chunk = millet_codec::json::load::<Chunk>(value)
                    .map_err(|why| [name.into(), why.to_string()])?
                    .value;
                if let Some(at) = chunk.records.iter().position(|record| !(topic.can_read)(&record.1)) {
                    return Err([
                        name.into(),
                        format!("message {} does not fit its type", chunk.first + at as u64),
                    ]);
                }
            }
            (None, TABLE) => return Err([name.into(), "this build lacks the topic".into()]),
            _ => {}
        }
        Ok(())
    }
}

fn compare(topic: &Declaration, upkeep: &[u8], report: &mut Report) {
    if let Ok(Upkeep { terms }) = millet_codec::json::parse(&String::from_utf8_lossy(upkeep)) {
        report.compare_partitions(topic.name, terms.partitions, topic.terms.partitions);
    }
}
