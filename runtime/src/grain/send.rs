//! Sends: calls that are stored with the turn's commit, and take effect exactly once (G9).

use std::{
    marker::PhantomData,
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use millet_commit::inbox::Message;
use millet_core::{
    ErrorKind, GrainId, Key, Method, PlatformError,
    callee::{Addressable, IntoKey},
    store::MessageId,
};

use crate::{
    Address, Addressee, Ctx, Grain, Hosted,
    activation::any_ctx::{AnyCtx, Note},
    calling::{rings::millis, service::ServiceTable, stored::encode_stored_args},
};

/// A service that takes sends. Generated code implements it.
pub trait Receiver: Hosted {
    /// Has a function for each method that can be sent.
    type Sender<'a>: From<Sending<'a, Self>>;
}

/// A service or interface whose addresses take sends. Generated code implements it.
pub trait AddressReceiver: Addressee {
    /// Has a function for each method that can be sent.
    type Sender<'a>;

    /// Makes the sender with the service of the binder's type.
    #[doc(hidden)]
    fn bind_sender(binder: SenderBinder<'_>) -> Self::Sender<'_>;
}

impl<S: Receiver> AddressReceiver for S {
    type Sender<'a> = <S as Receiver>::Sender<'a>;

    fn bind_sender(binder: SenderBinder<'_>) -> <S as Receiver>::Sender<'_> {
        binder.sender::<S>()
    }
}

/// Makes the sender to one address, for a turn.
#[doc(hidden)]
pub struct SenderBinder<'a> {
    /// The name of the address's type.
    pub ty: &'static str,
    key: Key,
    turn: &'a AnyCtx,
    due_ms: u64,
}

impl<'a> SenderBinder<'a> {
    /// `S` is the service of the address's type.
    pub fn sender<S: Receiver>(self) -> S::Sender<'a> {
        self.turn.sending::<S>(Ok(self.key), self.due_ms).into()
    }
}

/// Sends of one turn to one grain: what generated senders wrap.
pub struct Sending<'a, S> {
    any: AnySending<'a>,
    _service: PhantomData<S>,
}

struct AnySending<'a> {
    turn: &'a AnyCtx,
    to: Result<GrainId, ErrorKind>,
    due_ms: u64,
}

impl<S: Hosted> Sending<'_, S> {
    /// Adds a call of `M` to the turn's commit.
    ///
    /// # Errors
    /// `BadKey`. `TooLarge` above 1 MiB. `BadArgument` in a `&self` method, for a pool, beyond 4,000 sends in a turn, and
    /// for arguments that their own type cannot read back. `Overloaded` while the inbox is known to be full. A turn that
    /// returns an error after any of these stores nothing.
    pub fn send<M: Method<Service = S>>(&self, args: M::Args) -> Result<(), PlatformError> {
        self.any.send(M::INFO.name, encode_stored_args::<M>(&args))
    }
}

impl<G: Grain> Ctx<G> {
    /// As [`send`](Self::send), for a receiver whose type this code does not know. The message carries no request
    /// context and no version.
    ///
    /// # Errors
    /// As [`Sending::send`].
    pub fn send_encoded(&self, to: GrainId, method: &str, args: Bytes) -> Result<(), PlatformError> {
        self.send_for_version(to, method, args, None)
    }

    /// As [`send_encoded`](Self::send_encoded), with the version of the interface that `args` were written for (T15).
    #[doc(hidden)]
    pub fn send_for_version(
        &self,
        to: GrainId,
        method: &str,
        args: Bytes,
        version: Option<u32>,
    ) -> Result<(), PlatformError> {
        self.any.send_for_version(to, method, args, version)
    }

    /// A send could not be made. If the turn returns an error now, it stores nothing.
    #[doc(hidden)]
    pub fn note_failed_send(&self) {
        self.any.note_failed_send();
    }

