//! What a read has met besides its value. Its caller decides by that whether to read again.

use crate::resolve::Doubts;

/// What was met on the way.
#[derive(Clone, Copy, Default)]
pub(crate) struct Seen {
    /// A text that the other guess takes for a number.
    pub doubtful: bool,
    /// Something that a type did not read, or may not have read.
    pub unread: bool,
    /// Something that a type has taken as any value.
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
