//! Reads and restores the history of a grain in a test's cluster, as `milletctl history` does.

use std::time::{Duration, SystemTime};

use millet_core::{
    GrainId,
    callee::{Addressable, IntoKey},
};
use millet_runtime::{Detached, Hosted};
use millet_system_grains::data::{
    DataError, HistoryOf,
    history::{Filter, ListedChange, Point, RestoreOptions},
    past_json,
};
use serde::{Serialize, de::DeserializeOwned};

use super::{Cluster, calendar::millis, grain_id};

/// The changes that one request lists.
const PAGE: usize = 1000;

/// The history of one grain. It fails once the node that it asks has gone.
pub struct GrainHistory {
    node: Detached,
    grain: GrainId,
}

/// One entry of a [`GrainHistory`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RecordedChange {
    /// From 1 on. A gap after the last entry has 0.
    pub number: u64,
    /// When it was made.
    pub at: SystemTime,
    /// The name of the build that has made it.
    pub build: String,
    /// The methods of its turns. A gap has none.
    pub methods: Vec<String>,
    /// The stored names of the states and tables that it has changed.
    pub states: Vec<String>,
    /// The same in all grains of a transaction.
    pub transaction: Option<String>,
}

/// An instant in a grain's history. A `SystemTime` converts to one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Moment {
    /// After all changes of this millisecond.
    At(SystemTime),
    /// Just before the change with this number.
    Before(u64),
}

impl Cluster {
    /// The history of a grain whose type has `.history(…)`.
    ///
    /// # Panics
    /// If no node runs.
    #[track_caller]
    pub fn history<S: Addressable<Interface: Hosted>>(&self, key: impl IntoKey<S>) -> GrainHistory {
        let host = self.running().find(|node| node.runtime().hosts::<S::Interface>());
        let node = host.unwrap_or_else(|| self.first_running()).runtime().detached();
        GrainHistory { node, grain: grain_id::<S>(key) }
    }
}

impl GrainHistory {
    /// All changes, the oldest first.
    ///
    /// # Errors
    /// No host of the type has answered.
    pub async fn changes(&self) -> Result<Vec<RecordedChange>, DataError> {
        let (mut changes, mut token) = (Vec::new(), String::new());
        loop {
            let page = self.asked().list(Filter::default(), token, PAGE).await?;
            changes.extend(page.changes.into_iter().map(recorded));
            if page.token.is_empty() {
                changes.reverse();
                return Ok(changes);
            }
            token = page.token;
        }
    }

    /// The value that a state had. `None` if it had none.
    ///
    /// # Errors
    /// The history does not reach back so far, or the value is no `T`.
    pub async fn state<T: Serialize + DeserializeOwned>(
        &self,
        name: &str,
        at: impl Into<Moment>,
    ) -> Result<Option<T>, DataError> {
        match self.rows(name, at).await?.pop() {
            Some((key, _)) if !key.is_empty() => {
                Err(DataError::Invalid(format!("{name:?} is a table; use `rows`")))
            }
            found => Ok(found.map(|(_, value)| value)),
        }
    }

    /// The rows that a table had, each with its key as a JSON list.
    ///
    /// # Errors
    /// As [`state`](Self::state).
    pub async fn rows<V: Serialize + DeserializeOwned>(
        &self,
        name: &str,
        at: impl Into<Moment>,
    ) -> Result<Vec<(String, V)>, DataError> {
        let mut rows = Vec::new();
        for (key, json) in past_json(&self.node, &self.grain, name, at.into().point()).await? {
            let loaded = millet_codec::json::load(&json);
            rows.push((key, loaded.map_err(|why| DataError::Invalid(format!("{name:?}: {why}")))?.value));
        }
        Ok(rows)
    }

    /// Puts the grain back.
    ///
    /// # Errors
    /// Where `milletctl history restore` refuses, as after a trade with another grain.
    pub async fn restore(&self, at: impl Into<Moment>) -> Result<(), DataError> {
        self.restore_with(at.into(), RestoreOptions::default()).await
    }

    /// As [`restore`](Self::restore), with `--one-sided`.
    ///
    /// # Errors
    /// The history does not reach back so far.
    pub async fn restore_one_sided(&self, at: impl Into<Moment>) -> Result<(), DataError> {
        self.restore_with(at.into(), RestoreOptions { one_sided: true, ..RestoreOptions::default() }).await
    }

    async fn restore_with(&self, at: Moment, options: RestoreOptions) -> Result<(), DataError> {
        self.asked().restore(at.point(), options).await.map(drop)
    }

    fn asked(&self) -> HistoryOf {
        HistoryOf(self.node.clone(), self.grain.clone())
    }
}

impl From<SystemTime> for Moment {
    fn from(time: SystemTime) -> Self {
        Self::At(time)
    }
}

impl Moment {
    fn point(self) -> Point {
        match self {
            Self::At(time) => {
                Point::Time(millis(time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()))
            }
            Self::Before(number) => Point::Before(number),
        }
    }
}

fn recorded(ListedChange { position, states, entry }: ListedChange) -> RecordedChange {
    RecordedChange {
        number: position.number,
        at: SystemTime::UNIX_EPOCH + Duration::from_millis(position.at_ms),
        build: entry.build,
        methods: entry.causes.into_iter().map(|cause| cause.method).collect(),
        states,
        transaction: entry.transaction,
    }
}