    /// Sends to a grain: `ctx.send::<Mail>(player).deliver(gift)?`. The message is stored with this turn's commit,
    /// and its turn takes effect exactly once, after this grain's earlier sends to it. Nobody gets its answer.
    pub fn send<S: Addressable<Interface: Receiver>>(
        &self,
        key: impl IntoKey<S>,
    ) -> <S::Interface as Receiver>::Sender<'_> {
        self.any.sending::<S::Interface>(key.into_key(), 0).into()
    }

    /// As [`send`](Self::send), for a message that waits so long. Messages with a time run in the order of their times.
    pub fn send_after<S: Addressable<Interface: Receiver>>(
        &self,
        key: impl IntoKey<S>,
        delay: Duration,
    ) -> <S::Interface as Receiver>::Sender<'_> {
        let due_ms = self.any.act.host.deps.clock.wall_ms().saturating_add(millis(delay));
        self.any.sending::<S::Interface>(key.into_key(), due_ms).into()
    }

    /// As [`send`](Self::send), to an address.
    pub fn send_to<S: AddressReceiver>(&self, address: &Address<S>) -> S::Sender<'_> {
        let (ty, key) = (address.type_name(), address.key().clone());
        S::bind_sender(SenderBinder { ty, key, turn: &self.any, due_ms: 0 })
    }

    /// As [`send_after`](Self::send_after), to an address.
    pub fn send_to_after<S: AddressReceiver>(&self, address: &Address<S>, delay: Duration) -> S::Sender<'_> {
        let (ty, key) = (address.type_name(), address.key().clone());
        let due_ms = self.any.act.host.deps.clock.wall_ms().saturating_add(millis(delay));
        S::bind_sender(SenderBinder { ty, key, turn: &self.any, due_ms })
    }

    /// As [`send_after`](Self::send_after), with a time of the receiver's wall clock.
    pub fn send_at<S: Addressable<Interface: Receiver>>(
        &self,
        key: impl IntoKey<S>,
        time: SystemTime,
    ) -> <S::Interface as Receiver>::Sender<'_> {
        self.any
            .sending::<S::Interface>(
                key.into_key(),
                time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis),
            )
            .into()
    }
}

impl AnySending<'_> {
    fn send(&self, method: &str, args: Result<Bytes, ErrorKind>) -> Result<(), PlatformError> {
        let turn = self.turn;
        let add = || {
            let to = self.to.clone()?;
            let mut message = turn.message(method, args?);
            message.version = turn.act.host.deps.owners.needed_version(&to.ty);
            if !turn.is_repeated() {
                message.context = turn.context().to_vec();
            }
            turn.add_message(to, self.due_ms, &message)
        };
        add().map_err(|why| turn.refused(why))
    }
}

impl AnyCtx {
    fn sending<S: Hosted>(&self, key: Result<Key, ErrorKind>, due_ms: u64) -> Sending<'_, S> {
        Sending { any: self.any_sending(ServiceTable::of::<S>(), key, due_ms), _service: PhantomData }
    }

    fn any_sending(
        &self,
        service: &'static ServiceTable,
        key: Result<Key, ErrorKind>,
        due_ms: u64,
    ) -> AnySending<'_> {
        let to = key.and_then(|key| match key.kind() == service.keys {
            true => self.act.host.deps.binding(service).ty.clone().map(|ty| GrainId::new(ty, key)),
            false => Err(ErrorKind::BadKey {
                why: format!("{} has keys of kind {:?}, not {key}", service.name, service.keys),
            }),
        });
        AnySending { turn: self, to, due_ms: due_ms.min(MessageId::NEVER_MS - 1) }
    }

    fn send_for_version(
        &self,
        to: GrainId,
        method: &str,
        args: Bytes,
        version: Option<u32>,
    ) -> Result<(), PlatformError> {
        let mut message = self.message(method, args);
        message.version = version;
        self.add_message(to, 0, &message).map_err(|why| self.refused(why))
    }

    fn note_failed_send(&self) {
        self.note(Note::SendFailed);
        // So that the turn's end looks at its notes.
        self.act.active();
    }

    pub(super) fn refused(&self, why: ErrorKind) -> PlatformError {
        self.note_failed_send();
        let error = why.into();
        self.note_fault(&error);
        error
    }

    pub(super) fn message(&self, method: &str, args: Bytes) -> Message {
        let deps = &self.act.host.deps;
        let mut message = Message::new(self.act.id(), method, args, deps.clock.wall_ms());
        (message.request, message.has_ids_by_callee) = (deps.fresh_request().0, !deps.owners.has_old_nodes());
        message
    }

    pub(super) fn add_message(&self, to: GrainId, due_ms: u64, message: &Message) -> Result<(), ErrorKind> {
        if self.shared {
            let why = "a `&self` method has no commit, so it cannot send; make it `&mut self`".into();
            return Err(ErrorKind::BadArgument { why });
        }
        self.act.active().send(to, due_ms, message).inspect(|()| self.note_act())
    }
}

/// The transaction that a turn has joined, if any.
pub fn transaction_of<G: Grain>(ctx: &Ctx<G>) -> Option<std::sync::Arc<millet_commit::transaction::Scope>> {
    ctx.any.act.commits()?.scope()
}
