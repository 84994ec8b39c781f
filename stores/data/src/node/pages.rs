//! Lets a program page through stored states and rows, as their Rust types, without activating a grain.

use std::{marker::PhantomData, ops::Bound};

use millet_core::{GrainId, GrainType, Key, PlatformError, Service, store::Scan};
use millet_runtime::{Detached, RowKey, data};
use serde::{Serialize, de::DeserializeOwned};

use super::requests;
use crate::{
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
    store: String,
}

impl<S: Service> StoredGrains<S> {
    #[doc(hidden)]
    pub fn new(node: Detached) -> Self {
        Self { source: Source { node, ty: S::NAME, store: DEFAULT.into() }, service: PhantomData }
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
        StatePages { source, name: name.into(), from: Some(Bound::Unbounded), value: PhantomData }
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
            reader: None,
            row: PhantomData,
        }
    }

    /// Ends a grain's activation after its turn, and removes its states, rows, messages and reminders, in all stores.
    /// A grain erases itself with [`DataCtx::erase`](crate::DataCtx::erase): this would wait for its own turn.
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

    fn store(&self) -> Result<Store, DataError> {
        Stores::new(data::stores(&self.node)).named(&self.store).cloned()
    }
}

/// Quotes nothing of the value. It may be secret, and a node that does not host its type cannot tell.
fn misfit(error: &millet_json::Error) -> String {
    match error.missing() {
        Some(missing) => format!("a value lacks the field {}", missing.field),
        None => "a value is of another type; milletctl data export shows it".into(),
    }
}

/// See [`StoredGrains::states`]. Each state is of one instant; different states need not be of the same one.
pub struct StatePages<T> {
    source: Source,
    name: String,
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
    ///
    /// Cancel safety: nothing is skipped.
    pub async fn next_page(&mut self) -> Result<Option<Vec<(Key, T)>>, DataError> {
        let (store, ty) = (self.source.store()?, self.source.ty()?);
        while let Some(from) = self.from.clone() {
            let page = store.scan(Scan { from, ..Scan::all(&ty, &self.name) }).await?;
            let mut states = Vec::new();
            for state in page.items {
                let value = state.stored.value.as_deref().map(millet_json::load).transpose();
                if value.is_err() && !states.is_empty() {
                    return Ok(Some(states));
                }
                self.from = Some(Bound::Excluded(state.key.clone()));
                let unreadable = |e| {
                    DataError::Invalid(format!("state {:?} of {ty}/{}: {}", self.name, state.key, misfit(&e)))
                };
                states.extend(value.map_err(unreadable)?.map(|loaded| (state.key, loaded.value)));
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
    reader: Option<TableReader>,
    row: PhantomData<fn() -> (K, V)>,
}

impl<K: RowKey, V: Serialize + DeserializeOwned> RowPages<K, V> {
    /// The next 1 to 1,024 rows; `None` at the end.
    ///
    /// # Errors
    /// `Invalid` if the state is no table of `K` and `V`. After any error the next call reads the same rows again.
    ///
    /// Cancel safety: nothing is skipped.
    pub async fn next_page(&mut self) -> Result<Option<Vec<(K, V)>>, DataError> {
        let (store, grain) = (self.source.store()?, GrainId::new(self.source.ty()?, self.key.clone()));
        let invalid = |why: &str| DataError::Invalid(format!("table {:?} of {grain}: {why}", self.name));
        let mut reader = match &self.reader {
            Some(reader) => reader.clone(),
            None => TableReader::new(&store.look(&grain, &self.name).await?)
                .ok_or_else(|| invalid("it is a state"))?,
        };
        let stored =
            if reader.has_more { reader.next(&*store, &grain, &self.name).await? } else { Vec::new() };
        let mut rows = Vec::new();
        for (key, value) in stored {
            let key = K::from_stored(&key).ok_or_else(|| invalid("a key is of another type"))?;
            rows.push((key, millet_json::load(&value).map_err(|e| invalid(&misfit(&e)))?.value));
        }
        self.reader = Some(reader);
        Ok(Some(rows).filter(|rows| !rows.is_empty()))
    }

    /// Whether the table has changed while it was read. If not, all rows so far are of one instant.
    pub fn has_changed(&self) -> bool {
        self.reader.as_ref().is_some_and(|reader| reader.has_changed)
    }
}
