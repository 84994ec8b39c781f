//! The versions of a state or of a table's rows, and the functions between them (D5). They convert JSON to JSON, so a
//! state without versions compiles none of this.

use std::{
    any::{TypeId, type_name},
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    panic::Location,
};

use millet_codec::json::{Error, Kept, Loaded, known::is_same, load, save, show, shrunk, versioned};
use serde::{Serialize, de::DeserializeOwned};

/// The names of unknown fields, which no function of the user can pass on.
pub(crate) type Lost = BTreeSet<String>;

/// What a slot declares.
#[derive(Default)]
pub(crate) struct Versions {
    /// By the version that they lead to.
    pub(crate) upgrades: BTreeMap<u32, Step>,
    pub(crate) downgrade: Option<Step>,
}

/// A user's function, without its types.
pub(crate) struct Step {
    from: Type,
    to: Type,
    /// Each grain declares it again, at this place.
    pub(crate) declared_at: &'static Location<'static>,
    convert: Box<Convert>,
}

/// With `true`, it also writes the value as it was read, and adds what that lacks to the losses.
type Convert = dyn Fn(&[u8], &mut Lost, bool) -> Result<String, Error> + Send + Sync;

/// A Rust type.
#[derive(Clone, Copy)]
pub(crate) struct Type(TypeId, &'static str);

impl Type {
    pub(crate) fn of<T: 'static>() -> Self {
        Self(TypeId::of::<T>(), type_name::<T>())
    }
}

impl Step {
    #[track_caller]
    pub(crate) fn new<A, B>(function: fn(A) -> B) -> Self
    where
        A: Serialize + DeserializeOwned + 'static,
        B: Serialize + DeserializeOwned + 'static,
    {
        let convert = move |json: &[u8], lost: &mut Lost, is_dry_run: bool| {
            let Loaded { value, kept } = load(json)?;
            let again = if is_dry_run { Some(show(&value, kept.as_ref(), usize::MAX)?) } else { None };
            note_lost(json, kept, again, lost);
            Ok(save(&function(value), None)?.json)
        };
        let declared_at = Location::caller();
        Self { from: Type::of::<A>(), to: Type::of::<B>(), declared_at, convert: Box::new(convert) }
    }
}

fn note_lost(stored: &[u8], kept: Option<Kept>, again: Option<String>, lost: &mut Lost) {
    lost.extend(kept.iter().flat_map(Kept::all).map(str::to_owned));
    lost.extend(again.and_then(|again| shrunk(&String::from_utf8_lossy(stored), &again)));
}

impl Versions {
    /// Those that can be read.
    pub(crate) fn range(&self) -> RangeInclusive<u32> {
        let oldest = self.upgrades.first_key_value().map_or(1, |(version, _)| version - 1);
        oldest..=self.upgrades.last_key_value().map_or(1, |(version, _)| *version)
    }

    /// Whether the functions form one chain that ends at the state's own type.
    pub(crate) fn check(&self, own: Type) -> Result<(), String> {
        let (range, mut wanted) = (self.range(), own);
        for version in (range.start() + 1..=*range.end()).rev() {
            let step = self.upgrades.get(&version).ok_or_else(|| format!("add `.upgrade({version}, …)`"))?;
            if step.to.0 != wanted.0 {
                return Err(format!("`.upgrade({version}, …)` must return {}, not {}", wanted.1, step.to.1));
            }
            wanted = step.from;
        }
        match (&self.downgrade, self.upgrades.last_key_value()) {
            (Some(_), None) => Err("`.downgrade(…)` needs an `.upgrade(…)`".into()),
            (Some(down), Some((_, up))) if down.to.0 != up.from.0 => {
                Err(format!("`.downgrade(…)` must return {}, not {}", up.from.1, down.to.1))
            }
            _ => Ok(()),
        }
    }

    /// Converts a value of a `version` in the range to the newest one. An error has the version that was not reached.
    pub(crate) fn upgrade(
        &self,
        version: u32,
        json: &[u8],
        lost: &mut Lost,
        is_dry_run: bool,
    ) -> Result<Vec<u8>, (u32, Error)> {
        self.upgrades.iter().filter(|(to, _)| **to > version).try_fold(json.to_vec(), |json, (to, step)| {
            (step.convert)(&json, lost, is_dry_run).map(String::into_bytes).map_err(|error| (*to, error))
        })
    }

    /// The stored form of a value of the newest version. It has the version before that if this loses nothing.
    pub(crate) fn stored(&self, json: String) -> String {
        self.downgraded(&json).unwrap_or_else(|| versioned::join(*self.range().end(), json))
    }

    fn downgraded(&self, json: &str) -> Option<String> {
        let ((newest, up), lost) = (self.upgrades.last_key_value()?, &mut Lost::new());
        let older = (self.downgrade.as_ref()?.convert)(json.as_bytes(), lost, false).ok()?;
        let is_whole = is_same(json, &(up.convert)(older.as_bytes(), lost, false).ok()?);
        (is_whole && versioned::split(older.as_bytes()).0 == 1).then(|| versioned::join(newest - 1, older))
    }
}
