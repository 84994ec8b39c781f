//! Tables, inboxes and the seal where the conformance suite cannot look: sweeps, recoveries, races and bounds.

use std::assert_matches;

use millet_core::store::{Change, Commit, MoveSource, Outgoing, Part, RowRange};
use millet_proto::state::{Found, Query};
use millet_store::state::{recover, survey};

use super::{conformance::OneReplica, map::opened, *};

pub fn replica() -> OneReplica {
    OneReplica::new(opened(0, None).0)
}

pub fn part(key: u64, version: u64, change: Change) -> Part {
    let write =
        Write { grain: &grain(key), slot: "s", shard: None, token: token(5), version: Version(version) };
    Part::new(write, change)
}

pub fn commit(parts: impl Into<Vec<Part>>) -> Op {
    Op::Commit(Commit::new(parts.into()).unwrap())
}

/// Sets the first rows of grain 1 to this value.
fn table(version: u64, row_count: u8, value: impl Into<Bytes>) -> Part {
    let value = Some(value.into());
    let rows = (0..row_count).map(|key| (vec![key].into(), value.clone())).collect();
    part(1, version, Change::Save("t".into())).with_rows(rows)
}

fn all_rows() -> Query {
    Query::Rows(RowRange::all(&grain(1), "s"))
}

fn message(to: u64, due_ms: u64) -> Outgoing {
    Outgoing { to: grain(to), due_ms, body: "m".into() }
}

#[tokio::test]
async fn r16_rows_messages_and_the_seal_outlast_sweeps_and_a_recovery() {
    let store = replica();
    store.carry_out(commit([table(0, 2, "v").with_sent(vec![message(2, 0)])])).unwrap();
    store.carry_out(save(1, token(5), 1, None)).unwrap();
    store.carry_out(open(2, token(7))).unwrap();
    let rows = store.ask(all_rows());
    store.apply(&StateCommand::OldestLiving(SessionId(6)));
    assert_eq!(store.ask(all_rows()), rows, "a head that has rows stays");
    assert_eq!(store.seal("db", true).await, Ok(None), "a message is data");
    store.seal("db", false).await.unwrap();
    let sealed = content(&mut store.group.lock());
    store.apply(&StateCommand::OldestLiving(SessionId(9)));
    assert_eq!(content(&mut store.group.lock()), sealed);
    let late = store.carry_out(save(3, token(5), 1, None));
    assert_eq!(late, Err(StoreError::SessionEnded(SessionId(5))), "a move finds the oldest session this way");

    let (restored, mut copy) = (replica(), Vec::new());
    recover(&mut &sealed[..], &mut copy, 9, SessionId(4)).unwrap();
    let found = survey(&mut &copy[..]).unwrap();
    assert_eq!((found.table_rows, found.messages, found.moved_to), (2, 1, Some("db".into())));
    restored.group.lock().restore(Applied::default(), Box::new(io::Cursor::new(copy))).unwrap();
    assert_eq!(restored.ask(all_rows()), rows);
    assert_eq!(restored.reader.stored_bytes().unwrap(), store.reader.stored_bytes().unwrap());
    assert_eq!(restored.floors(&grain(1).ty).await.unwrap().generation, 9);
}

#[tokio::test]
async fn r3_moved_is_said_only_of_a_write_that_was_never_stored() {
    let store = replica();
    let writes = [commit([table(0, 1, "v")]), save(2, token(5), 0, None), save(3, token(5), 0, None)];
    store.apply(&StateCommand::Batch([&writes[..], &[open(3, token(6))]].concat()));
    store.seal("db", false).await.unwrap();
    let again = writes.map(|op| store.carry_out(op));
    assert_matches!(again, [Ok(_), Ok(_), Err(StoreError::Fenced { .. })]);
    for version in [1, 2] {
        assert_eq!(store.carry_out(save(2, token(5), version, None)), Err(StoreError::Moved("db".into())));
    }
}

#[test]
fn g8_a_page_of_rows_and_its_version_are_of_one_instant() {
    let store = replica();
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| {
            for version in 0..300 {
                store.carry_out(commit([table(version, 40, (version + 1).to_string())])).unwrap();
            }
        });
        while !writer.is_finished() {
            let Found::Rows(page) = store.ask(all_rows()) else { panic!("another answer") };
            assert!(
                page.rows.items.iter().all(|(_, value)| *value == page.version.0.to_string()),
                "{page:?}"
            );
        }
    });
}

#[test]
fn g6_a_batch_of_queries_stops_early_and_a_search_passes_over_later_messages() {
    let store = replica();
    let sent = (0..4_000).map(|to| message(to, 9)).chain([message(4_000, 1)]).collect();
    store.carry_out(commit([table(0, 1, vec![7; 1 << 20]).with_sent(sent)])).unwrap();
    assert_eq!(store.reader.query(&vec![all_rows(); 9]).unwrap().len(), 2);
    // A batch has room for reading all inboxes twice.
    let only = |grains| Found::Due { grains, resume_after: None };
    let due = store.reader.query(&vec![Query::Due { now_ms: 1, after: None, limit: 9 }; 9]).unwrap();
    assert_eq!(due, vec![only(vec![grain(4_000)]); 9]);
    assert_eq!(store.ask(Query::Parked { after: None, limit: 9 }), only(Vec::new()));
    let long_name = Query::Rows(RowRange::all(&grain(1), &"s".repeat(300)));
    assert_eq!(store.ask(long_name), Found::Rows(Default::default()));
}
