//! Messages and results without their Rust types, and the tables of functions that still know them.
//!
//! Code that is generic over a user's type is compiled again for every such type. So the runtime moves an [`AnyValue`],
//! and looks into it only through a [`ServiceTable`] or a [`MethodTable`]. The typed shells (`GrainRef`, `Reply`, `Ctx`)
//! erase a value where it enters, and take it out where it leaves.
//!
//! A value is only ever given to the table of its own service or method, so a downcast cannot fail. Keep the generic
//! functions here few and short: `cargo xtask weight` counts them.

use std::any::{Any, TypeId};

use bytes::Bytes;
use millet_core::{
    CallError, ErrorKind, KeyKind, Method, MethodId, MethodInfo, Outcome, PlatformError,
    marks::{Fingerprint, Marks},
    retries::is_repeatable,
};
use smallbox::{SmallBox, smallbox};

use super::{Hosted, wire_reply::WireReply};

/// A value of any type. One that fits into `WORDS` words needs no allocation.
pub(crate) struct AnyValue<const WORDS: usize>(SmallBox<dyn Any + Send, [usize; WORDS]>);

impl<const WORDS: usize> AnyValue<WORDS> {
    #[inline(always)]
    pub(crate) fn new<T: Send + 'static>(value: T) -> Self {
        Self(smallbox!(Some(value)))
    }

    /// Moves the value out. That leaves an empty box, which the runtime drops.
    #[inline(always)]
    pub(crate) fn take<T: 'static>(&mut self) -> T {
        let Some(held) = self.0.downcast_mut::<Option<T>>() else { wrong_type() };
        let Some(value) = held.take() else { wrong_type() };
        value
    }

    /// What it has allocated.
    #[inline]
    fn heap_bytes(&self) -> usize {
        if self.0.is_heap() { size_of_val(&*self.0) } else { 0 }
    }
}

#[cold]
pub(crate) fn wrong_type() -> ! {
    unreachable!("an erased value is taken out once, and as the type that was put in")
}

/// A method's result or its own error. A `String` or a `Vec` fits.
pub(crate) type AnyResult = AnyValue<3>;

/// How a call has ended.
pub(crate) type Answer = Result<AnyResult, CallError<AnyResult>>;

#[inline(always)]
pub(crate) fn erase<T: Send + 'static, E: Send + 'static>(answer: Result<T, CallError<E>>) -> Answer {
    match answer {
        Ok(value) => Ok(AnyResult::new(value)),
        Err(CallError::App(error)) => Err(CallError::App(AnyResult::new(error))),
        Err(CallError::Platform(error)) => Err(CallError::Platform(error)),
    }
}

/// As [`erase`], for a method that passes on no error of the platform.
#[inline(always)]
pub(crate) fn erase_own<T: Send + 'static, E: Send + 'static>(result: Result<T, E>) -> Answer {
    match result {
        Ok(value) => Ok(AnyResult::new(value)),
        Err(error) => Err(CallError::App(AnyResult::new(error))),
    }
}

/// The inverse of [`erase`].
#[inline(always)]
pub(crate) fn typed<T: 'static, E: 'static>(answer: Answer) -> Result<T, CallError<E>> {
    match answer {
        Ok(mut value) => Ok(value.take()),
        Err(CallError::App(mut error)) => Err(CallError::App(error.take())),
        Err(CallError::Platform(error)) => Err(CallError::Platform(error)),
    }
}

/// A [`Hosted::Msg`]: the arguments of a call, and its reply.
pub(crate) struct AnyMsg {
    /// The reply and three words of arguments fit.
    value: AnyValue<5>,
    /// The method that it calls.
    pub(crate) info: &'static MethodInfo,
}

impl AnyMsg {
    #[inline(always)]
    pub(crate) fn new<S: Hosted>(msg: S::Msg, info: &'static MethodInfo) -> Self {
        Self { value: AnyValue::new(msg), info }
    }

    #[inline(always)]
    pub(crate) fn take<S: Hosted>(&mut self) -> S::Msg {
        self.value.take()
    }

    /// What it has allocated because the message does not fit into it.
    #[inline]
    pub(crate) fn heap_bytes(&self) -> usize {
        self.value.heap_bytes()
    }
}

type Decoded = Result<AnyMsg, (ErrorKind, WireReply)>;

