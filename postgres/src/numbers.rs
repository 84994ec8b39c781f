//! Repairs the sequence that orders messages. It is the schema's only state outside tables, and logical replication
//! does not copy it. These statements are plain SQL, so they also work on a schema with outdated routines.

use crate::{
    connection::{Connection, column, only},
    error::Failure,
};

/// A size gets its number after the messages that it counts. A million of them is a large enough sample.
/// An unused sequence without messages may be a released schema's own, so it stops no role that cannot raise it.
const ASK: &str = "select coalesce(pg_sequence_last_value('@.message_numbers') < coalesce(max(number), 0), \
        count(*) > 0 or has_sequence_privilege('@.message_numbers', 'update')) as is_behind \
    from (select number from @.inbox_sizes limit 1000000) sizes";

/// Goes to the start plus 2^26 for each second of Unix time. No server draws numbers that fast, so this is also above
/// those of delivered messages, and needs no scan. The marks have the time of the other server's last write.
const RAISE: &str = "select @.set_for_write(), @.take_locks('{0}', true); \
    select setval('@.message_numbers', greatest(nextval('@.message_numbers'), \
        (select max(number) + (1::bigint << 32) from (select number from @.inbox_sizes limit 1000000) sizes), \
        (1::bigint << 62) + ((extract(epoch from greatest(now(), max(at)))::bigint + 60) << 26))) from @.marks";

/// Makes sure that new messages sort after the stored ones. Returns whether it had to raise the sequence.
pub(crate) async fn catch_up(connection: &mut Connection) -> Result<bool, Failure> {
    let is_behind = column(&only(connection.query(ASK, &[]).await?)?, "is_behind")?;
    if is_behind {
        connection.script(RAISE).await?;
        tracing::info!("the sequence `message_numbers` is raised above the numbers of all earlier messages");
    }
    Ok(is_behind)
}
