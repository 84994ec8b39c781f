//! How generated code ends a turn. This is compiled for every method, so it only erases the answer; `ending` has the rules.

use millet_core::{CallError, Method};

use super::ending::{Ending, Replying};
use crate::{
    Ctx, Grain, Reply,
    activation::any_grain::AnyGrain,
    calling::erased::{MethodTable, erase, erase_own},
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
        self.any.complete(
            g,
            is_dirty,
            Replying { to: reply.any, method: MethodTable::of::<M>() },
            erase_own(result),
        )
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
        self.any.complete(
            g,
            is_dirty,
            Replying { to: reply.any, method: MethodTable::of::<M>() },
            erase(answer),
        )
    }

    /// Ends a shared turn: checks that its output may leave, replies. Called by generated code, which waits
    /// for the result.
    #[inline]
    pub fn complete_shared<M: Method>(
        &self,
        reply: Reply<M>,
        result: Result<M::Res, M::Error>,
    ) -> Ending<'_> {
        self.any
            .complete_shared(Replying { to: reply.any, method: MethodTable::of::<M>() }, erase_own(result))
    }

    /// As [`complete_shared`](Self::complete_shared), for a method that may pass on an error of the platform.
    #[inline]
    pub fn complete_shared_passing<M: Method>(
        &self,
        reply: Reply<M>,
        answer: Result<M::Res, CallError<M::Error>>,
    ) -> Ending<'_> {
        self.any.complete_shared(Replying { to: reply.any, method: MethodTable::of::<M>() }, erase(answer))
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
        Reply::of(self.any.note_err(reply.any))
    }

    /// Gives the call of a marked method to `millet-commit`, which runs it next and answers it.
    #[doc(hidden)]
    pub fn hand_over<M: Method>(&self, args: M::Args, reply: Reply<M>) {
        self.any.hand_over(M::encode_args(&args), Replying { to: reply.any, method: MethodTable::of::<M>() });
    }
}
