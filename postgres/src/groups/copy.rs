//! Encodes pages of the migration from the built-in store, for the procedure `copy_pages`.

use bytes::Bytes;
use millet_core::{
    Epoch, GrainId,
    store::{Page, Scanned},
};

use super::{
    columns::{each, ends},
    queue::{Answers, Operation},
};
use crate::{
    codec,
    connection::{Argument, column},
    pool::Pool,
};

/// Rows of a state, or messages of an inbox.
pub(crate) struct CopyPage {
    pub(crate) grain: GrainId,
    /// The state's name and head. `None` for the inbox.
    pub(crate) state: Option<(String, Scanned)>,
    pub(crate) rows: Page<(Bytes, Bytes)>,
}

impl CopyPage {
    fn head(&self) -> Option<&Scanned> {
        self.state.as_ref().map(|(_, head)| head)
    }

    fn value(&self) -> Option<&[u8]> {
        self.head()?.stored.value.as_deref()
    }
}

impl Operation for CopyPage {
    /// The last key that the database has. `None` if it has all.
    type Output = Option<Vec<u8>>;

    fn bytes(&self) -> usize {
        let rows =
            self.rows.items.iter().map(|(key, value)| key.len() + value.len() + size_of::<(Bytes, Bytes)>());
        self.value().map_or(0, <[u8]>::len) + rows.sum::<usize>()
    }

    fn lock_order(&self) -> impl Ord {
        &self.grain
    }

    async fn send(pool: &Pool, group: &[&Self]) -> Answers<Self::Output> {
        let token = |epoch: Option<Epoch>| pool.facts.era.encode(epoch.unwrap_or_default());
        let rows: Vec<_> = group.iter().flat_map(|page| &page.rows.items).collect();
        let arguments: [&dyn Argument; _] = [
            &each(group, |page| page.grain.ty.as_str()),
            &each(group, |page| page.state.as_ref().map(|(slot, _)| slot.as_str())),
            &each(group, |page| codec::key(&page.grain.key)),
            &each(group, |page| codec::hash(&page.grain)),
            &each(group, |page| token(page.head().map(|head| head.floor))),
            &each(group, |page| token(page.head().map(|head| head.writer))),
            &each(group, |page| page.head().map(|head| head.stored.version.0.cast_signed())),
            &each(group, Self::value),
            &each(group, |page| !page.rows.has_more),
            &ends(group, |page| page.rows.items.len()),
            &each(&rows, |(key, _)| &key[..]),
            &each(&rows, |(_, value)| &value[..]),
        ];
        let row = pool.call("call @.copy_pages(..)", &arguments).await?;
        Ok(column::<Vec<_>>(&row, "positions")?.into_iter().map(Ok).collect())
    }
}
