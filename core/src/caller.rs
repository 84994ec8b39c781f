//! The seam through which callers that know no grain code (gateway, clients, `gm`'s dynamic calls)
//! reach grains.

use std::sync::Arc;

use bytes::Bytes;

use crate::{BootTime, BoxFuture, GrainId, MethodId, Outcome, RequestId};

/// A call made by name, arguments already encoded.
#[derive(Clone, Debug)]
pub struct Call {
    /// The grain that is called.
    pub target: GrainId,
    /// The id of the method to run.
    pub method: MethodId,
    /// The method's arguments, encoded as its interface says.
    pub args: Bytes,
    /// The request's id, which stays the same over retries.
    pub request: RequestId,
    /// On this process's boot clock.
    pub deadline: BootTime,
    /// The request context: names and values that travel with the call.
    pub context: Arc<Vec<(String, String)>>,
}

/// Makes calls to grains wherever they are.
pub trait Caller: Send + Sync + 'static {
    /// Sends the call and waits for its end, at the latest at its deadline.
    ///
    /// Cancel safety: dropping the future abandons the reply; a turn that has started runs to its end.
    fn call(&self, call: Call) -> BoxFuture<'_, Outcome>;
}
