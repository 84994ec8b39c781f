//! An event on its way into an outbox, with its expiry.

use std::time::Duration;

use millet_core::{ErrorKind, Event, PlatformError};
use millet_edge::stream::Message;
use serde::{Deserialize, Serialize};

/// How long a push waits, unless [`Confirmed::expires_after`] sets another time.
pub const DEFAULT_EXPIRY: Duration = Duration::from_secs(7 * 24 * 3600);

/// An event with its expiry. Cheap to clone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Confirmed {
    pub(crate) message: Message,
    pub(crate) lifetime_ms: u64,
}

impl Confirmed {
    /// An event that waits for [`DEFAULT_EXPIRY`].
    ///
    /// # Errors
    /// `TooLarge` for JSON over 63 KiB; `BadArgument` for a value without a JSON form.
    pub fn new<E: Event>(event: &E) -> Result<Self, PlatformError> {
        let bad = |why| ErrorKind::BadArgument { why: format!("the event {}: {why}", E::NAME) };
        Self::json(E::NAME, &event.to_json().map_err(bad)?)
    }

    /// As [`Confirmed::new`], for an event without a type.
    ///
    /// # Errors
    /// Also `BadArgument` for the name, or for text that is no JSON.
    pub fn json(event: &str, json: &str) -> Result<Self, PlatformError> {
        Message::checked(event, json)?;
        // A retry of `push_confirmed_once` must have the same bytes from every build.
        Ok(Self { message: Message::unquoted(event, json)?, lifetime_ms: millis(DEFAULT_EXPIRY) })
    }

    /// Repeats the checks of the constructors, which one that was deserialized has not passed.
    pub(crate) fn check(&self) -> Result<(), ErrorKind> {
        Message::checked(self.message.name(), self.message.json()).map(drop)
    }

    /// Sets how long it waits, from its arrival in the outbox. `Duration::MAX` is for ever.
    #[must_use]
    pub fn expires_after(self, time: Duration) -> Self {
        Self { lifetime_ms: millis(time), ..self }
    }
}

/// What can be pushed: a reference to an event, or a [`Confirmed`].
pub trait IntoConfirmed {
    /// Encodes it.
    ///
    /// # Errors
    /// As [`Confirmed::new`].
    fn into_confirmed(self) -> Result<Confirmed, PlatformError>;
}

impl IntoConfirmed for Confirmed {
    fn into_confirmed(self) -> Result<Confirmed, PlatformError> {
        Ok(self)
    }
}

impl<E: Event> IntoConfirmed for &E {
    fn into_confirmed(self) -> Result<Confirmed, PlatformError> {
        Confirmed::new(self)
    }
}

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
