//! What a program's grain types declare, for its manifest and for a dry run (D3).
//!
//! It creates grains and decodes values. It has no way to reach a store or to run a turn.

use std::{
    any::{Any, TypeId},
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use bytes::Bytes;
use millet_codec::manifest::{
    self, State, is_system,
    signature::{Signature, TaskSignature},
};
use millet_commit::fields::field::{Mode, Visitor};
use millet_core::{
    ClientMark, Key, MemoryStore, MethodId, Service as _, ServiceInfo,
    marks::{Audience, Marks},
    service::Aliases,
    store::StateStore,
};
use parking_lot::Mutex;

use crate::{
    Grain, GrainOptions, Hosted as _,
    activation::{any_grain::GrainTable, layout::Layout, slots::Slot, source::Source},
    grain::create::CannotCreate,
    unwind::caught_now,
};

type Resources = HashMap<TypeId, Arc<dyn Any + Send + Sync>>;

/// The resource by which a node's admin service gets the manifest.
pub struct ManifestJson(pub Box<dyn Fn() -> String + Send + Sync>);

/// The grain types that a builder was given, hosted on its node or not, without Millet's own.
pub struct Program {
    pub types: BTreeMap<&'static str, Declared>,
    resources: Resources,
    /// For each name of a store, the one that exports use.
    stores: HashMap<String, String>,
    /// Slots need a store. Nothing reads this one.
    nowhere: Arc<dyn StateStore>,
}

/// One grain type, with the constants of its `Service`.
#[derive(Clone)]
pub struct Declared {
    pub service: ServiceInfo,
    pub options: GrainOptions,
    pub signatures: &'static [Signature],
    pub once_by: &'static [(&'static str, &'static str)],
    pub aliases: Aliases,
    pub client: &'static [(&'static str, ClientMark)],
    pub marks: &'static [(MethodId, Marks)],
    pub streams: &'static [&'static str],
    pub views: &'static [(&'static str, Audience)],
    pub(crate) grain: GrainTable,
}

impl Declared {
    pub(crate) fn of<G: Grain>() -> Self {
        Self {
            service: ServiceInfo::of::<G::Service>(),
            options: G::options(),
            signatures: G::Service::SIGNATURES,
            once_by: G::Service::ONCE_BY,
            aliases: G::Service::ALIASES,
            client: G::Service::CLIENT,
            marks: G::Service::MARKS,
            streams: G::Service::STREAMS,
            views: G::Service::VIEWS,
            grain: GrainTable::of::<G>(),
        }
    }

    /// Its indexes, by name.
    pub fn indexes(&self) -> BTreeMap<String, manifest::Index> {
        let all = self.grain.indexes.iter().map(|index| {
            let (name, layout) = (index.name, (index.layout)());
            let shown = manifest::Index {
                state: name.state.into(),
                version: name.version,
                key: layout.row_key().unwrap_or_default(),
                shown: layout.value.shape(),
                code: format!("{:016x}", index.code),
                unique: name.is_unique,
            };
            (name.name.into(), shown)
        });
        all.collect()
    }

    /// Whether it has this method, and reads these arguments.
    pub fn takes(&self, method: &str, args: Bytes) -> Result<(), String> {
        let decoded = caught_now(|| self.grain.service.decode_tell(MethodId::of(method), args).map(drop));
        decoded.map_err(|panic| panic.in_hook("deserialize"))?.map_err(|error| error.to_string())
    }
}

impl Program {
    pub(crate) fn new(
        types: &[Declared],
        resources: &Resources,
        stores: &HashMap<String, Arc<dyn StateStore>>,
    ) -> Self {
        let first_name = |store| {
            let names = stores.iter().filter(|(_, other)| Arc::ptr_eq(other, store)).map(|(name, _)| name);
            names.min_by_key(|name| (*name != "default", *name)).cloned().unwrap_or_default()
        };
        let own = types.iter().filter(|ty| !is_system(ty.service.name));
        Self {
            types: own.map(|ty| (ty.service.name, ty.clone())).collect(),
            resources: resources.clone(),
            stores: stores.iter().map(|(name, store)| (name.clone(), first_name(store))).collect(),
            nowhere: Arc::new(MemoryStore::new()),
        }
    }

