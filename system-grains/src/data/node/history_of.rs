//! Asks a host of a grain's type about its history.

use millet_core::GrainId;
use millet_runtime::Detached;
use serde::de::DeserializeOwned;

use super::requests::{Request, ask};
use crate::data::{
    difference::Differences,
    error::DataError,
    history::{Filter, Found, PastValues, Point, RestoreOptions, Restored, Timeline, query::Query},
};

/// The history of a grain, from any node. Begin with an empty `token`. Only a restore ends the grain's activation.
///
/// Cancel safety: a restore may be done or not. The others only read.
pub struct HistoryOf(pub Detached, pub GrainId);

impl HistoryOf {
    /// Those of the next `limit` changes that fit the filter.
    pub async fn list(&self, filter: Filter, token: String, limit: usize) -> Result<Timeline, DataError> {
        self.ask(Query::List { filter, token, limit }).await
    }

    /// Searches all grains of its type. The key only chooses the host.
    pub async fn find(&self, filter: Filter, token: String) -> Result<Found, DataError> {
        self.ask(Query::Find { filter, token }).await
    }

    /// The next values as they were, of all states or of one.
    pub async fn show(
        &self,
        at: Point,
        state: Option<String>,
        token: String,
    ) -> Result<PastValues, DataError> {
        self.ask(Query::Show { at, state, token }).await
    }

    /// What has changed from one point to another, or to now.
    pub async fn diff(
        &self,
        from: Point,
        to: Option<Point>,
        state: Option<String>,
    ) -> Result<Differences, DataError> {
        self.ask(Query::Diff { from, to, state }).await
    }

    /// Puts the grain back, in one commit.
    pub async fn restore(&self, at: Point, options: RestoreOptions) -> Result<Restored, DataError> {
        self.ask(Query::Restore(at, options)).await
    }

    async fn ask<T: DeserializeOwned>(&self, query: Query) -> Result<T, DataError> {
        ask(&self.0, self.1.clone(), Request::History(query)).await
    }
}
