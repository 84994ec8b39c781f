//! Counts the failed calls of each method, and keeps the texts of a few. A call that succeeds never comes here.
//!
//! No text is made or kept until the first `take`, so a node without an admin service only counts.

use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use millet_core::Key;
use parking_lot::Mutex;

use crate::metrics::stats::Counter;

/// The texts of one method between two takes. Further errors are only counted, so a flood of them formats nothing.
const SAMPLES: u8 = 4;
/// Bytes kept of one text: an error may quote a user's input.
const TEXT_BYTES: usize = 256;

/// A call that has failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FailedCall {
    /// The grain's key.
    pub key: Key,
    /// The method's name.
    pub method: &'static str,
    /// The start of the error. It may hold players' data.
    pub text: String,
}

/// The errors of one method.
#[derive(Default)]
pub(super) struct MethodErrors {
    pub(super) count: Counter,
    samples_left: AtomicU8,
    samples: Mutex<Vec<FailedCall>>,
}

impl MethodErrors {
    pub(super) fn note(&self, key: &Key, method: &'static str, text: &dyn Fn() -> String) {
        self.count.add(1);
        if self.samples_left.try_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok() {
            let whole = text();
            let (start, rest) = whole.split_at(whole.floor_char_boundary(TEXT_BYTES));
            let text = [start, if rest.is_empty() { "" } else { "…" }].concat();
            self.samples.lock().push(FailedCall { key: key.clone(), method, text });
        }
    }

    /// The oldest first.
    pub(super) fn take(&self) -> Vec<FailedCall> {
        let samples = std::mem::take(&mut *self.samples.lock());
        self.samples_left.store(SAMPLES, Relaxed);
        samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_is_counted_and_a_few_short_texts_are_kept() {
        let errors = MethodErrors::default();
        errors.note(&Key::Int(0), "buy", &|| unreachable!("nobody takes texts"));
        assert!(errors.take().is_empty());
        for _ in 0..2 {
            (0..100).for_each(|n| errors.note(&Key::Int(n), "buy", &|| "€".repeat(1000)));
            let kept = errors.take();
            assert_eq!(kept.len(), usize::from(SAMPLES));
            assert_eq!(kept[1], FailedCall { key: Key::Int(1), method: "buy", text: "€".repeat(85) + "…" });
        }
        assert_eq!(errors.count.get(), 201);
    }
}
