//! The last failures of the grains of one type, for operators.
//!
//! Pure: every input carries `now`. This is only a record: `trouble` decides on backoff and quarantine.

use std::collections::{HashMap, VecDeque};

use millet_core::{BootTime, Key};

/// Grains remembered per type; beyond it the one that failed longest ago is forgotten.
const GRAINS: usize = 1024;
/// Failures remembered per grain: enough to show that one repeats.
const EACH: usize = 8;
/// Bytes kept of one failure's text: an error may quote a user's input.
const TEXT_BYTES: usize = 256;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Failed {
    pub(crate) at: BootTime,
    pub(crate) method: &'static str,
    pub(crate) what: Box<str>,
}

#[derive(Default)]
pub(crate) struct Failures(HashMap<Key, VecDeque<Failed>>);

impl Failures {
    pub(crate) fn note(&mut self, key: &Key, now: BootTime, method: &'static str, what: &str) {
        if self.0.len() >= GRAINS && !self.0.contains_key(key) {
            let last = |f: &VecDeque<Failed>| f.back().map(|f| f.at);
            let oldest = self.0.iter().min_by_key(|(_, f)| last(f)).map(|(k, _)| k.clone());
            oldest.map(|k| self.0.remove(&k));
        }
        let failed = self.0.entry(key.clone()).or_default();
        if failed.len() >= EACH {
            failed.pop_front();
        }
        let what = &what[..what.floor_char_boundary(TEXT_BYTES)];
        failed.push_back(Failed { at: now, method, what: what.into() });
    }

    /// Of one grain, the newest first.
    pub(crate) fn of(&self, key: &Key) -> Vec<Failed> {
        self.0.get(key).map(|f| f.iter().rev().cloned().collect()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The last eight of a grain, the newest first, each cut to its length.
    #[test]
    fn a_grain_has_its_last_failures() {
        let (mut f, key) = (Failures::default(), Key::Int(7));
        for n in 0..20 {
            f.note(&key, BootTime(n), "Buy", &format!("{n} {}", "ü".repeat(400)));
        }
        let of = f.of(&key);
        assert_eq!(of.iter().map(|f| f.at.0).collect::<Vec<_>>(), [19, 18, 17, 16, 15, 14, 13, 12]);
        assert!(of.iter().all(|f| f.method == "Buy" && f.what.len() <= TEXT_BYTES));
        assert!(of[0].what.starts_with("19 üü"));
        assert!(f.of(&Key::Int(8)).is_empty());
    }

    /// The table does not grow with the number of grains that ever failed; the latest are in it.
    #[test]
    fn what_is_remembered_is_bounded() {
        let mut f = Failures::default();
        for n in 0..3000 {
            f.note(&Key::Int(n), BootTime(n), "Buy", "x");
        }
        assert_eq!(f.0.len(), GRAINS);
        assert!(f.of(&Key::Int(1975)).is_empty() && !f.of(&Key::Int(1976)).is_empty());
    }
}
