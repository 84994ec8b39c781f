//! A chat message, and the rules for its text. The text is stored and shown as it was typed, and is never markup.

use serde::{Deserialize, Serialize};

use crate::{Code, KitError, error::check_size};

/// A user's whole log then fits into one answer between nodes, for an export.
const TEXT_CHARS: usize = 500;

/// A stored message. Clients also get it as the event `kit.message`.
#[millet::event(name = "kit.message")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChatMessage {
    /// Rises within its conversation, with gaps. It fits a JavaScript number.
    pub id: u64,
    /// The author's id.
    pub from: String,
    /// The user or org that it was written to.
    pub to: Recipient,
    /// Plain text.
    pub text: String,
    /// When it was sent, in milliseconds since 1970.
    pub sent_ms: u64,
}

/// The address of a message.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Recipient {
    /// The user with this id.
    User(String),
    /// The members of the org with this key.
    Org(String),
}

impl ChatMessage {
    /// For a copy that outlasts the erasure of the user it was written to.
    pub(super) fn forget_receiver(&mut self) {
        if let Recipient::User(user) = &mut self.to {
            user.clear();
        }
    }
}

/// The text as it is stored: a line break of Windows or of an HTML form becomes a line feed.
pub(super) fn plain_text(text: &str) -> Result<String, KitError> {
    let text = text.replace("\r\n", "\n");
    check_size("the characters of a message", text.chars().count(), 1..=TEXT_CHARS)?;
    Code::Invalid.unless(!text.trim().is_empty(), "a message needs more than spaces")?;
    // The two bidirectional overrides would also reverse the text that follows the message.
    let is_control = |c: char| (c.is_control() && c != '\n') || ['\u{202d}', '\u{202e}'].contains(&c);
    Code::Invalid.unless(!text.contains(is_control), "a message has no control characters but line feeds")?;
    Ok(text)
}
