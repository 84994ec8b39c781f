//! Continues on a new stack before a deeply nested value overflows the thread's own.
//!
//! The generic functions here are compiled for every type of a program, so they hand their work to stacker as a trait
//! object.

use std::mem;

use serde::{Serialize, Serializer};

use crate::json::Error;

/// The remaining stack is checked once in this many levels.
pub(crate) const CHECK_EVERY: usize = 8;
/// The most stack that the levels between two checks take, in a build without optimisation.
const RED_ZONE: usize = 256 * 1024;
/// The size of a new stack, beyond what its levels are known to need.
pub(crate) const NEW_STACK_BYTES: usize = 2 * 1024 * 1024;
/// What one level takes at most.
const LEVEL: usize = RED_ZONE / CHECK_EVERY;

/// Whether what lies at this level needs a new stack.
#[inline]
pub(crate) fn is_low_at(level: usize) -> bool {
    level.is_multiple_of(CHECK_EVERY) && has_less_than(RED_ZONE)
}

/// The size of the new stack that so many levels need, if they do not fit into this one.
#[inline]
pub(crate) fn needed_for(levels: usize) -> Option<usize> {
    (levels > CHECK_EVERY && has_less_than(levels * LEVEL)).then(|| levels * LEVEL + NEW_STACK_BYTES)
}

fn has_less_than(bytes: usize) -> bool {
    stacker::remaining_stack().is_none_or(|left| left < bytes)
}

/// Runs one step of a recursion, on a new stack if this one is low. Level 0 always checks.
#[inline]
pub(crate) fn ensure_stack<T>(level: usize, deeper: impl FnOnce() -> T) -> T {
    if is_low_at(level) { on_new_stack(NEW_STACK_BYTES, deeper) } else { deeper() }
}

/// Runs `work` on a new stack of so many `bytes`.
#[cold]
#[inline(never)]
pub(crate) fn on_new_stack<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    let mut job = Job::Ready(work);
    grow(bytes, &mut job);
    match job {
        Job::Done(result) => result,
        Job::Ready(_) | Job::Running => unreachable!("stacker runs the job before it returns"),
    }
}

fn grow(bytes: usize, job: &mut dyn Run) {
    stacker::grow(bytes, || job.run());
}

enum Job<F, T> {
    Ready(F),
    Running,
    Done(T),
}

trait Run {
    fn run(&mut self);
}

impl<F: FnOnce() -> T, T> Run for Job<F, T> {
    fn run(&mut self) {
        if let Self::Ready(work) = mem::replace(self, Self::Running) {
            *self = Self::Done(work());
        }
    }
}

/// A value for the serializer `To`. As a trait object it adds one function to each type, where [`ensure_stack`] adds six.
pub(crate) trait Part<To> {
    fn write(&self, to: &mut To) -> Result<(), Error>;
}

impl<T: Serialize + ?Sized, To> Part<To> for &T
where
    for<'a> &'a mut To: Serializer<Ok = (), Error = Error>,
{
    fn write(&self, to: &mut To) -> Result<(), Error> {
        T::serialize(self, to)
    }
}

/// Writes a value on a new stack.
#[cold]
pub(crate) fn write_on_new_stack<To>(value: &dyn Part<To>, to: &mut To) -> Result<(), Error> {
    on_new_stack(NEW_STACK_BYTES, || value.write(to))
}
