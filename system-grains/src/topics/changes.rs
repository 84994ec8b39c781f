//! Lets a type with history publish its changes. Each is a send in the commit that it describes.

use std::any::Any;

use bytes::Bytes;
use millet_core::{GrainId, GrainType, Method as _, PlatformError, Service as _};
use millet_runtime::commit::history::{ChangeTopic, GrainChange};

use crate::topics::{
    check_size,
    log::{BATCH_BYTES, bytes_of},
    partition::{
        PartitionService,
        partition::{AppendSent, AppendSentArgs},
    },
    registry::Registry,
    topic::{AnyTopic as _, Topic, encode},
};

impl ChangeTopic for Topic<GrainChange> {
    fn topic_name(&self) -> &'static str {
        self.declaration().name
    }

    fn is_in(&self, resource: &dyn Any) -> bool {
        Registry::own(resource.downcast_ref::<Registry>().cloned().map(Into::into), self).is_ok()
    }

    fn send_of(&self, change: &GrainChange) -> Result<(GrainId, &'static str, Bytes), PlatformError> {
        let (topic, records) = (self.declaration(), vec![encode(change.grain.clone(), change)?]);
        check_size("a published change", bytes_of(&records), BATCH_BYTES)?;
        let key = topic.key(topic.partition_of(&change.grain))?;
        let args = AppendSent::encode_args(&AppendSentArgs { terms: topic.terms, records })?;
        Ok((GrainId::new(GrainType::of_service(PartitionService::NAME)?, key), AppendSent::INFO.name, args))
    }
}
