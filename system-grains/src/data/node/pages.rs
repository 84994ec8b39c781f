//! Lets a program page through stored states and rows, as their Rust types, without activating a grain.

use std::{marker::PhantomData, ops::Bound};

use millet_core::{GrainId, GrainType, Key, KeyKind, PlatformError, Service, store::Scan};
use millet_runtime::{Detached, RowKey, data};
use serde::{Serialize, de::DeserializeOwned};

use super::{names::Named, requests};
use crate::data::{
    erase::ErasedGrain,
    error::DataError,
    stores::{DEFAULT, Store, Stores},
    table::TableReader,
};

/// What the stores have of the grains of service `S`. Changes that a grain has not saved are not in it.
pub struct StoredGrains<S> {
    source: Source,
    service: PhantomData<fn() -> S>,
}

#[derive(Clone)]
struct Source {
    node: Detached,
    ty: &'static str,
    keys: KeyKind,
    store: String,
}

impl<S: Service> StoredGrains<S> {
    #[doc(hidden)]
    pub fn new(node: Detached) -> Self {
        Self {
            source: Source { node, ty: S::NAME, keys: S::KEYS, store: DEFAULT.into() },
            service: PhantomData,
        }
    }

    /// Reads the store of this name instead of the default one.
    #[must_use]
    pub fn in_store(mut self, name: &str) -> Self {
        self.source.store = name.into();
        self
    }

    /// The states of this name, in the order of their grains' keys.
    pub fn states<T: Serialize + DeserializeOwned>(&self, name: &str) -> StatePages<T> {
        let source = self.source.clone();
        StatePages {
            source,
            name: name.into(),
            named: None,
            from: Some(Bound::Unbounded),
            value: PhantomData,
        }
    }

    /// The rows of one grain's table, in the order of their keys.
    pub fn rows<K: RowKey, V: Serialize + DeserializeOwned>(
        &self,
        key: impl Into<Key>,
        table: &str,
    ) -> RowPages<K, V> {
        RowPages {
            source: self.source.clone(),
            key: key.into(),
            name: table.into(),
            named: None,
            reader: None,
            row: PhantomData,
        }
    }

    /// Ends a grain's activation after its turn, and removes its states, rows, messages and reminders, in all stores.
    /// A grain erases itself with [`DataCtx::erase`](crate::data::DataCtx::erase): this would wait for its own turn.
    ///
    /// # Errors
    /// After any [`DataError`] a part may be gone. A repeat removes the rest.
    ///
    /// Cancel safety: the grain may be erased or not.
    pub async fn erase(&self, key: impl Into<Key>) -> Result<ErasedGrain, DataError> {
        requests::erase(&self.source.node, GrainId::new(self.source.ty()?, key)).await
    }
}

impl Source {
    fn ty(&self) -> Result<GrainType, PlatformError> {
        Ok(GrainType::of_service(self.ty)?)
    }

    /// A key with which to ask the type what it declares.
    fn any_key(&self) -> Key {
        match self.keys {
            KeyKind::Int => Key::Int(0),
            KeyKind::Text => Key::text("0").expect("it is short, and not empty"),
        }
    }

    fn store(&self) -> Result<Store, DataError> {
        Stores::new(data::stores(&self.node)).named(&self.store).cloned()
    }
}

fn read<T: Serialize + DeserializeOwned>(named: &Named, stored: &[u8]) -> Result<T, String> {
    Ok(millet_codec::json::load(&named.upgraded(stored)?).map_err(|e| misfit(&e))?.value)
}

/// Quotes nothing of the value. It may be secret, and a node that does not host its type cannot tell.
fn misfit(error: &millet_codec::json::Error) -> String {
    match error.missing() {
        Some(missing) => format!("a value lacks the field {}", missing.field),
        None => "a value is of another type; milletctl data export shows it".into(),
    }
}

/// See [`StoredGrains::states`]. Each state is of one instant; different states need not be of the same one.
pub struct StatePages<T> {
    source: Source,
    name: String,
    /// `None` before the first page.
    named: Option<Named>,
    /// `None` at the end.
    from: Option<Bound<Key>>,
    value: PhantomData<fn() -> T>,
}

