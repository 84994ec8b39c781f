//! Later answers, with their types: what a method returns, and what generated code makes of it. `wait` has the rules.

use std::marker::PhantomData;

use millet_core::{BoxFuture, Method, PlatformError};

use super::{
    ending::{Ending, Replying},
    spawn::{downcast, erased},
    wait::SecondTurn,
};
use crate::{
    Ctx, Grain, Reply,
    activation::{
        any_ctx::{AnyCtx, Note},
        any_grain::AnyGrain,
    },
    calling::erased::{AnyValue, HasTable as _, take},
};

/// What a `&mut self` method returns to answer after a wait. Its callers see a method that returns `R`.
///
/// [`Ctx::later`] makes one. Write the return type as `Later<…>`, not through an alias.
#[must_use = "nothing waits unless the method returns this"]
pub struct Later<R>(Form<R>);

enum Form<R> {
    Ready(R),
    Waits(BoxFuture<'static, Box<AnyValue>>, Then<R>),
}

type Then<R> =
    Box<dyn for<'a> FnOnce(&'a mut dyn AnyGrain, &'a AnyCtx, Box<AnyValue>) -> BoxFuture<'a, R> + Send>;

impl<R> Later<R> {
    /// An answer that needs no wait, such as a refusal. It leaves at the end of this turn.
    pub fn ready(answer: R) -> Self {
        Self(Form::Ready(answer))
    }
}

impl<G: Grain> Ctx<G> {
    /// Ends this turn without an answer, if the method returns the result. Once the turn's commit is stored, `wait` runs
    /// while the grain serves other calls. Then `then` runs as an exclusive turn, and the caller gets its result after that
    /// turn's commit.
    ///
    /// Calls that `wait` makes have this call's context and no chain, so they may call this grain. The wait is dropped
    /// with its activation, and after the type's [`max_deadline`](crate::GrainOptions::max_deadline()). Then `then` does not
    /// run, and the caller hears `Unknown`. Use a stored task for work that must end.
    pub fn later<W: Send + 'static, R: Send + 'static>(
        &self,
        wait: impl Future<Output = W> + Send + 'static,
        then: impl FnOnce(&mut G, &Ctx<G>, W) -> R + Send + 'static,
    ) -> Later<R> {
        self.later_async(wait, |g, ctx, result| Box::pin(std::future::ready(then(g, ctx, result))))
    }

    /// As [`later`](Self::later), with an async second turn: `|g, ctx, result| Box::pin(async move { … })`.
    pub fn later_async<W: Send + 'static, R, F>(
        &self,
        wait: impl Future<Output = W> + Send + 'static,
        then: F,
    ) -> Later<R>
    where
        F: for<'a> FnOnce(&'a mut G, &'a Ctx<G>, W) -> BoxFuture<'a, R> + Send + 'static,
    {
        let then: Then<R> =
            Box::new(move |g, ctx, mut result| then(downcast(g), Ctx::of(ctx), take(&mut *result)));
        Later(Form::Waits(Box::pin(async { erased(wait.await) }), then))
    }

    /// Why a method that answers later may not begin. Generated code asks.
    #[doc(hidden)]
    pub fn refusal_of_wait(&self) -> Option<PlatformError> {
        self.any.refusal_of_wait()
    }

    /// Ends the first turn of a method that answers later. `end` ends the turn that has the answer.
    #[doc(hidden)]
    pub fn complete_later<'a, M: Method, R: Send + 'static>(
        &'a self,
        g: &'a mut G,
        reply: Reply<M>,
        later: Later<R>,
        end: for<'b> fn(&'b mut G, &'b Self, Reply<M>, R) -> Ending<'b>,
    ) -> Ending<'a> {
        let (wait, then) = match later.0 {
            Form::Ready(answer) => return end(g, self, reply, answer),
            Form::Waits(wait, then) => (wait, then),
        };
        let second: SecondTurn = Box::new(move |g, ctx, result, any| {
            Box::pin(async move {
                // The first turn is stored, so no error may say that the call did not run (R13).
                ctx.note(Note::Acted);
                let answer = then(&mut *g, ctx, result).await;
                end(downcast(g), Ctx::of(ctx), Reply { any, method: PhantomData }, answer).await;
            })
        });
        self.any.end_before_wait(g, Replying { to: reply.any, facts: &M::TABLE.facts }, wait, second)
    }
}

/// Whether `R` is a [`Later`]. The inherent constant hides the one of [`Otherwise`].
pub struct Probe<R>(PhantomData<R>);

impl<R> Probe<Later<R>> {
    /// It is Millet's.
    pub const IS_LATER: bool = true;
}

/// The fact about all other types.
pub trait Otherwise {
    /// It is a program's own type of that name.
    const IS_LATER: bool = false;
}

impl<R> Otherwise for Probe<R> {}

/// A return type that is spelled `Later<…>`. Released programs may have their own.
pub struct Spelled<const IS_LATER: bool>;

/// What the callers of a method that returns `R` get.
pub trait Answered<R> {
    /// The type that the method would return if it answered at once.
    type Answer;
    /// Whether `R` is a [`Later`].
    const IS_LATER: bool;

    /// Any result as a later one.
    fn later(returned: R) -> Later<Self::Answer>;
    /// For a method that may not answer later. Generated code has asserted that it does not.
    fn at_once(returned: R) -> Self::Answer;
}

impl<R> Answered<Later<R>> for Spelled<true> {
    type Answer = R;
    const IS_LATER: bool = true;

    fn later(returned: Later<R>) -> Later<R> {
        returned
    }

    fn at_once(_: Later<R>) -> R {
        unreachable!("such a method does not compile")
    }
}

impl<R> Answered<R> for Spelled<false> {
    type Answer = R;
    const IS_LATER: bool = false;

    fn later(returned: R) -> Later<R> {
        Later::ready(returned)
    }

    fn at_once(returned: R) -> R {
        returned
    }
}

/// The bound of a generated sender's function (W4).
#[diagnostic::on_unimplemented(
    message = "a method that answers later cannot be sent",
    label = "Millet retries a message, which would repeat the first turn after its commit",
    note = "send a method that starts a stored task: see docs/tasks.md"
)]
pub trait AnswersAtOnce {}

#[diagnostic::do_not_recommend]
impl AnswersAtOnce for Spelled<false> {}
