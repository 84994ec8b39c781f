//! Calls made by name, from outside any grain: the gateway and tools take the same call path as grains do.

use std::sync::{Arc, OnceLock, Weak};

use millet_core::{
    BootTime, BoxFuture, CallError, Chain, Envelope, ErrorKind, Outcome, PlatformError,
    caller::{Call, Caller},
    clock::Clock,
    limits,
};
use millet_directory::Owners;
use millet_runtime::Runtime;

/// [`Caller`] over a node's directory.
pub struct NodeCaller {
    owners: Arc<dyn Owners>,
    clock: Arc<dyn Clock>,
    /// It knows which types allow long deadlines, and is built after this.
    runtime: OnceLock<Weak<Runtime>>,
}

impl NodeCaller {
    /// Calls through these owners.
    pub fn new(owners: Arc<dyn Owners>, clock: Arc<dyn Clock>) -> Self {
        Self { owners, clock, runtime: OnceLock::new() }
    }

    pub(crate) fn take_deadlines_from(&self, runtime: &Arc<Runtime>) {
        self.runtime.get_or_init(|| Arc::downgrade(runtime));
    }

    /// The call's deadline, cut to what its type allows (W5).
    fn deadline_of(&self, call: &Call, now: BootTime) -> BootTime {
        let wanted = call.deadline.since(now);
        if wanted <= limits::MAX_DEADLINE {
            return call.deadline;
        }
        let runtime = self.runtime.get().and_then(Weak::upgrade);
        now.after(
            runtime.map_or(limits::MAX_DEADLINE, |runtime| {
                runtime.allowed_time(call.target.ty.as_str(), wanted)
            }),
        )
    }
}

impl Caller for NodeCaller {
    fn call(&self, call: Call) -> BoxFuture<'_, Outcome> {
        let now = self.clock.boottime();
        if call.deadline <= now {
            let error = PlatformError::new(ErrorKind::DeadlineExceeded { blocker: None }).at(&call.target);
            return Box::pin(std::future::ready(Err(CallError::Platform(error))));
        }
        let deadline = self.deadline_of(&call, now);
        self.owners.call(Envelope {
            target: call.target,
            method: call.method,
            args: call.args,
            request: call.request,
            deadline,
            chain: Chain::default(),
            sender: None,
            grant: None,
            one_way: false,
            context: call.context,
        })
    }
}

/// A [`Caller`] that counts its calls by their outcome, for a port.
#[cfg(feature = "cluster")]
pub struct Counting {
    /// Makes the calls.
    pub caller: Arc<dyn Caller>,
    /// Counts them.
    pub outcomes: Arc<millet_core::outcomes::CallOutcomes>,
}

#[cfg(feature = "cluster")]
impl Caller for Counting {
    fn call(&self, call: Call) -> BoxFuture<'_, Outcome> {
        let (ty, outcome) = (call.target.ty.clone(), self.caller.call(call));
        Box::pin(futures::FutureExt::inspect(outcome, move |outcome| {
            self.outcomes.note(ty.as_str(), outcome)
        }))
    }
}
