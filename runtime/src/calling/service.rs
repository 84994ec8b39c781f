//! A service without its Rust type: a table of its constants, and of the functions that know its messages.

use std::any::TypeId;

use bytes::Bytes;
use millet_core::{
    ErrorKind, KeyKind, MethodId, MethodInfo, PlatformError,
    marks::{Fingerprint, Marks},
};

use super::{
    Hosted,
    erased::{AnyValue, take},
    message::Message,
    wire_reply::WireReply,
};
use crate::unwind::{caught_now, panic_message};

/// A message whose header is still to be filled in.
type Decoded = Result<Box<Message>, (ErrorKind, WireReply)>;

/// The constants and functions of a [`Hosted`] service. Those that are given a [`Message::msg`] empty it.
pub(crate) struct ServiceTable {
    /// Of the service's marker type.
    pub(crate) id: TypeId,
    pub(crate) name: &'static str,
    pub(crate) keys: KeyKind,
    pub(crate) methods: &'static [MethodInfo],
    pub(crate) marks: &'static [(MethodId, Marks)],
    pub(crate) decode: fn(MethodId, Bytes, WireReply) -> Decoded,
    pub(crate) encode: fn(&mut AnyValue) -> Result<(MethodId, Bytes), ErrorKind>,
    reject: fn(&mut AnyValue, PlatformError),
    pub(crate) fingerprint: fn(MethodId, Bytes) -> Result<Fingerprint, ErrorKind>,
}

impl ServiceTable {
    #[inline(always)]
    pub(crate) const fn of<S: Hosted>() -> &'static Self {
        const {
            &Self {
                id: TypeId::of::<S>(),
                name: S::NAME,
                keys: S::KEYS,
                methods: S::METHODS,
                marks: S::MARKS,
                decode: decode::<S>,
                encode: encode::<S>,
                reject: reject::<S>,
                fingerprint: S::fingerprint,
            }
        }
    }

    #[inline]
    pub(crate) fn marks_of(&self, method: MethodId) -> Marks {
        self.marks.iter().find(|(id, _)| *id == method).map_or(Marks::default(), |(_, marks)| *marks)
    }

    /// The message for a call that nobody waits for.
    pub(crate) fn decode_tell(&self, method: MethodId, args: Bytes) -> Result<Box<Message>, ErrorKind> {
        (self.decode)(method, args, WireReply::nobody()).map_err(|(kind, _)| kind)
    }

    /// Answers a message with an error. `Moved` and `Fenced` give a local caller its message back, so that it can resend
    /// it through the directory. If the caller has gone, this drops the arguments and catches a panic of their `Drop`.
    pub(crate) fn reject(&self, mut message: Box<Message>, error: PlatformError) {
        let answer =
            move || match message.local.and_then(|local| local.bounce).filter(|_| error.kind().is_followed())
            {
                Some(bounce) => bounce(message, error),
                None => (self.reject)(&mut message.msg, error),
            };
        let Err(panic) = caught_now(answer) else { return };
        let why = format!("dropping its arguments panicked: {}", panic_message(&*panic.payload));
        tracing::error!(why, "a refused call");
        for orphan in panic.orphans {
            orphan(ErrorKind::BadArgument { why: why.clone() }.into());
        }
    }
}

fn decode<S: Hosted>(method: MethodId, args: Bytes, reply: WireReply) -> Decoded {
    match S::decode(method, args, reply) {
        Ok(msg) => Ok(Message::new(S::info(&msg), None, msg)),
        Err(refused) => Err(refused),
    }
}

fn encode<S: Hosted>(msg: &mut AnyValue) -> Result<(MethodId, Bytes), ErrorKind> {
    S::encode(take(msg))
}

fn reject<S: Hosted>(msg: &mut AnyValue, error: PlatformError) {
    S::reject(take(msg), error);
}
