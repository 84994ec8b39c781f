//! Flags that a read sets besides its value. The caller decides by them whether to read again.

use crate::json::resolve::Doubts;

/// What one read has come across.
#[derive(Clone, Copy, Default)]
pub(crate) struct Seen {
    /// A string that another [`Guess`](crate::json::resolve::Guess) would read as a number.
    pub doubtful: bool,
    /// A value that the type has skipped, or may have skipped.
    pub unread: bool,
    /// A value that the type has read with `deserialize_any`.
    pub buffered: bool,
    /// An integer beyond 64 bits that was read as text.
    pub large: bool,
    /// A sent text that could stand for bytes.
    pub base64: bool,
    /// Set by the caller: an unknown variant counts as `unread`.
    pub notes_variants: bool,
    /// Where the reading has ended.
    pub end: usize,
}

impl Seen {
    /// `has_refused`: the read has failed, or a type has refused a text on the way.
    pub fn doubts(self, has_refused: bool) -> Option<Doubts> {
        let (numbers, bytes) = (has_refused && self.unread, self.base64);
        (numbers || bytes).then_some(Doubts { numbers, bytes })
    }
}
