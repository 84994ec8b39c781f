//! An external database as operators see it, and the store whose data moves into it.

use super::{StateStore, StoreError};
use crate::{BoxFuture, GrainType, Grant, ShardId};

/// What `milletctl store` and `milletctl doctor` ask of a node's database.
pub trait Database: Send + Sync + 'static {
    /// Asks the server. A server that cannot be used is a finding.
    fn status(&self) -> BoxFuture<'_, DatabaseStatus>;

    /// Makes this cluster the owner of the data, and fences the last one (P5). `owner` must name that cluster.
    /// A repeat changes nothing.
    fn adopt<'a>(&'a self, owner: &'a str) -> BoxFuture<'a, Result<(), StoreError>>;

    /// Begins or continues the move from the built-in store, for about a second. `types` are all that the cluster knows.
    fn move_some<'a>(&'a self, types: &'a [GrainType]) -> BoxFuture<'a, Result<MoveProgress, StoreError>>;
}

/// The state of a node's database.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DatabaseStatus {
    /// Its URL, without a password.
    pub name: String,
    /// The random id that its schema was made with. Empty if the server was not reached.
    pub id: String,
    /// The cluster that owns its data. Empty if the server was not reached.
    pub owner: String,
    /// Where the cluster's state is.
    pub progress: MoveProgress,
    /// The verdicts on the server and its settings.
    pub findings: Vec<Finding>,
}

/// How far the move into a database has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MoveProgress {
    /// Which store serves.
    pub phase: MovePhase,
    /// The states that the move has passed.
    pub state_count: u64,
    /// The rows that it has copied.
    pub row_count: u64,
    /// The bytes of both.
    pub bytes: u64,
}

/// Which store serves the grains.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum MovePhase {
    /// The built-in store.
    #[default]
    Waiting,
    /// The database, which fetches a state that it lacks from the sealed built-in store.
    Moving,
    /// The database alone.
    Done,
}

/// A verdict on one property of a database server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    /// The property, such as `fsync`.
    pub subject: String,
    /// How bad it is.
    pub severity: Severity,
    /// What was found, and what to do.
    pub text: String,
}

/// How bad a finding is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    /// Nothing to do.
    Good,
    /// A promise rests on less than it could.
    Warning,
    /// The store does not work, or a promise does not hold.
    Error,
}

/// A store whose data can move to a database.
pub trait MoveSource: StateStore {
    /// From now on, answers every open, load and write with `Moved(target)`. `look` and the other reads go on, and
    /// their results never change again. With `only_if_empty`, a store that has a value or a message stays as it is.
    /// Returns the target that it is sealed for: the first one stays. A repeat of a write that is stored may still succeed.
    fn seal<'a>(
        &'a self,
        target: &'a str,
        only_if_empty: bool,
    ) -> BoxFuture<'a, Result<Option<String>, StoreError>>;

    /// The [ids](GrainType::id) of the types that have a state with a value, in rising order.
    fn type_ids(&self) -> BoxFuture<'_, Result<Vec<u64>, StoreError>>;

    /// The floors that a type has beside those of its states.
    fn floors<'a>(&'a self, ty: &'a GrainType) -> BoxFuture<'a, Result<Floors, StoreError>>;
}

/// The floors of a type.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Floors {
    /// The lowest generation that may write (R11).
    pub generation: u32,
    /// The floor of each shard that was opened, in the order of the shards.
    pub shards: Vec<(ShardId, Grant)>,
}
