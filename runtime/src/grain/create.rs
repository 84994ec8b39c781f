//! What a grain sees while it is made: its key, its states, the process's resources.

use std::{marker::PhantomData, sync::Arc};

use millet_commit::fields::indexed::{Definition, Indexable, Indexes};
use millet_core::Key;

use crate::{
    Grain, PagedTable, Persistent, RowKey, RowValue, Storable, Table,
    activation::{
        layout::Layout,
        slots::Slot,
        source::{Source, find_resource},
    },
};

/// What [`Grain::create`] works with.
pub struct Create<'a, G: Grain> {
    key: &'a Key,
    pub(super) source: &'a dyn Source,
    /// Every state declared so far.
    pub(crate) declared: Vec<Arc<Slot>>,
    /// The stored name of the next state.
    former_name: Option<&'static str>,
    _grain: PhantomData<fn() -> G>,
}

/// The unwind payload with which `Create` aborts, without a panic message. Callers get `ActivateFailed`.
pub(crate) struct CannotCreate(pub(crate) String);

impl<'a, G: Grain> Create<'a, G> {
    pub(crate) fn new(key: &'a Key, source: &'a dyn Source) -> Self {
        Self { key, source, declared: Vec::new(), former_name: None, _grain: PhantomData }
    }

    /// The key of the grain that is made.
    pub fn key(&self) -> &Key {
        self.key
    }

    /// Renames the state or table that is declared next: `c.formerly("gold").state("treasury")`. It stays stored under
    /// its `first_name`, so older builds still find it. Keep this call, also through later renames.
    #[must_use = "it names the state or table that follows"]
    pub fn formerly(&mut self, first_name: &'static str) -> &mut Self {
        if self.former_name.replace(first_name).is_some() {
            refuse(format!(
                "`formerly({first_name:?})` follows another `formerly`; give only a state's first name"
            ));
        }
        self
    }

    /// Declares a state in the store called `default`. Its value is loaded before `activate` runs; until
    /// then it is `T::default()`. To choose another mode than write-through, name the type:
    /// `c.state::<Profile>("profile").write_behind(…)`. Visit it in `persist` (`millet::states!`), or activation fails.
    pub fn state<T: Storable>(&mut self, name: &'static str) -> Persistent<T> {
        self.state_in("default", name)
    }

    /// Declares a state in the store of this name.
    pub fn state_in<T: Storable>(&mut self, store: &str, name: &'static str) -> Persistent<T> {
        self.source.note(Layout::state::<T>());
        Persistent::new(self.declare(store, name))
    }

    /// Declares a table in the store called `default`. All its rows are loaded before `activate` runs. Name it in
    /// `millet::states!`, or activation fails.
    pub fn table<K: RowKey, V: RowValue>(&mut self, name: &'static str) -> Table<K, V> {
        self.table_in("default", name)
    }

    /// Declares a table in the store of this name. All that a turn changes beside it must be in that store, too.
    pub fn table_in<K: RowKey, V: RowValue>(&mut self, store: &str, name: &'static str) -> Table<K, V> {
        self.source.note(Layout::table::<K, V>());
        Table::in_slot(with_tables(store, self.declare(store, name)))
    }

    /// As [`table`](Self::table), for a table of any size that is read row by row.
    pub fn paged_table<K: RowKey + Clone, V: RowValue + Clone>(
        &mut self,
        name: &'static str,
    ) -> PagedTable<K, V> {
        self.paged_table_in("default", name)
    }

    /// As [`table_in`](Self::table_in), for a table that is read row by row.
    pub fn paged_table_in<K: RowKey + Clone, V: RowValue + Clone>(
        &mut self,
        store: &str,
        name: &'static str,
    ) -> PagedTable<K, V> {
        self.source.note(Layout::table::<K, V>());
        PagedTable::in_slot(with_tables(store, self.declare(store, name)))
    }

    /// A resource given to the builder with `.resource(…)`. Without one of this type the activation fails.
    pub fn resource<T: Send + Sync + 'static>(&mut self) -> Arc<T> {
        find_resource(self.source).unwrap_or_else(|why| refuse(why))
    }

    fn declare(&mut self, store: &str, name: &'static str) -> Arc<Slot> {
        let slot = new_slot(self.source, store, name, self.former_name.take(), &self.declared);
        self.declared.push(slot.clone());
        slot
    }
}

/// What `#[state]` can stand on. `#[derive(Grain)]` calls this.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be a #[state]",
    note = "make the field a `Persistent<T>`, a `Table<K, V>` or a `PagedTable<K, V>`"
)]
pub trait StoredField {
    /// Declares the field under this name.
    fn declare<G: Grain>(c: &mut Create<'_, G>, store: &str, name: &'static str) -> Self;
}

impl<T: Storable> StoredField for Persistent<T> {
    fn declare<G: Grain>(c: &mut Create<'_, G>, store: &str, name: &'static str) -> Self {
        c.state_in(store, name)
    }
}

impl<K: RowKey, V: RowValue> StoredField for Table<K, V> {
    fn declare<G: Grain>(c: &mut Create<'_, G>, store: &str, name: &'static str) -> Self {
        c.table_in(store, name)
    }
}

impl<K: RowKey + Clone, V: RowValue + Clone> StoredField for PagedTable<K, V> {
    fn declare<G: Grain>(c: &mut Create<'_, G>, store: &str, name: &'static str) -> Self {
        c.paged_table_in(store, name)
    }
}

/// Gives a field that was just declared its indexes. `#[derive(Grain)]` calls this.
pub fn with_indexes<F: Indexable>(mut field: F, all: fn() -> Vec<Definition>) -> F {
    if let Err(why) = Indexes::declare(&mut field, all) {
        refuse(why);
    }
    field
}

fn new_slot(
    source: &dyn Source,
    store: &str,
    name: &'static str,
    former_name: Option<&'static str>,
    declared: &[Arc<Slot>],
) -> Arc<Slot> {
    let slot = source.slot(store, former_name.unwrap_or(name)).unwrap_or_else(|why| refuse(why));
    if former_name.is_some() {
        slot.declare_as(name);
    }
    for other in declared {
        if Arc::ptr_eq(other, &slot) {
            refuse(format!("state {:?} is declared twice; give each state a name of its own", slot.name));
        }
        let (theirs, ours) = ([other.name, other.declared_name()], [slot.name, name]);
        if (former_name.is_some() || !std::ptr::eq(theirs[0], theirs[1]))
            && let Some(shared) = ours.iter().find(|name| theirs.contains(name))
        {
            refuse(format!(
                "{shared:?} would name two states; a former name stays in use, so choose another"
            ));
        }
    }
    slot
}

fn with_tables(store: &str, slot: Arc<Slot>) -> Arc<Slot> {
    if !slot.store.has_tables() {
        refuse(format!(
            "the store {store:?} cannot keep table {:?}; use another, or implement `commit`, `rows` and `has_tables`",
            slot.name
        ));
    }
    slot
}

fn refuse(why: String) -> ! {
    std::panic::resume_unwind(Box::new(CannotCreate(why)))
}
