//! How generated code ends a turn. This is compiled for every method, so it only sends a value that may
//! leave at once, and erases all other answers; `ending` has the rules.

use millet_core::{CallError, Method};

use super::ending::{Answer, Ending, Replying, Returned};
use crate::{
    Ctx, Grain, Reply,
    activation::{any_ctx::AnyCtx, any_grain::AnyGrain},
    calling::{
        erased::{HasTable as _, MethodTable},
        reply::AnyReply,
    },
};

impl<G: Grain> Ctx<G> {
    /// Ends an exclusive turn: saves what it changed, checks that its output may leave, replies. Called by
    /// generated code, which waits for the result.
    ///
    /// Cancel safety: runs inside the turn, which is never dropped half-way.
    #[inline]
    pub fn complete<'a, M: Method>(
        &'a self,
        g: &'a mut G,
        reply: Reply<M>,
        result: Result<M::Res, M::Error>,
    ) -> Ending<'a> {
        let is_dirty = AnyGrain::is_dirty(g);
        self.any.complete(Some((g, is_dirty)), reply.any, M::TABLE, own(result))
    }

    /// As [`complete`](Self::complete), for a method that may pass on an error of the platform.
    ///
    /// Cancel safety: the same.
    #[inline]
    pub fn complete_passing<'a, M: Method>(
        &'a self,
        g: &'a mut G,
        reply: Reply<M>,
        answer: Result<M::Res, CallError<M::Error>>,
    ) -> Ending<'a> {
        let is_dirty = AnyGrain::is_dirty(g);
        self.any.complete(Some((g, is_dirty)), reply.any, M::TABLE, answer)
    }

    /// Ends a shared turn: checks that its output may leave, replies. Called by generated code, which waits
    /// for the result.
    #[inline]
    pub fn complete_shared<M: Method>(
        &self,
        reply: Reply<M>,
        result: Result<M::Res, M::Error>,
    ) -> Ending<'_> {
        self.any.complete(None, reply.any, M::TABLE, own(result))
    }

    /// As [`complete_shared`](Self::complete_shared), for a method that may pass on an error of the platform.
    #[inline]
    pub fn complete_shared_passing<M: Method>(
        &self,
        reply: Reply<M>,
        answer: Result<M::Res, CallError<M::Error>>,
    ) -> Ending<'_> {
        self.any.complete(None, reply.any, M::TABLE, answer)
    }

    /// Whether a `#[transaction]` or `#[once]` method may run in this turn. If not, generated code calls `hand_over`.
    #[doc(hidden)]
    pub fn is_lent(&self) -> bool {
        self.any.is_lent()
    }

    /// The method's answer is an `Err` that its callers get as a value, because its type is an alias. Inboxes and
    /// reminders get it as an error.
    #[doc(hidden)]
    pub fn note_err<M: Method>(&self, reply: Reply<M>) -> Reply<M> {
        Reply { any: self.any.note_err(reply.any, &M::TABLE.facts.info), method: reply.method }
    }

    /// Gives the call of a marked method to `millet-commit`, which runs it next and answers it.
    #[doc(hidden)]
    pub fn hand_over<M: Method>(&self, args: M::Args, reply: Reply<M>) {
        self.any.hand_over(M::encode_args(&args), Replying { to: reply.any, facts: &M::TABLE.facts });
    }
}

#[inline(always)]
fn own<T, E>(result: Result<T, E>) -> Result<T, CallError<E>> {
    match result {
        Ok(value) => Ok(value),
        Err(error) => Err(CallError::App(error)),
    }
}

impl AnyCtx {
    /// Ends a turn. An exclusive one has its `grain`, and says whether that has something to save. The most common turn
    /// has only a value to send, and does that without an allocation. This is compiled for each type of result.
    #[inline]
    fn complete<'a, T: Send + 'static, E: Send + 'static>(
        &'a self,
        grain: Option<(&'a mut dyn AnyGrain, bool)>,
        to: AnyReply,
        method: &'static MethodTable<T, E>,
        answer: Result<T, CallError<E>>,
    ) -> Ending<'a> {
        let facts = &method.facts;
        let answer: Answer = match answer {
            Ok(value) if !matches!(grain, Some((_, true))) && self.act.flags.is_plain() => {
                if self.leaves_at_once(&to, &facts.info) {
                    to.send(method, Ok(value));
                    return Ending(None);
                }
                return self
                    .reply_later(Replying { to, facts }, Ok(Box::new(Held { method, result: Ok(value) })));
            }
            Ok(value) => Ok(Box::new(Held { method, result: Ok(value) })),
            Err(CallError::App(error)) => Err(CallError::App(Box::new(Held { method, result: Err(error) }))),
            Err(CallError::Platform(error)) => Err(CallError::Platform(error)),
        };
        let reply = Replying { to, facts };
        match grain {
            Some((g, is_dirty)) => self.end_exclusive(g, is_dirty, reply, answer),
            None => self.end_shared(reply, answer),
        }
    }
}

/// A result that waits until it may leave.
struct Held<T: 'static, E: 'static> {
    method: &'static MethodTable<T, E>,
    result: Result<T, E>,
}

impl<T: Send, E: Send> Returned for Held<T, E> {
    fn send(self: Box<Self>, to: AnyReply) {
        to.send(self.method, self.result);
    }

    fn error_text(&self) -> Option<String> {
        match &self.result {
            Ok(_) => None,
            Err(error) => (self.method.error_text)(error),
        }
    }
}
