//! Timers that call one of the grain's methods. Unlike a closure, such a call can be sent, so they migrate with the grain.

use std::{sync::Arc, time::Duration};

use millet_core::{Method, MethodId, PlatformError};

use super::timer::TimerHandle;
use crate::{
    Ctx, Grain,
    activation::{Activation, any_grain::Fire, cold::TimerCall},
    calling::stored::encode_stored_args,
};

impl<G: Grain> Ctx<G> {
    /// As [`timer`](Self::timer), but it calls the grain's method `M`, and goes along when the grain
    /// [migrates](crate::migrates). It replaces a method timer of the same name. The method's result is dropped.
    ///
    /// # Errors
    /// The arguments cannot be encoded, or cannot be read back.
    pub fn method_timer<M: Method<Service = G::Service>>(
        &self,
        name: &str,
        args: M::Args,
        after: Duration,
        every: Option<Duration>,
    ) -> Result<TimerHandle, PlatformError> {
        let args = encode_stored_args::<M>(&args)?;
        let call = TimerCall { name: name.to_owned(), method: M::INFO.id.0, args };
        self.any.note_lasting("a timer")?;
        Ok(set(&self.any.act, call, after, every))
    }

    /// The method timer of this name, if it will fire again. Handles do not migrate; this finds the timer on the new node.
    pub fn find_timer(&self, name: &str) -> Option<TimerHandle> {
        find(&self.any.act, name)
    }
}

fn find(act: &Arc<Activation>, name: &str) -> Option<TimerHandle> {
    act.timer_named(name).map(|id| TimerHandle::of(act, Some(id)))
}

pub(crate) fn set(
    act: &Arc<Activation>,
    call: TimerCall,
    after: Duration,
    every: Option<Duration>,
) -> TimerHandle {
    find(act, &call.name).into_iter().for_each(TimerHandle::cancel);
    let (method, args) = (MethodId(call.method), call.args.clone());
    let fire: Fire =
        Box::new(move |g, ctx| match ctx.act.host.grain.service.decode_tell(method, args.clone()) {
            Ok(message) => g.write(ctx, message),
            Err(error) => {
                tracing::error!(grain = %ctx.act.id(), %error, "a method timer's arguments cannot be read");
                Box::pin(std::future::ready(()))
            }
        });
    TimerHandle::of(act, act.add_timer(after, every, fire, Some(Box::new(call))))
}
