//! The topics that a node was built with.

use std::{collections::BTreeMap, sync::Arc};

use millet_core::{ErrorKind, PlatformError, error::beginning};

use crate::topics::{
    bad,
    lane::Lane,
    topic::{AnyTopic, Declaration},
};

/// A resource of every node that uses or hosts topics.
#[derive(Clone)]
pub struct Registry(BTreeMap<&'static str, Arc<Registered>>);

pub(crate) struct Registered {
    pub(crate) declaration: Declaration,
    pub(crate) lanes: Vec<Lane>,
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

    pub(crate) fn declarations(&self) -> impl Iterator<Item = &Declaration> {
        self.0.values().map(|topic| &topic.declaration)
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
