//! Caches the metrics text, which is large and costly to render. Clients that do not read it must not cost a copy each.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;

/// How long a text is reused. Collectors scrape less often, and rendering takes a small part of this time.
pub const FRESH: Duration = Duration::from_secs(1);
/// The most texts in flight to clients: a few MiB, and far more than clients that read need.
pub const HELD: usize = 16;

/// The newest text, and a count of the texts still in memory.
#[derive(Default)]
pub struct ScrapeCache {
    newest: Option<(Duration, Bytes)>,
    /// Each text has a clone.
    held: Arc<()>,
}

/// Owns a text's memory, and is counted until it is dropped.
struct Text {
    text: String,
    _held: Arc<()>,
}

impl AsRef<[u8]> for Text {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl ScrapeCache {
    /// The text as of `now` or a moment ago; `None` while clients hold too many older ones.
    pub fn get(&mut self, now: Duration, render: impl FnOnce() -> String) -> Option<Bytes> {
        if let Some((since, text)) = &self.newest
            && now.saturating_sub(*since) < FRESH
        {
            return Some(text.clone());
        }
        self.newest = None;
        if Arc::strong_count(&self.held) > HELD {
            return None;
        }
        let text = Bytes::from_owner(Text { text: render(), _held: self.held.clone() });
        self.newest = Some((now, text.clone()));
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_asks_at_about_the_same_time_gets_the_same_memory() {
        let (mut shared, start) = (ScrapeCache::default(), Duration::from_secs(7));
        let first = shared.get(start, || "first".to_owned()).expect("nothing is held");
        let second = shared.get(start + FRESH / 2, || "second".to_owned()).expect("nothing new");
        assert_eq!((first.as_ptr(), &second[..]), (second.as_ptr(), &b"first"[..]));
        let third = shared.get(start + FRESH, || "third".to_owned()).expect("two of many");
        assert_eq!(third, "third");
    }

    #[test]
    fn clients_that_do_not_take_their_answers_hold_few() {
        let mut shared = ScrapeCache::default();
        let mut now = Duration::ZERO;
        let mut get = || {
            now += FRESH;
            shared.get(now, || "text".to_owned())
        };
        let mut held: Vec<Bytes> = std::iter::from_fn(&mut get).take(10 * HELD).collect();
        assert_eq!(held.len(), HELD);
        assert_eq!(get(), None, "still held");
        held.pop();
        assert!(get().is_some(), "one was taken");
    }
}
