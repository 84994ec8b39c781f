//! Binds the references of one service to its type name and its host on this node.
//! There is one copy per stripe, because every reference increments the copy's reference count.

use std::sync::Arc;

use millet_core::{BootTime, ErrorKind, GrainType, Key, MethodId};

use super::{
    message::{Blocker, FirstPoll, Message},
    service::ServiceTable,
};
use crate::{
    deps::{Bindings, Deps},
    stripe::stripe,
};

/// When a delivery may activate a grain that is not active.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Activate {
    /// Always.
    Yes,
    /// Only if the directory would place the grain on this node.
    IfPreferred,
}

/// Why a message was not taken.
pub(crate) enum NotDelivered {
    /// Not active here, and not to be activated here.
    Elsewhere,
    /// It will not run.
    Refused(Box<ErrorKind>),
}

/// A message that was not taken, and why.
pub(crate) type Undelivered = (NotDelivered, Box<Message>);

/// A local call that was not taken, and why. Without a box, the message is still on its caller's stack.
pub(crate) type Unasked = (NotDelivered, Option<Box<Message>>);

/// Delivers to this node's grains of a service. `hosts` implements it.
pub(crate) trait Deliver: Send + Sync {
    fn deliver(
        &self,
        key: &Key,
        message: Box<Message>,
        poll: FirstPoll<'_>,
        activate: Activate,
    ) -> Result<(), Undelivered>;
    /// Announces a delivery, so that its cache misses overlap with the making of the message.
    fn prefetch(&self, key: &Key);
    /// As `deliver`, for a local call whose caller has just read the clock.
    fn ask(&self, key: &Key, message: &mut Message, now: BootTime) -> Result<(), Unasked>;
    /// A call that was made at `since` is delivered and has no answer yet. Its turn may have held the caller up.
    fn note_delivery(&self, method: MethodId, since: BootTime);
    /// As `deliver`, for a local tell.
    fn tell(&self, key: &Key, message: Box<Message>) -> Result<(), Undelivered>;
    fn blocker(&self, key: &Key) -> Option<Blocker>;
}

/// What the references to one service share: the type, and its host on this node. The alignment keeps the reference
/// counts of two stripes out of one cache line.
#[repr(align(128))]
pub(crate) struct Binding {
    pub(crate) deps: Arc<Deps>,
    /// `None` where this node hosts none.
    pub(crate) host: Option<Arc<dyn Deliver>>,
    pub(crate) ty: Result<GrainType, ErrorKind>,
    pub(crate) service: &'static ServiceTable,
    /// Whether its host here wants to know of callers that have gone.
    pub(crate) is_cancellable: bool,
}

impl Binding {
    /// The binding of a service that is not hosted here.
    fn foreign(deps: &Arc<Deps>, service: &'static ServiceTable) -> Self {
        Self {
            deps: deps.clone(),
            host: None,
            ty: GrainType::of_service(service.name),
            service,
            is_cancellable: false,
        }
    }
}

impl Deps {
    /// The binding of a service, hosted here or not.
    pub(crate) fn binding(self: &Arc<Self>, service: &'static ServiceTable) -> Arc<Binding> {
        match self.bindings.get().and_then(|bindings| bindings[stripe()].upgrade()) {
            Some(bindings) => self.binding_in(&bindings, service),
            // The runtime has ended, or has not begun.
            None => Arc::new(Binding::foreign(self, service)),
        }
    }

    /// As `binding`, for a caller that has its stripe's `bindings` at hand.
    #[inline(always)]
    pub(crate) fn binding_in(
        self: &Arc<Self>,
        bindings: &Bindings,
        service: &'static ServiceTable,
    ) -> Arc<Binding> {
        bindings.get_or(service.id, || Binding::foreign(self, service))
    }
}