impl<T: Serialize + DeserializeOwned> StatePages<T> {
    /// Goes on after this key.
    #[must_use]
    pub fn after(self, key: impl Into<Key>) -> Self {
        Self { from: Some(Bound::Excluded(key.into())), ..self }
    }

    /// The next 1 to 1,024 states; `None` at the end.
    ///
    /// # Errors
    /// `Invalid` names a state that is no `T`; the next call goes on after it. After other errors it tries again.
    /// With a build name, a name that is neither declared nor stored is `Invalid` too, and the scan ends.
    ///
    /// Cancel safety: nothing is skipped.
    pub async fn next_page(&mut self) -> Result<Option<Vec<(Key, T)>>, DataError> {
        let (store, ty) = (self.source.store()?, self.source.ty()?);
        while let Some(from) = self.from.clone() {
            let name = self.named.as_ref().map_or(&self.name, |named| &named.stored_name);
            let page = store.scan(Scan { from, ..Scan::all(&ty, name) }).await?;
            let named = match self.named.clone() {
                Some(named) => named,
                None => {
                    let key =
                        page.items.first().map_or_else(|| self.source.any_key(), |state| state.key.clone());
                    let (node, grain) = (&self.source.node, GrainId::new(ty.clone(), key));
                    let found = Named::find(node, (&store, &grain), &self.name, !page.items.is_empty()).await;
                    self.from.take_if(|_| matches!(found, Err(DataError::Invalid(_))));
                    match self.named.insert(found?) {
                        named if named.stored_name == self.name => named.clone(),
                        _ => continue,
                    }
                }
            };
            let mut states = Vec::new();
            for state in page.items {
                let value = state.stored.value.as_deref().map(|json| read(&named, json)).transpose();
                if value.is_err() && !states.is_empty() {
                    return Ok(Some(states));
                }
                self.from = Some(Bound::Excluded(state.key.clone()));
                let unreadable =
                    |e| DataError::Invalid(format!("state {:?} of {ty}/{}: {e}", self.name, state.key));
                states.extend(value.map_err(unreadable)?.map(|value| (state.key, value)));
            }
            self.from.take_if(|_| !page.has_more);
            if !states.is_empty() {
                return Ok(Some(states));
            }
        }
        Ok(None)
    }
}

/// See [`StoredGrains::rows`].
pub struct RowPages<K, V> {
    source: Source,
    key: Key,
    name: String,
    named: Option<Named>,
    reader: Option<TableReader>,
    row: PhantomData<fn() -> (K, V)>,
}

impl<K: RowKey, V: Serialize + DeserializeOwned> RowPages<K, V> {
    /// The next 1 to 1,024 rows; `None` at the end.
    ///
    /// # Errors
    /// `Invalid` if the state is no table of `K` and `V`, or, with a build name, if it is neither declared nor stored.
    /// After any error the next call reads the same rows again.
    ///
    /// Cancel safety: nothing is skipped.
    pub async fn next_page(&mut self) -> Result<Option<Vec<(K, V)>>, DataError> {
        let (store, grain) = (self.source.store()?, GrainId::new(self.source.ty()?, self.key.clone()));
        let invalid = |why: &str| DataError::Invalid(format!("table {:?} of {grain}: {why}", self.name));
        let named = match &mut self.named {
            Some(named) => named,
            none => none.insert(Named::find(&self.source.node, (&store, &grain), &self.name, false).await?),
        };
        let mut reader = match &self.reader {
            Some(reader) => reader.clone(),
            None => TableReader::new(&store.look(&grain, &named.stored_name).await?)
                .ok_or_else(|| invalid("it is a state"))?,
        };
        let stored = if reader.has_more {
            reader.next(&*store, &grain, &named.stored_name).await?
        } else {
            Vec::new()
        };
        let mut rows = Vec::new();
        for (key, value) in stored {
            let key = K::from_stored(&key).ok_or_else(|| invalid("a key is of another type"))?;
            rows.push((key, read(named, &value).map_err(|why| invalid(&why))?));
        }
        self.reader = Some(reader);
        Ok(Some(rows).filter(|rows| !rows.is_empty()))
    }

    /// Whether the table has changed while it was read. If not, all rows so far are of one instant.
    pub fn has_changed(&self) -> bool {
        self.reader.as_ref().is_some_and(|reader| reader.has_changed)
    }
}
