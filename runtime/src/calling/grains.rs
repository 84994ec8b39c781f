//! References for a program's code that runs on a node, outside of any grain.

use std::sync::Arc;

use millet_core::callee::{Addressable, IntoKey};

use super::{any_ref::AnyRef, service::ServiceTable};
use crate::{Address, Addressee, GrainRef, Hosted, deps::Deps};

/// Makes references to the cluster's grains. Cheap to clone; it does not keep its node running.
#[derive(Clone)]
pub struct Grains(pub(crate) Arc<Deps>);

impl Grains {
    /// Its node, outside of any grain.
    #[doc(hidden)]
    pub fn detached(&self) -> crate::Detached {
        crate::Detached { deps: self.0.clone(), from: None }
    }

    /// A reference to a grain. Each call is a new request, with the default deadline and no user.
    pub fn get<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
    ) -> <S::Interface as Hosted>::Ref {
        let binding = self.0.binding(ServiceTable::of::<S::Interface>());
        GrainRef::<S::Interface>::of(AnyRef::new(binding, key.into_key(), None)).into()
    }

    /// As [`get`](Self::get), for an address.
    pub fn at<S: Addressee>(&self, address: &Address<S>) -> S::Ref {
        address.bind(&|service, key| AnyRef::new(self.0.binding(service), key, None))
    }
}
