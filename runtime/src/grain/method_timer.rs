//! Timers that call one of the grain's methods. Unlike a closure, such a call can be sent, so they migrate with the grain.

use std::{sync::Arc, time::Duration};

use millet_core::{ErrorKind, Method, MethodId, PlatformError};

use super::{ctx::Fire, timer::TimerHandle};
use crate::{
    Ctx, Dispatch as _, Grain, Hosted as _, WireReply,
    activation::{Activation, cold::TimerCall},
};

impl<G: Grain> Ctx<G> {
    /// As [`timer`](Self::timer), but it calls the grain's method `M`, and goes along when the grain
    /// [migrates](crate::migrates). It replaces a method timer of the same name. The method's result is dropped.
    ///
    /// # Errors
    /// The arguments cannot be encoded.
    pub fn method_timer<M: Method<Service = G::Service>>(
        &self,
        name: &str,
        args: M::Args,
        after: Duration,
        every: Option<Duration>,
    ) -> Result<TimerHandle, PlatformError> {
        let args = M::encode_args(&args)?;
        let call = TimerCall { name: name.to_owned(), method: M::INFO.id.0, args };
        self.note_lasting("a timer")?;
        Ok(set(self.activation(), call, after, every))
    }

    /// The method timer of this name, if it will fire again. Handles do not migrate; this finds the timer on the new node.
    pub fn find_timer(&self, name: &str) -> Option<TimerHandle> {
        find(self.activation(), name)
    }
}

fn find<G: Grain>(act: &Arc<Activation<G>>, name: &str) -> Option<TimerHandle> {
    act.timer_named(name).map(|id| TimerHandle::of(act, Some(id)))
}

pub(crate) fn set<G: Grain>(
    act: &Arc<Activation<G>>,
    call: TimerCall,
    after: Duration,
    every: Option<Duration>,
) -> TimerHandle {
    find(act, &call.name).into_iter().for_each(TimerHandle::cancel);
    let (method, args) = (MethodId(call.method), call.args.clone());
    let fire: Fire<G> = Box::new(move |g, ctx| match message::<G>(method, args.clone()) {
        Ok(msg) => Box::pin(G::Service::write(g, ctx, msg)),
        Err(error) => {
            tracing::error!(grain = %ctx.grain(), %error, "a method timer's arguments cannot be read");
            Box::pin(std::future::ready(()))
        }
    });
    TimerHandle::of(act, act.add_timer(after, every, fire, Some(Box::new(call))))
}

pub(crate) fn message<G: Grain>(
    method: MethodId,
    args: bytes::Bytes,
) -> Result<<G::Service as crate::Hosted>::Msg, ErrorKind> {
    G::Service::decode(method, args, WireReply::nobody()).map_err(|(kind, _)| kind)
}
