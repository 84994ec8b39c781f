//! Reads pages of tables and inboxes in groups, through the functions `read_tables` and `read_inboxes`.

use bytes::Bytes;
use millet_core::{
    GrainId, limits,
    store::{Incoming, MessageId, Page, RowPage, RowRange, StoreError, Version},
};
use tokio_postgres::Row;

use super::{
    columns::each,
    queue::{Answers, Operation},
};
use crate::{
    codec,
    connection::{Argument, column},
    error::Failure,
    pool::Pool,
    reads::{PAGE_BYTES, one_more},
};

const ABOVE_ALL_KEYS: &[u8] = &[0xff; limits::ROW_KEY_BYTES + 1];

/// The keys and values of a page.
type Items = Vec<(Bytes, Bytes)>;

/// Which messages to read.
pub(crate) struct InboxRange {
    pub(crate) grain: GrainId,
    pub(crate) from: MessageId,
    pub(crate) limit: usize,
}

impl Operation for RowRange {
    type Output = RowPage;
    const WRITES: bool = false;

    fn bytes(&self) -> usize {
        self.start.len() + self.end.as_ref().map_or(0, Bytes::len)
    }

    fn lock_order(&self) -> impl Ord {}

    async fn send(pool: &Pool, group: &[&Self]) -> Answers<RowPage> {
        let arguments: [&dyn Argument; _] = [
            &each(group, |range| codec::hash(&range.grain)),
            &each(group, |range| range.grain.ty.as_str()),
            &each(group, |range| codec::key(&range.grain.key)),
            &each(group, |range| range.slot.as_str()),
            &each(group, |range| &range.start[..]),
            &each(group, |range| range.end.as_deref().unwrap_or(ABOVE_ALL_KEYS)),
            &each(group, |range| range.is_reverse),
            &each(group, |range| one_more(range.limit)),
            &PAGE_BYTES,
        ];
        let found = pages(pool.read("select * from @.read_tables(..)", &arguments).await?)?;
        let answers = group.iter().zip(found).map(|(range, (mut rows, end))| {
            // A union promises no order.
            rows.sort_by(|a, b| if range.is_reverse { b.0.cmp(&a.0) } else { a.0.cmp(&b.0) });
            let rows = Page::first(rows, range.limit, |(key, value)| key.len() + value.len());
            Ok(RowPage { version: Version(column::<i64>(&end, "_version")?.cast_unsigned()), rows })
        });
        Ok(answers.collect())
    }
}

impl Operation for InboxRange {
    type Output = Page<Incoming>;
    const WRITES: bool = false;

    fn lock_order(&self) -> impl Ord {}

    async fn send(pool: &Pool, group: &[&Self]) -> Answers<Page<Incoming>> {
        let arguments: [&dyn Argument; _] = [
            &each(group, |range| codec::hash(&range.grain)),
            &each(group, |range| range.grain.ty.as_str()),
            &each(group, |range| codec::key(&range.grain.key)),
            &each(group, |range| codec::message_id(range.from)),
            &each(group, |range| one_more(range.limit)),
            &PAGE_BYTES,
        ];
        let found = pages(pool.read("select * from @.read_inboxes(..)", &arguments).await?)?;
        let answers = group.iter().zip(found).map(|(range, (items, _))| {
            let messages =
                items.into_iter().map(|(id, body)| Ok(Incoming { id: codec::decode_message_id(&id)?, body }));
            let messages = messages.collect::<Result<Vec<_>, StoreError>>()?;
            Ok(Page::first(messages, range.limit, |message| message.body.len()))
        });
        Ok(answers.collect())
    }
}

/// Each page, with the row that ends it.
fn pages(rows: Vec<Row>) -> Result<Vec<(Items, Row)>, Failure> {
    let (mut pages, mut items) = (Vec::new(), Items::new());
    for row in rows {
        match column::<Option<Vec<u8>>>(&row, "_item")? {
            Some(key) => items.push((key.into(), column::<Vec<u8>>(&row, "_value")?.into())),
            None => pages.push((std::mem::take(&mut items), row)),
        }
    }
    Ok(pages)
}
