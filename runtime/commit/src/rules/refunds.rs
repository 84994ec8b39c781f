//! Whether a turn may have made a refund after one of its calls failed. Pure.
//!
//! A method that charges, fails to deliver, refunds and returns an error has ended its request. If that error were not
//! stored, the retry would get the stored charge and deliver for nothing. Millet cannot tell a refund from any other effect,
//! and the charge may be a caller's or a callee's. So every effect after a failure counts, except a call that surely had
//! none, and a failed repeat of the call that failed first.

use millet_core::RequestId;

use super::fault::Fault;

/// What a turn has done around a failure. A call is named by an id that follows from its grain and method.
#[derive(Default)]
pub(crate) struct Refunds {
    /// The last call that may change a grain before the first failure. It is taken for the one that has failed.
    suspect: Option<RequestId>,
    has_failed: bool,
    /// Such a call after the failure, while it is the turn's last. It may yet fail too.
    last: Option<RequestId>,
    has_effect: bool,
}

impl Refunds {
    /// The turn calls a method. `call` is `None` if that changes nothing.
    pub(crate) fn note_call(&mut self, call: Option<RequestId>) {
        if self.has_failed {
            self.has_effect |= std::mem::replace(&mut self.last, call).is_some();
        } else {
            self.suspect = call;
        }
    }

    /// The turn has an effect other than a call.
    pub(crate) fn note_effect(&mut self) {
        self.has_effect |= self.has_failed;
    }

    pub(crate) fn note_failure(&mut self, fault: Fault) {
        let is_new = self.last.take().is_some_and(|call| Some(call) != self.suspect);
        self.has_effect |= is_new && fault == Fault::Unclear;
        self.has_failed = true;
    }

    pub(crate) fn is_possible(&self) -> bool {
        self.has_effect || self.last.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn g11_only_a_call_that_may_have_had_a_new_effect_can_be_a_refund() {
        let (deliver, refund) = (Some(RequestId(1)), Some(RequestId(2)));
        for (then, is_possible) in [
            (&[][..], false),
            (&[(None, None)], false),
            (&[(deliver, Some(Fault::Unclear))], false),
            (&[(refund, Some(Fault::Blocked))], false),
            (&[(refund, Some(Fault::Unclear))], true),
            (&[(refund, None)], true),
            (&[(refund, None), (deliver, Some(Fault::Blocked))], true),
            (&[(refund, None), (None, Some(Fault::Blocked))], true),
        ] {
            let mut refunds = Refunds::default();
            for (call, failure) in [(deliver, Some(Fault::Unclear))].iter().chain(then) {
                refunds.note_call(*call);
                failure.inspect(|fault| refunds.note_failure(*fault));
            }
            assert_eq!(refunds.is_possible(), is_possible, "{then:?}");
        }
    }
}
