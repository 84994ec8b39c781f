//! Events for a part of a room, newest values, and events with binary bodies (docs/clients/traffic.md).

use std::fmt::Display;

use millet_core::{ErrorKind, Event, PlatformError};
use millet_edge::{
    protocol::StreamName,
    stream::{Message, Recipients},
};

use super::{RoomHandle, UserHandle, message};

/// Publishes to a part of a room, or the newest value of a key, or both.
#[derive(Clone)]
#[must_use = "nothing is sent until `publish`"]
pub struct RoomSender {
    room: RoomHandle,
    to: Option<Recipients>,
    key: Option<String>,
}

impl RoomSender {
    /// Keeps only these users among the recipients.
    pub fn only(self, users: impl IntoIterator<Item: Display>) -> Self {
        self.and(Recipients::Only(users.into_iter().map(|user| user.to_string()).collect()))
    }

    /// Takes these users out of the recipients.
    pub fn except(self, users: impl IntoIterator<Item: Display>) -> Self {
        self.and(Recipients::Except(users.into_iter().map(|user| user.to_string()).collect()))
    }

    /// As [`RoomHandle::newest`].
    pub fn newest(self, key: impl Display) -> Self {
        Self { key: Some(key.to_string()), ..self }
    }

    /// Sends the event, and returns when it has its place in the room's stream.
    ///
    /// # Errors
    /// Those of [`RoomHandle::publish`]. `BadArgument` for over 1,024 users, `BadKey` for an id that no user can have,
    /// `TooLarge` for a key over 255 bytes. `Unavailable` while the room's worker is too old to know recipients.
    pub async fn publish<E: Event>(&self, event: &E) -> Result<(), PlatformError> {
        self.send(message(event)?).await
    }

    /// As [`RoomSender::publish`], for an event without a type.
    ///
    /// # Errors
    /// Also those of [`RoomHandle::publish_json`].
    pub async fn publish_json(&self, event: &str, json: &str) -> Result<(), PlatformError> {
        self.send(Message::checked(event, json)?).await
    }

    /// As [`RoomSender::publish`], with bytes as the body.
    ///
    /// # Errors
    /// Also those of [`RoomHandle::publish_bytes`].
    pub async fn publish_bytes(&self, event: &str, body: &[u8]) -> Result<(), PlatformError> {
        self.send(Message::binary(event, body)?).await
    }

    fn and(self, more: Recipients) -> Self {
        Self { to: Some(self.to.into_iter().fold(more, Recipients::and)), ..self }
    }

    async fn send(&self, mut message: Message) -> Result<(), PlatformError> {
        if let Some(to) = &self.to {
            to.users().iter().try_for_each(|user| StreamName::User(user.as_str().into()).key().map(drop))?;
            message = message.with_recipients(to.clone())?;
        }
        if let Some(key) = &self.key {
            message = message.with_key(key)?;
        }
        send_marked(message, |message| self.room.send(message)).await
    }
}

impl RoomHandle {
    /// For events that only the members among these users get, in order with the room's other events.
    pub fn only(&self, users: impl IntoIterator<Item: Display>) -> RoomSender {
        self.sender().only(users)
    }

    /// For events that all members but these users get.
    pub fn except(&self, users: impl IntoIterator<Item: Display>) -> RoomSender {
        self.sender().except(users)
    }

    /// For events that replace older ones with the same name, key and recipients. A client that has not got those yet
    /// skips them, and hears no gap.
    pub fn newest(&self, key: impl Display) -> RoomSender {
        self.sender().newest(key)
    }

    /// As [`RoomHandle::publish`], with bytes as the body. Clients that take only JSON get `{"base64": …}`.
    ///
    /// # Errors
    /// Also `BadArgument` for the name, and `TooLarge` over 47 KiB.
    pub async fn publish_bytes(&self, event: &str, body: &[u8]) -> Result<(), PlatformError> {
        self.sender().publish_bytes(event, body).await
    }

    fn sender(&self) -> RoomSender {
        RoomSender { room: self.clone(), to: None, key: None }
    }
}

impl UserHandle {
    /// As [`UserHandle::push`]. A client skips the older events with this name and key that it has not got yet.
    ///
    /// # Errors
    /// Also `TooLarge` for a key over 255 bytes.
    pub async fn push_newest<E: Event>(&self, key: impl Display, event: &E) -> Result<bool, PlatformError> {
        send_marked(message(event)?.with_key(&key.to_string())?, |message| self.send(message)).await
    }

    /// As [`UserHandle::push`], with bytes as the body. Clients that take only JSON get `{"base64": …}`.
    ///
    /// # Errors
    /// Also `BadArgument` for the name, and `TooLarge` over 47 KiB.
    pub async fn push_bytes(&self, event: &str, body: &[u8]) -> Result<bool, PlatformError> {
        send_marked(Message::binary(event, body)?, |message| self.send(message)).await
    }
}

/// An older worker cannot read marks. It gets the message without them, unless they name recipients.
async fn send_marked<T, F>(message: Message, send: impl Fn(Message) -> F) -> Result<T, PlatformError>
where
    F: Future<Output = Result<T, PlatformError>>,
{
    match send(message.clone()).await {
        Err(error) if matches!(error.kind(), ErrorKind::BadArgument { .. }) => {}
        other => return other,
    }
    let what = "the room's worker is too old to send to a part of a room; finish the upgrade".into();
    send(message.unmarked().ok_or(ErrorKind::Unavailable { what })?).await
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use futures::FutureExt as _;
    use millet_codec::calls::{decode_named, encode_named};

    use super::*;

    #[test]
    fn an_older_worker_gets_a_newest_value_and_nothing_for_a_part_of_a_room() {
        let older = |message: Message| async move {
            let (_, json): (String, String) = decode_named(&encode_named(&message, "")?, "")?;
            Ok(json)
        };
        let value = Message::new("e", "1").unwrap().with_key("k").unwrap();
        assert_eq!(send_marked(value.clone(), older).now_or_never(), Some(Ok("1".into())));
        let secret = value.with_recipients(Recipients::Except(["bob".into()].into())).unwrap();
        let refused = send_marked(secret, older).now_or_never().unwrap().unwrap_err();
        assert_matches!(refused.kind(), ErrorKind::Unavailable { .. });
    }
}
