//! What sends and the search for due messages cost.

use futures::future::try_join_all;
use millet_core::{
    hash::grain_hash,
    store::{Change, Commit, INBOX_SLOT, MessageId, Outgoing, Part, RowRange, StateStore as _, Write},
};
use millet_test_postgres::Server;

use crate::{locks::hold, rig::*};

fn message(to: u64) -> Outgoing {
    Outgoing { to: grain(to), due_ms: 0, body: to.to_string().into() }
}

/// Waits until the store's connection has ended, which reports its figures. Returns the rows of `messages` that were read.
pub fn messages_read(server: &Server) -> u32 {
    server.until("select count(*) = 0 from pg_stat_activity where usename = 'millet'");
    let sql = "select seq_tup_read + (select sum(idx_tup_read) from pg_stat_user_indexes i where i.relid = t.relid) \
        from pg_stat_user_tables t where relname = 'messages'";
    server.sql(sql).parse().expect("a number")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn p9_a_send_neither_counts_its_inbox_nor_waits_for_another_sender() {
    let Some(server) = Server::start_with(&["autovacuum=off"]) else { return };
    let store = store(&format!("{}?pool_size=1", server.url()));
    let send =
        |key, version, count| commit(&store, part(key, 5, version, "a").with_sent(vec![message(9); count]));
    send(1, 0, 1).await.unwrap();
    // The plans are made while the statistics say that the tables are tiny.
    server.sql("analyze millet.messages, millet.inbox_sizes");
    send(1, 1, 1999).await.unwrap();
    let other_sender = hold(&server, "select 1 from millet.inbox_sizes for update");
    for version in [0, 1] {
        send(2, version, 1).await.unwrap();
        let first = store.inbox(&grain(9), MessageId::default(), 1).await.unwrap().items[0].id;
        commit(&store, part(9, 5, version, "b").with_taken(vec![first, first])).await.unwrap();
    }
    drop((other_sender, store));
    let read = messages_read(&server);
    assert!((1..50).contains(&read), "{read}");
    assert_eq!(server.sql("select sum(count) from millet.inbox_sizes"), "2000");
}

#[tokio::test]
async fn p4_sends_takes_and_reads_share_statements_on_the_short_path() {
    let Some(server) = Server::start() else { return };
    let store = store(&server.url());
    let round = async |key, version| {
        let row = ("k".into(), Some(message(key).body));
        commit(&store, part(key, 5, version * 2, "a").with_rows(vec![row]).with_sent(vec![message(key)]))
            .await?;
        let own = grain(key);
        let got = store.inbox(&own, MessageId::default(), 9).await?.items;
        let rows = store.rows(RowRange::all(&own, "wallet")).await?.rows.items;
        assert_eq!((got.len(), &got[0].body, &rows[0].1), (1, &message(key).body, &message(key).body));
        let inbox = Part::new(Write { slot: INBOX_SLOT, ..write(&own, 5, version) }, Change::Clear);
        let read = part(100 + key, 5, 0, "").to_check();
        let parts = vec![part(key, 5, version * 2 + 1, "b"), inbox.with_taken(vec![got[0].id]), read];
        store.commit(Commit::new(parts)?).await
    };
    try_join_all((0..30).map(|key| round(key, 0))).await.unwrap();
    server.sql("drop procedure millet.commit_all");
    let before = store.stats().statements;
    try_join_all((0..30).map(|key| round(key, 1))).await.unwrap();
    assert!(store.stats().statements - before < 16, "{before}, then {:?}", store.stats());
    assert_eq!(server.sql("select count(*) from millet.inbox_sizes"), "0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_search_reads_few_messages_that_are_not_due() {
    let Some(server) = Server::start_with(&["autovacuum=off"]) else { return };
    store(&server.url()).connect().await.unwrap();
    // Grain n has a message that is due at n. Those below 5,000 have their true hashes, by which pages follow each other.
    let hashes: Vec<_> = (1..5000).map(|key| grain_hash(&grain(key)).cast_signed()).collect();
    server.sql(&format!(
        r"insert into millet.messages select coalesce(hash, hashint8extended(n, 0)), 'game.Player', '\x02' || int8send(n),
            int8send(n) || int8send(0), '' from rows from (generate_series(1, 60000), unnest(array{hashes:?})) t (n, hash);
        analyze millet.messages"
    ));
    for (now_ms, most_read) in [(9, 20), (4999, 20_000)] {
        let (store, mut found, mut has_more) = (store(&server.url()), Vec::new(), true);
        assert_eq!(store.parked(None, 9).await.unwrap().items, []);
        while has_more {
            let page = store.due(now_ms, found.last(), usize::MAX).await.unwrap();
            has_more = page.has_more;
            found.extend(page.items);
        }
        found.sort();
        assert!(found.into_iter().eq((1..=now_ms).map(grain)));
        drop(store);
        let read = messages_read(&server);
        assert!((9..most_read).contains(&read), "{read}");
    }
}
