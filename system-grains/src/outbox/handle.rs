//! How grains and programs reach a user's outbox.

use millet_core::{
    BoxFuture, CallError, ErrorKind, GrainId, GrainType, Method, PlatformError, Service as _,
    envelope::no_context,
};
use millet_runtime::{Ctx, Grain};

use crate::{
    outbox::{Installed, IntoConfirmed, OutboxService, OutboxStatus, grain::outbox, head::as_refusal},
    players::UserHandle,
};

/// A longer id of a push is `BadArgument`.
const ID_BYTES: usize = 255;

/// Gives a [`UserHandle`] confirmed pushes. They are stored until a client has handled them, also for a user who is away.
pub trait ConfirmedPush {
    /// Adds a push to the turn's commit, as a send. It follows this grain's earlier ones to the user.
    ///
    /// Nothing answers a send. If 4,096 pushes or 4 MiB wait already, the push is dropped, and the user's client is told.
    ///
    /// # Errors
    /// Those of a send and of [`Confirmed::new`](crate::outbox::Confirmed::new). `BadKey` for an id that no user can have.
    /// `BadArgument` on a node that was built without `.confirmed_pushes()`.
    fn push_confirmed<G: Grain>(&self, ctx: &Ctx<G>, event: impl IntoConfirmed) -> Result<(), PlatformError>;

    /// Stores a push by a call. For 24 hours, a repeat with the same user and `id` stores nothing twice.
    ///
    /// # Errors
    /// Those of a call and of [`Confirmed::new`](crate::outbox::Confirmed::new). `Overloaded` beyond 1,024 waiting pushes or
    /// 1 MiB; see [`is_full`](crate::outbox::is_full). `BadArgument` for an id that is empty, over 255 bytes, or another push's.
    ///
    /// Cancel safety: the push may be stored or not.
    fn push_confirmed_once(
        &self,
        id: &str,
        event: impl IntoConfirmed,
    ) -> BoxFuture<'static, Result<(), PlatformError>>;

    /// What waits for the user, and what the user has missed.
    ///
    /// # Errors
    /// Those of a call.
    fn outbox(&self) -> BoxFuture<'static, Result<OutboxStatus, PlatformError>>;
}

impl ConfirmedPush for UserHandle {
    fn push_confirmed<G: Grain>(&self, ctx: &Ctx<G>, event: impl IntoConfirmed) -> Result<(), PlatformError> {
        send(self, ctx, event).inspect_err(|_| ctx.note_failed_send())
    }

    fn push_confirmed_once(
        &self,
        id: &str,
        event: impl IntoConfirmed,
    ) -> BoxFuture<'static, Result<(), PlatformError>> {
        let (user, id, push) = (self.clone(), id.to_owned(), event.into_confirmed());
        Box::pin(async move {
            if !(1..=ID_BYTES).contains(&id.len()) {
                let why = format!("the id of a push has 1 to {ID_BYTES} bytes, not {}", id.len());
                return Err(ErrorKind::BadArgument { why }.into());
            }
            call::<outbox::AddOnce>(user, outbox::AddOnceArgs { id, push: push? }).await.map_err(as_refusal)
        })
    }

    fn outbox(&self) -> BoxFuture<'static, Result<OutboxStatus, PlatformError>> {
        Box::pin(call::<outbox::Status>(self.clone(), outbox::StatusArgs {}))
    }
}

fn send<G: Grain>(user: &UserHandle, ctx: &Ctx<G>, event: impl IntoConfirmed) -> Result<(), PlatformError> {
    if ctx.resource::<Installed>().is_err() {
        let why = "this node has no confirmed pushes; build every node with .confirmed_pushes()".into();
        return Err(ErrorKind::BadArgument { why }.into());
    }
    let args = outbox::Add::encode_args(&outbox::AddArgs { push: event.into_confirmed()? })?;
    ctx.send_encoded(outbox_of(user)?, outbox::Add::INFO.name, args)
}

fn outbox_of(user: &UserHandle) -> Result<GrainId, ErrorKind> {
    Ok(GrainId::new(GrainType::of_service(OutboxService::NAME)?, user.user_key()?))
}

async fn call<M: Method>(user: UserHandle, args: M::Args) -> Result<M::Res, PlatformError>
where
    CallError<M::Error>: Into<PlatformError>,
{
    let (to, args) = ((outbox_of(&user)?, M::INFO.id), M::encode_args(&args)?);
    let (out, within) = user.caller_and_time();
    let outcome = out.call(to, args, no_context(), within).await;
    M::decode_result(outcome).map_err(Into::into).map_err(|error: PlatformError| match error.kind() {
        ErrorKind::NoSuchGrain { .. } => {
            let what = "no node keeps outboxes; build every node with .confirmed_pushes()".into();
            ErrorKind::Unavailable { what }.into()
        }
        _ => error,
    })
}
