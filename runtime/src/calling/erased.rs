//! How values lose their Rust types, and the tables of functions that still know them.
//!
//! Code that is generic over a user's type is compiled again for every such type. So the runtime moves a message or a
//! result as `dyn Any`, and looks into it only through a `ServiceTable` (in `service`) or a [`MethodTable`]. The typed shells
//! (`GrainRef`, `Reply`, `Ctx`) erase a value where it enters, and take it out where it leaves.
//!
//! A value is only ever given to the table of its own service or method, so a downcast cannot fail. Keep the generic
//! functions few and short: `cargo xtask weight` counts them. Where it can be, such a function is generic over a method's
//! result and not over the method, because many methods have the same result.

use std::any::Any;

use millet_core::{
    CallError, Method, MethodId, MethodInfo, Outcome, Service, marks::Marks, retries::is_repeatable,
};

/// An `Option<T>` for some `T`. The `Option` lets the value be moved out from behind `dyn`.
pub(crate) type AnyValue = dyn Any + Send;

/// The `Option` in `value`.
#[inline(always)]
pub(crate) fn place<T: 'static>(value: &mut AnyValue) -> &mut Option<T> {
    let Some(place) = <dyn Any>::downcast_mut(value) else { wrong_type() };
    place
}

/// Moves the value out.
#[inline(always)]
pub(crate) fn take<T: 'static>(value: &mut AnyValue) -> T {
    let Some(value) = place(value).take() else { wrong_type() };
    value
}

#[cold]
pub(crate) fn wrong_type() -> ! {
    unreachable!("an erased value is taken out once, and as the type that was put in")
}

/// The constants and functions of a [`Method`] whose result is `T`, and whose own error is `E`.
pub(crate) struct MethodTable<T, E> {
    pub(crate) facts: MethodFacts,
    pub(crate) encode_result: fn(Result<T, E>) -> Outcome,
    pub(crate) decode_result: fn(Outcome) -> Result<T, CallError<E>>,
    pub(crate) error_text: fn(&E) -> Option<String>,
}

/// The part of a [`MethodTable`] that names none of the method's types.
pub(crate) struct MethodFacts {
    pub(crate) info: MethodInfo,
    pub(crate) is_idempotent_read: bool,
    pub(crate) is_repeatable: fn() -> bool,
    pub(crate) is_transaction: bool,
}

/// Gives every method its table. A constant adds no function to a user's crate.
pub(crate) trait HasTable: Method {
    const TABLE: &'static MethodTable<Self::Res, Self::Error> = &MethodTable {
        facts: MethodFacts {
            info: Self::INFO,
            is_idempotent_read: Self::IS_IDEMPOTENT_READ,
            is_repeatable: is_repeatable::<Self>,
            is_transaction: matches!(
                marks_of(<Self::Service as Service>::MARKS, Self::INFO.id),
                Some(Marks { transaction: Some(_), .. })
            ),
        },
        encode_result: Self::encode_result,
        decode_result: Self::decode_result,
        error_text: Self::error_text,
    };
}

impl<M: Method> HasTable for M {}

const fn marks_of(mut all: &[(MethodId, Marks)], method: MethodId) -> Option<Marks> {
    while let [(id, marks), rest @ ..] = all {
        if id.0 == method.0 {
            return Some(*marks);
        }
        all = rest;
    }
    None
}
