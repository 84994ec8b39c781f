//! Indexes in the built-in store: their rows in the engine, and the requests that read and change them. The rules are
//! those of `millet_core::store::index`. `draft` applies them to commits. Needs feature level 11.

use std::io;

use bytes::Bytes;
use millet_core::{
    GrainId, GrainType,
    limits::SLOT_BYTES,
    store::{
        index::{Filled, IndexAnswer, IndexId, IndexRequest, IndexUpdate, PURGED, Phase, Registration},
        listing,
    },
};
use serde::{Serialize, de::DeserializeOwned};

use super::{
    draft::Draft,
    keys::{self, under},
    packed::Value,
    rows::{self, unreadable},
    terms::{Fault, Terms},
    view::Rows,
    walk::Scanner,
};

/// Version of a request and of an answer between nodes.
const VERSION: u8 = 1;

/// A request as it travels to the leader, and as the log has it. Each value that was read is replaced by its hash.
pub fn encode_request(mut request: IndexRequest) -> Bytes {
    if let IndexRequest::Update(update) = &mut request {
        update.sources.iter_mut().for_each(|source| source.value = source.value.as_deref().map(hashed));
    }
    encode(&request)
}

/// The reverse of [`encode_request`], but for the values.
pub fn decode_request(bytes: &[u8]) -> Option<IndexRequest> {
    decode(bytes)
}

/// An answer as it travels back.
pub fn encode_answer(answer: &IndexAnswer) -> Bytes {
    encode(answer)
}

/// The reverse of [`encode_answer`].
pub fn decode_answer(bytes: &[u8]) -> Option<IndexAnswer> {
    decode(bytes)
}

fn encode(value: &impl Serialize) -> Bytes {
    postcard::serialize_with_flavor(value, vec![VERSION]).expect("postcard encodes these forms").into()
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(bytes.strip_prefix(&[VERSION])?).ok()?;
    rest.is_empty().then_some(value)
}

fn hashed(value: &[u8]) -> Bytes {
    Bytes::copy_from_slice(&xxhash_rust::xxh3::xxh3_128(value).to_be_bytes())
}

impl Rows<'_> {
    /// Carries out an update or a purge. The engine must hold all earlier changes.
    pub fn change_index(&mut self, request: IndexRequest, quota_bytes: u64) -> Result<bool, Fault> {
        debug_assert!(self.changes.is_empty(), "a purge reads the engine alone");
        self.check_unsealed()?;
        let terms = Terms { quota_bytes, ..Terms::PLAIN };
        match request {
            IndexRequest::Update(update) => self.update_index(&update, terms),
            IndexRequest::Purge(ty, id) => self.purge_index(&ty, id, terms),
            IndexRequest::List(_) | IndexRequest::Read(_) => Ok(false),
        }
    }

    fn update_index(&mut self, update: &IndexUpdate, terms: Terms<'_>) -> Result<bool, Fault> {
        let mut all = self.indexes(&update.ty)?.to_vec();
        let Some(slot) = update.register(&mut all)?.filter(|slot| slot.len() <= SLOT_BYTES) else {
            return Ok(false);
        };
        // A draft does not see its own changes.
        if !update.sources.is_sorted_by(|a, b| (&a.key, &a.row) < (&b.key, &b.row)) {
            return Ok(false);
        }
        let mut draft = Draft::new(self, Some(self.ledger()?.unwrap_or_default()), terms);
        for source in &update.sources {
            let stored = self.source(&update.ty, &slot, source)?;
            let is_current = stored.as_deref().map(hashed) == source.value;
            let listing = listing::filled(&source.listing, is_current, stored.is_some());
            draft.list(update.id, &listing::owner(&source.key, &source.row), &listing)?;
        }
        let changes = draft.finish()?;
        self.accept(changes);
        if update.registration.is_some() {
            self.set_indexes(&update.ty, &all);
        }
        Ok(true)
    }

    /// The value that a source has now.
    fn source(&self, ty: &GrainType, slot: &str, source: &Filled) -> io::Result<Option<Bytes>> {
        let grain = GrainId::new(ty.clone(), source.key.clone());
        if source.row.is_empty() {
            return Ok(self.state(&rows::head_key(&grain, slot))?.1.value);
        }
        let row = self.get(&keys::joined(&keys::table_prefix(&grain, slot), &source.row))?;
        row.map(|row| Value::decode_row(&row)?.unpack()).transpose()
    }

    fn purge_index(&mut self, ty: &GrainType, id: IndexId, terms: Terms<'_>) -> Result<bool, Fault> {
        let mut all: Vec<Registration> = self.indexes(ty)?.to_vec();
        let Some(at) = all.iter().position(|index| index.id == id && index.phase == Phase::Dropping) else {
            return Ok(true);
        };
        let (mut draft, mut count) = (Draft::new(self, Some(self.ledger()?.unwrap_or_default()), terms), 0);
        for row in Scanner::new(self.engine).walk(under(&keys::position_key(id, [&[], &[]]))).take(PURGED) {
            let (key, value) = row?;
            draft.put_position(key, Some(value.get(1..).ok_or_else(unreadable)?), None);
            count += 1;
        }
        let changes = draft.finish()?;
        self.accept(changes);
        if count < PURGED {
            all.remove(at);
            self.set_indexes(ty, &all);
        }
        Ok(count < PURGED)
    }
}

#[cfg(test)]
mod tests {
    use millet_core::Key;

    use super::*;

    /// The log keeps requests, so a later release must read them.
    #[test]
    fn golden_bytes() {
        let (ty, id) = (GrainType::new("a.B").unwrap(), IndexId(7));
        let new = Registration { id, slot: "s".into(), phase: Phase::Ready, revision: 4, notes: "n".into() };
        let source = Filled { key: Key::Int(9), row: "r".into(), value: None, listing: "l".into() };
        let update = IndexUpdate { ty, id, registration: Some((Some(3), new)), sources: vec![source] };
        let golden = b"\x01\x02\x03a.B\x07\x01\x01\x03\x07\x01s\x01\x04\x01n\x01\0\x09\x01r\0\x01l";
        assert_eq!(encode_request(IndexRequest::Update(update.clone()))[..], *golden);
        assert_eq!(decode_request(golden), Some(IndexRequest::Update(update)));
    }
}
