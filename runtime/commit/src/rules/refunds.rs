//! Whether a turn may have made a refund after one of its calls failed. Pure.
//!
//! A method that charges, fails to deliver, refunds and returns an error has ended its request. If that error were not
//! stored, the retry would get the stored charge and deliver for nothing. Millet cannot tell a refund from any other effect.
//! But it knows when there is nothing to refund: the failed call was the turn's first effect, and what follows goes elsewhere.

use millet_core::RequestId;

/// What a turn has done around a failure. A grain is named by an id that follows from its name.
#[derive(Default)]
pub(crate) struct Refunds {
    before: Before,
    has_failed: bool,
    is_possible: bool,
}

/// The effects before the first failure.
#[derive(Clone, Copy, Default)]
enum Before {
    #[default]
    Nothing,
    /// One call of this grain, and no call since. It is taken for the one that has failed, and may have run.
    Call(RequestId),
    More,
}

impl Refunds {
    /// The turn calls a method that may change `callee`, or has another effect.
    pub(crate) fn note_effect(&mut self, callee: Option<RequestId>) {
        match (self.has_failed, self.before) {
            (false, Before::Nothing) => self.before = callee.map_or(Before::More, Before::Call),
            (false, Before::Call(_) | Before::More) => self.before = Before::More,
            (true, Before::Nothing) => {}
            (true, Before::Call(first)) => self.is_possible |= callee == Some(first),
            (true, Before::More) => self.is_possible = true,
        }
    }

    /// The turn calls a method that changes nothing.
    pub(crate) fn note_read(&mut self) {
        if let (false, Before::Call(_)) = (self.has_failed, self.before) {
            self.before = Before::More;
        }
    }

    /// Something has failed. If that is the refund, the request is open again.
    pub(crate) fn note_failure(&mut self) {
        (self.has_failed, self.is_possible) = (true, false);
    }

    pub(crate) fn is_possible(&self) -> bool {
        self.is_possible
    }
}