    /// The states and tables of the grain with this key. An error says why it cannot be created.
    pub fn states(&self, ty: &Declared, key: &Key) -> Result<BTreeMap<String, State>, String> {
        let (sample, mut states, mut modes) = (Sample::new(self), BTreeMap::new(), Vec::new());
        sample.create(ty, key, &mut |field| modes.push((field.slot().clone(), field.mode())))?;
        for ((store, slot), layout) in sample.slots.into_inner().into_iter().zip(sample.layouts.into_inner())
        {
            let name = if states.contains_key(slot.name) {
                format!("{store}:{}", slot.name)
            } else {
                slot.name.into()
            };
            let (versions, downgrades) = (slot.versions().into_inner(), slot.has_downgrade());
            let (row_key, (value, sets)) = (layout.row_key(), layout.value.shape_and_sets());
            let mode = match modes.iter().find(|(own, _)| Arc::ptr_eq(own, &slot)).map(|(_, mode)| *mode) {
                Some(Mode::Through) | None => manifest::Mode::Through,
                Some(Mode::Behind(ms)) => manifest::Mode::BehindMs(ms.into()),
                Some(Mode::Manual) => manifest::Mode::Manual,
            };
            let (secret, never_restored) = (slot.is_secret(), slot.is_never_restored());
            states.insert(
                name,
                State { store, versions, downgrades, row_key, value, sets, mode, secret, never_restored },
            );
        }
        Ok(states)
    }

    /// The stored tasks of the grain with this key. It has none if it cannot be created.
    pub fn tasks(&self, ty: &Declared, key: &Key) -> BTreeMap<String, manifest::Task> {
        let sample = Sample::new(self);
        let _shown_with_the_states = sample.create(ty, key, &mut |_| ());
        let shapes = |TaskSignature { name, arguments, result }| {
            (name.into(), manifest::Task { arguments: arguments.shape(), result: result.shape() })
        };
        sample.tasks.into_inner().into_iter().map(shapes).collect()
    }

    /// Creates the grain with this key, and shows `see` its state or table of this store and name, if it has one.
    pub fn visit(
        &self,
        ty: &Declared,
        key: &Key,
        (store, name): (&str, &str),
        see: Visitor<'_>,
    ) -> Result<(), String> {
        let sample = Sample::new(self);
        sample.create(ty, key, &mut |field| {
            let is_there =
                sample.slots.lock().iter().any(|(own, slot)| own == store && Arc::ptr_eq(slot, field.slot()));
            if is_there && field.slot().name == name {
                see(field);
            }
        })
    }
}

/// Records what one `create` declares.
struct Sample<'a> {
    program: &'a Program,
    /// Each with the name of its store.
    slots: Mutex<Vec<(String, Arc<Slot>)>>,
    layouts: Mutex<Vec<Layout>>,
    tasks: Mutex<Vec<TaskSignature>>,
}

impl<'a> Sample<'a> {
    fn new(program: &'a Program) -> Self {
        Self { program, slots: Mutex::default(), layouts: Mutex::default(), tasks: Mutex::default() }
    }

    fn create(&self, ty: &Declared, key: &Key, see: Visitor<'_>) -> Result<(), String> {
        caught_now(|| (ty.grain.create)(key, self).0.persist(see)).map_err(|panic| {
            match panic.payload.downcast_ref() {
                Some(CannotCreate(why)) => why.clone(),
                None => panic.in_hook("create"),
            }
        })
    }
}

impl Source for Sample<'_> {
    fn slot(&self, store: &str, name: &'static str) -> Result<Arc<Slot>, String> {
        let store = self.program.stores.get(store).map_or(store, String::as_str);
        let slot = Slot::new(name, self.program.nowhere.clone());
        self.slots.lock().push((store.into(), slot.clone()));
        Ok(slot)
    }

    fn resource(&self, ty: TypeId, name: &'static str) -> Result<Arc<dyn Any + Send + Sync>, String> {
        self.program.resources.get(&ty).cloned().ok_or_else(|| format!("`create` needs the resource {name}"))
    }

    fn note(&self, layout: Layout) {
        self.layouts.lock().push(layout);
    }

    fn note_tasks(&self, tasks: fn() -> Vec<TaskSignature>) {
        *self.tasks.lock() = tasks();
    }
}