/// The constants and functions of a [`Hosted`] service.
pub(crate) struct ServiceTable {
    /// Of the service's marker type.
    pub(crate) id: TypeId,
    pub(crate) name: &'static str,
    pub(crate) keys: KeyKind,
    pub(crate) methods: &'static [MethodInfo],
    pub(crate) marks: &'static [(MethodId, Marks)],
    pub(crate) decode: fn(MethodId, Bytes, WireReply) -> Decoded,
    pub(crate) encode: fn(&mut AnyMsg) -> Result<(MethodId, Bytes), ErrorKind>,
    pub(crate) reject: fn(&mut AnyMsg, PlatformError),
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
    pub(crate) fn decode_tell(&self, method: MethodId, args: Bytes) -> Result<AnyMsg, ErrorKind> {
        (self.decode)(method, args, WireReply::nobody()).map_err(|(kind, _)| kind)
    }
}

fn decode<S: Hosted>(method: MethodId, args: Bytes, reply: WireReply) -> Decoded {
    match S::decode(method, args, reply) {
        Ok(msg) => {
            let info = S::info(&msg);
            Ok(AnyMsg::new::<S>(msg, info))
        }
        Err(refused) => Err(refused),
    }
}

fn encode<S: Hosted>(msg: &mut AnyMsg) -> Result<(MethodId, Bytes), ErrorKind> {
    S::encode(msg.take::<S>())
}

fn reject<S: Hosted>(msg: &mut AnyMsg, error: PlatformError) {
    S::reject(msg.take::<S>(), error);
}

/// The constants and functions of a [`Method`].
pub(crate) struct MethodTable {
    pub(crate) info: MethodInfo,
    pub(crate) is_idempotent_read: bool,
    pub(crate) is_repeatable: fn() -> bool,
    /// Takes the value out of the answer.
    pub(crate) encode_result: fn(Result<&mut AnyResult, &mut AnyResult>) -> Outcome,
    pub(crate) decode_result: fn(Outcome) -> Answer,
    pub(crate) error_text: fn(&AnyResult) -> Option<String>,
}

impl MethodTable {
    #[inline(always)]
    pub(crate) const fn of<M: Method>() -> &'static Self {
        const {
            &Self {
                info: M::INFO,
                is_idempotent_read: M::IS_IDEMPOTENT_READ,
                is_repeatable: is_repeatable::<M>,
                encode_result: encode_result::<M>,
                decode_result: decode_result::<M>,
                error_text: error_text::<M>,
            }
        }
    }

    /// The answer in wire form.
    #[inline]
    pub(crate) fn encode(&self, answer: Answer) -> Outcome {
        match answer {
            Ok(mut value) => (self.encode_result)(Ok(&mut value)),
            Err(CallError::App(mut error)) => (self.encode_result)(Err(&mut error)),
            Err(CallError::Platform(error)) => Err(CallError::Platform(error)),
        }
    }
}

fn encode_result<M: Method>(result: Result<&mut AnyResult, &mut AnyResult>) -> Outcome {
    M::encode_result(match result {
        Ok(value) => Ok(value.take()),
        Err(error) => Err(error.take()),
    })
}

fn decode_result<M: Method>(outcome: Outcome) -> Answer {
    erase(M::decode_result(outcome))
}

fn error_text<M: Method>(error: &AnyResult) -> Option<String> {
    match error.0.downcast_ref() {
        Some(Some(error)) => M::error_text(error),
        _ => wrong_type(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_small_value_needs_no_allocation_and_a_large_one_counts_its_own() {
        assert_eq!(AnyResult::new(String::new()).heap_bytes(), 0);
        let mut large = AnyResult::new([Box::new(7_u8), Box::new(8), Box::new(9), Box::new(10)]);
        assert_eq!(large.heap_bytes(), 4 * size_of::<usize>());
        assert_eq!(large.take::<[Box<u8>; 4]>().map(|byte| *byte), [7, 8, 9, 10]);
    }

    #[test]
    fn a_value_is_dropped_once_whether_or_not_it_is_taken() {
        let shared = Arc::new(());
        drop(AnyResult::new(shared.clone()));
        assert_eq!(Arc::strong_count(&shared), 1);
        let taken: Arc<()> = AnyResult::new(shared.clone()).take();
        assert_eq!(Arc::strong_count(&taken), 2);
    }
}
