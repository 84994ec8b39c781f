//! Whose fault a failed try of stored work is (T16), and how the reason for an abort carries that. Pure.

pub use millet_core::causes::Fault;
use millet_core::{
    ErrorKind, PlatformError,
    causes::{Causes, released},
};
use serde::{Deserialize, Serialize};

/// Why an attempt of a transaction aborts: a text for people, and the fault.
///
/// Released nodes read it as one string, with the fault as its ending. So that is its serialized form, and the fault
/// itself follows the answer that holds it. The ending decides only in the answer of a released node.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct AbortReason {
    pub(crate) fault: Fault,
    text: String,
}

impl AbortReason {
    /// Adds the fault's ending to the text, unless a released node takes the text for that fault as it is.
    pub fn new(fault: Fault, text: String) -> Self {
        let is_plain = fault == Fault::Own && released::fault(&text).is_none();
        Self { fault, text: if is_plain { text } else { fault.named_in(text) } }
    }

    /// A reason that is the transaction's own fault.
    pub fn own(text: String) -> Self {
        Self::new(Fault::Own, text)
    }

    /// Something that the transaction needs is full, busy or down.
    pub fn blocked(why: impl ToString) -> Self {
        Self::new(Fault::Blocked, why.to_string())
    }

    /// The `Aborted` for the caller.
    pub fn into_error(self) -> PlatformError {
        PlatformError::new(ErrorKind::Aborted { why: self.text })
            .with_causes(Causes::new(Some(self.fault), None))
    }
}

impl From<String> for AbortReason {
    fn from(text: String) -> Self {
        Self { fault: released::fault(&text).unwrap_or(Fault::Own), text }
    }
}

impl From<AbortReason> for String {
    fn from(reason: AbortReason) -> Self {
        reason.text
    }
}
