//! Methods that answer with a stream (docs/streams.md): what grains return, and how a [`Client`] reads it.

pub use millet_codec::stream::{News, Next, Page, Reader, Streaming};
use millet_core::{Key, limits};

use crate::client::Client;

impl Client {
    /// Reads the stream of a method. Each page is a call of its own, so the stream goes on when the grain's node fails,
    /// and also when the node that this client talks to does.
    pub fn stream<M: Streaming>(&self, key: impl Into<Key>, args: M::Args) -> Reader<M::Item, M::Error> {
        let (client, key): (Self, Key) = (self.clone(), key.into());
        Reader::of::<M, _>(&args, move |args| {
            let (client, key) = (client.clone(), key.clone());
            async move { client.call::<M>(key, args, limits::DEFAULT_DEADLINE).await }
        })
    }
}
