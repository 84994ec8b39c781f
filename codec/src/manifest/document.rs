//! The description of one build, and its JSON. Everything has the name under which it is stored.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::manifest::shape::{Field, Shape, is_default};

/// Fields with a default may be added without raising it.
const FORMAT: u32 = 1;

/// Whether a grain type or a state is Millet's own. Manifests leave those out.
pub fn is_system(name: &str) -> bool {
    name.starts_with("millet.")
}

/// What a build stores and serves: its grain types with their states and methods, and its topics.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Manifest {
    millet_manifest: u32,
    /// The name that the program has given to its build.
    pub build: String,
    /// The subjects of the findings that the program has accepted.
    #[doc(hidden)]
    #[serde(skip)]
    pub accepted: BTreeSet<String>,
    #[doc(hidden)]
    pub types: BTreeMap<String, Grain>,
    #[doc(hidden)]
    pub topics: BTreeMap<String, Topic>,
}

/// A grain type.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Grain {
    /// How its grains are found.
    pub routing: Routing,
    /// The oldest and the newest version of its interface.
    pub versions: (u32, u32),
    /// Its states and tables.
    pub states: BTreeMap<String, State>,
    /// Why `create` has not shown them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub states_unknown: Option<String>,
    /// Whether its interface is a protobuf contract.
    #[serde(default, skip_serializing_if = "is_default")]
    pub protobuf: bool,
    /// Its methods.
    pub methods: BTreeMap<String, Method>,
    /// Its stored tasks. They are known if its states are.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tasks: BTreeMap<String, Task>,
    /// Its indexes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub indexes: BTreeMap<String, Index>,
    /// `None` in a manifest of 0.1.2. That also lacks the options of states, `once_by` and `transaction`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub terms: Option<Terms>,
}

/// For how long a grain type keeps what Millet stores beside its states.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Terms {
    /// The answers of `#[once]` methods.
    pub answers_ms: u64,
    /// `None` for a type without history.
    #[serde(default, skip_serializing_if = "is_default")]
    pub history: Option<Retention>,
}

/// The bounds of a grain's history, or of a topic's partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Retention {
    /// The age of its oldest entry.
    pub ms: u64,
    /// The size of all entries.
    pub bytes: u64,
}

/// What all nodes of a cluster must agree on for a type (D2).
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Routing {
    /// `int` or `text`.
    pub key: String,
    /// `None` for a leased type.
    #[serde(default, skip_serializing_if = "is_default")]
    pub shards: Option<u32>,
}

/// A state or a table.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct State {
    /// The name of its store.
    pub store: String,
    /// The oldest version that it reads, and the one that it writes.
    pub versions: (u32, u32),
    /// It is saved in the version before whenever that loses nothing.
    #[serde(default, skip_serializing_if = "is_default")]
    pub downgrades: bool,
    /// Only a table has one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub row_key: Option<Shape>,
    /// The state's value, or a row's.
    pub value: Shape,
    /// The paths of the lists in `value` that are sets. They are no [`Shape`], because 0.1.2 refuses one that it lacks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sets: BTreeSet<String>,
    /// When it is saved.
    #[serde(default, skip_serializing_if = "is_default")]
    pub mode: Mode,
    /// Operators do not see it, and it has no history.
    #[serde(default, skip_serializing_if = "is_default")]
    pub secret: bool,
    /// A restore leaves it as it is.
    #[serde(default, skip_serializing_if = "is_default")]
    pub never_restored: bool,
}

impl State {
    pub(crate) fn kind(&self) -> &'static str {
        if self.row_key.is_some() { "table" } else { "state" }
    }
}

/// When a state is saved. A greater one can lose more.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Before the turn's reply leaves.
    #[default]
    Through,
    /// At most so long after a change.
    BehindMs(u64),
    /// When the grain says so.
    Manual,
}

/// How a method comes into a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Transaction {
    /// It joins its caller's, or begins one.
    BeginOrJoin,
    /// It only joins.
    Join,
}

/// A method.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Method {
    /// Its attributes that open it beyond the cluster: `outside`, `client(any)`, `view`, and so on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub open_to: BTreeSet<String>,
    /// Its answers are stored.
    #[serde(default, skip_serializing_if = "is_default")]
    pub once: bool,
    /// The parameter that names its request, or `field 3` of a protobuf request. `None`: the caller's id does.
    #[serde(default, skip_serializing_if = "is_default")]
    pub once_by: Option<String>,
    /// `None` if it runs in no transaction.
    #[serde(default, skip_serializing_if = "is_default")]
    pub transaction: Option<Transaction>,
    /// It answers with a stream of results.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stream: bool,
    /// Its parameters, or the fields of its request.
    pub arguments: BTreeMap<String, Field>,
    /// What it returns.
    pub result: Shape,
    /// Its own error.
    #[serde(default, skip_serializing_if = "is_default")]
    pub error: Option<Shape>,
}

/// A stored task. The types of its steps show only when it runs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Task {
    /// Its arguments, as a struct.
    pub arguments: Shape,
    /// What it returns.
    pub result: Shape,
}

/// An index of a state or table.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Index {
    /// The stored name of its state or table.
    pub state: String,
    /// Another one has the index filled again.
    pub version: u32,
    /// The parts of its key, as a tuple.
    pub key: Shape,
    /// Its projection.
    pub shown: Shape,
    /// A hash of the text of its functions. It is a text, because other readers of JSON would round a number.
    pub code: String,
    /// Its keys must be claimed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unique: bool,
}

/// A topic.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Topic {
    /// The number of its partitions.
    pub partitions: u32,
    /// `outside_readers`, `outside_publishers`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub open_to: BTreeSet<String>,
    /// Its messages.
    pub message: Shape,
    /// `None` in a manifest of 0.1.2.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retention: Option<Retention>,
}

/// Why two builds cannot be compared.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ManifestError {
    /// The text is no manifest.
    #[error("this is no manifest: {0}; let the deployed build write it again")]
    Malformed(String),
    /// A later release of Millet has written it.
    #[error(
        "the manifest has format {0}, and this build reads format {FORMAT}; compare with the newer build"
    )]
    Format(u32),
    /// The builds share no grain type of their own.
    #[error(
        "this is another game: it has {old:?}, this build has {new:?}, and they share no grain type; name this game's \
         manifest or cluster, or if all types are replaced on purpose, write `.accept_change({old:?})`"
    )]
    OtherGame {
        /// A type of the deployed build.
        old: String,
        /// A type of the new one.
        new: String,
    },
}

impl Manifest {
    #[doc(hidden)]
    pub fn new(build: &str) -> Self {
        let (accepted, types, topics) = Default::default();
        Self { millet_manifest: FORMAT, build: build.into(), accepted, types, topics }
    }

    /// Reads what [`to_json`](Self::to_json) has written.
    ///
    /// # Errors
    /// It is no manifest, or has a later format.
    pub fn from_json(json: &str) -> Result<Self, ManifestError> {
        #[derive(Deserialize)]
        #[serde(expecting = "an object")]
        struct Head {
            millet_manifest: u32,
        }
        let json = json.trim_start_matches('\u{feff}');
        let malformed =
            |e: serde_json::Error| ManifestError::Malformed(e.to_string().replace(char::is_control, " "));
        match serde_json::from_str::<Head>(json).map_err(malformed)?.millet_manifest {
            FORMAT => serde_json::from_str(json).map_err(malformed),
            other => Err(ManifestError::Format(other)),
        }
    }

    /// Sorted and indented JSON, for a repository.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("plain data always encodes")
    }
}
