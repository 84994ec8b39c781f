//! The types of a method, as generated code hands them over. It asks nothing of them: an inherent constant of [`Of`]
//! hides that of [`Otherwise`], for the types that have it.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use crate::manifest::Tracer;

/// The types of one Rust-first method.
pub struct Signature {
    /// Each with whether it has a default.
    pub arguments: &'static [(Option<Tracer>, bool)],
    /// Its result, or the items of its stream.
    pub result: Option<Tracer>,
    /// Its own error, if it can have one.
    pub error: Option<Tracer>,
}

/// The types of one stored task.
pub struct TaskSignature {
    /// As it is stored.
    pub name: &'static str,
    /// The struct of its arguments.
    pub arguments: Tracer,
    /// Its result.
    pub result: Tracer,
}

/// Facts about the type `T`.
pub struct Of<T>(PhantomData<T>);

impl<T: DeserializeOwned> Of<T> {
    /// Finds its shape.
    pub const TRACER: Option<Tracer> = Some(Tracer::of::<T>());
}

impl<T: Default> Of<T> {
    /// Another node's call may lack it.
    pub const HAS_DEFAULT: bool = true;
}

/// The facts about all other types.
pub trait Otherwise {
    /// It is never read.
    const TRACER: Option<Tracer> = None;
    /// Every call must have it.
    const HAS_DEFAULT: bool = false;
}

impl<T> Otherwise for Of<T> {}
