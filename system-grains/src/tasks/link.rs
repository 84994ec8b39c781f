//! A run's way to its grain: it queues a turn there, and waits until that is stored.

use std::sync::Arc;

use millet_runtime::beside::Beside;
use tokio::sync::Notify;

use super::{
    book::BookOf,
    entry::{Entry, Standing, Stop},
    names::TaskId,
};

#[derive(Clone)]
pub(super) struct Link {
    pub(super) beside: Beside,
    pub(super) book_of: BookOf,
    pub(super) id: TaskId,
    /// Identifies the run, and tells it of a cancel.
    pub(super) cancelled: Arc<Notify>,
}

impl Link {
    /// Runs `work` as a turn, unless the task has ended or has another run (W9).
    pub(super) async fn turn<R: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Entry<'_>) -> Result<R, Stop> + Send + 'static,
    ) -> Result<(R, Standing), Stop> {
        let Self { book_of, id, cancelled: own, .. } = self.clone();
        let stored = self.beside.turn(move |grain, turn| {
            let book = book_of(grain);
            let is_live = book.find(id.into()).is_some_and(|(_, head)| head.needs_runs());
            if !is_live || !book.run(id).is_some_and(|run| Arc::ptr_eq(&run, &own)) {
                return Err(Stop::Suspended);
            }
            let mut entry = Entry { book, turn, id };
            work(&mut entry).map(|result| (result, entry.standing()))
        });
        stored.await.unwrap_or(Err(Stop::Suspended))
    }
}
