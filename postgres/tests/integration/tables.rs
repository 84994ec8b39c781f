//! The schema as people and the planner see it.

use bytes::Bytes;
use futures::future::try_join_all;
use millet_core::{
    GrainId, Key, SessionId,
    store::{KeyPart, RowRange, StateStore as _, TableHeader},
};
use millet_test_postgres::Server;

use crate::rig::*;

#[tokio::test]
async fn p3_bytes_are_kept_and_the_manuals_query_survives_every_value() {
    let Some(server) = Server::start() else { return };
    let store = store(&server.url());
    store.connect().await.unwrap();
    let blocks =
        include_str!("../../../docs/postgres.md").split("```sql\n").filter_map(|it| it.split_once("```"));
    let blocks: Vec<_> = blocks.map(|it| it.0).filter(|sql| sql.contains("'gold'")).collect();
    let [query, index] = blocks[..] else { panic!("{blocks:?}") };
    server.sql(index);
    let deep = ["[".repeat(100_000), "]".repeat(100_000)].concat();
    let values: [&[u8]; _] = [
        br#"{"z":-0.0,"gold":1001,"name":"a\u0000\\u0000"}"#,
        br#"{"gold":18446744073709551615}"#,
        br#"{"gold":1000}"#,
        br#"{"gold":"NaN"}"#,
        br#"{"gold":"-Infinity"}"#,
        br#"{"gold":{"$some":null}}"#,
        br#"{"gold":1e999999}"#,
        br#""\ud800""#,
        b"\xff\0",
        b"",
        deep.as_bytes(),
    ];
    for (key, value) in (0..).zip(values) {
        commit(&store, part(key, 5, 0, value)).await.unwrap();
        assert_eq!(store.look(&grain(key), "wallet").await.unwrap().value.unwrap(), value);
    }
    let named = GrainId::new(ty(), Key::text("O'Brien @ä").unwrap());
    store.save(write(&named, 5, 0), r#"{"gold":2000}"#.into()).await.unwrap();
    assert_eq!(server.sql(query), "1|18446744073709551615\nO'Brien @ä|2000\n0|1001");
    let plan = server.sql(&format!("set enable_seqscan = off; set enable_sort = off; explain {query}"));
    assert!(plan.contains("players_by_gold") && plan.contains("Index Cond"), "{plan}");
    assert_eq!(server.sql("select value ->> 'name' from millet.states where key = '0'"), "a\u{fffd}\\u0000");

    let key = KeyPart::encode(&[(-2_i64).into(), KeyPart::Text("ä\0b".into()), u64::MAX.into()]);
    let rows = vec![(key, Some("1".into())), (Bytes::from_static(b"\x03\xfe\0"), Some("2".into()))];
    for (key, header) in [(20, TableHeader::Rows(2)), (21, TableHeader::Void)] {
        commit(&store, part(key, 5, 0, header.encode()).with_rows(rows.clone())).await.unwrap();
    }
    let seen = server.sql("select key, row_key, value from millet.table_rows order by value");
    assert_eq!(seen, "20|[-2, \"ä\u{fffd}b\", 18446744073709551615]|1\n20||2");
}

#[tokio::test]
async fn a_query_for_one_player_reads_no_other_keys() {
    let Some(server) = Server::start_with(&["autovacuum=off"]) else { return };
    let store = store(&server.url());
    store.connect().await.unwrap();
    server.sql(
        r"insert into millet.heads select n, 1, false, 't', 's', '\x02' || int8send(n), '', '', '1' from generate_series(1, 10000) n;
        insert into millet.entries select hash, type, slot, key, '', '1' from millet.heads; analyze millet.heads, millet.entries",
    );
    for view in ["states", "table_rows"] {
        let plan = server.sql(&format!(
            "explain select * from millet.{view} where type = 't' and name = 's' and key = '42'"
        ));
        assert!(plan.contains("heads_by_key") && !plan.contains("Seq Scan"), "{plan}");
    }
    // A lifted schema lacks the index.
    server.sql("drop index millet.heads_by_key");
    server.sql(told(&store, "index").await.rsplit('`').nth(1).unwrap());
    assert_eq!(told(&store, "index").await, "");
}

/// The plans are made while the statistics say that the tables are tiny.
#[tokio::test]
async fn a_save_reads_no_other_rows_and_changes_no_index() {
    let Some(server) = Server::start_with(&["autovacuum=off"]) else { return };
    let store = store(&format!("{}?pool_size=1", server.url()));
    let key = |n: u64| KeyPart::encode(&[n.into()]);
    for version in 0..40 {
        let mut rows = vec![(key(version), None), (key(version + 1), Some("1".into()))];
        if version == 1 {
            server.sql("analyze millet.heads, millet.entries");
        } else if version == 20 {
            rows.extend((100..5000).map(|n| (key(n), Some("1".into()))));
            try_join_all((100..400).map(grain).map(async |it| store.open(&it, "wallet", token(5)).await))
                .await
                .unwrap();
        }
        commit(&store, part(1, 5, version, version.to_string()).with_rows(rows)).await.unwrap();
        commit(&store, part(999, 5, version, "plain")).await.unwrap();
        let range = RowRange { limit: 1, is_reverse: version % 2 == 0, ..RowRange::all(&grain(1), "wallet") };
        store.rows(range).await.unwrap();
    }
    drop(store);
    // A connection reports its figures when it ends.
    let figures = "select sum(seq_tup_read + idx_tup_fetch), sum(n_tup_upd - n_tup_hot_upd) from pg_stat_user_tables \
        where relname in ('heads', 'entries') having sum(n_tup_del) = 39";
    let figures = millet_testkit::until_some(
        "it has ended",
        async || Some(server.sql(figures)).filter(|it| !it.is_empty()),
        PATIENCE,
    )
    .await;
    let [read, moved] = [0, 1].map(|at| figures.split('|').nth(at).unwrap().parse::<u32>().unwrap());
    assert!(read < 1000 && moved < 4, "{figures}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_sweep_reads_each_head_a_few_times() {
    let Some(server) = Server::start_with(&["autovacuum=off"]) else { return };
    let store = store(&format!("{}?pool_size=1", server.url()));
    store.connect().await.unwrap();
    // Session 9 has the first 20,000 heads, and session 5 the rest.
    server.sql(
        r"insert into millet.heads (hash, type, slot, key, floor) select n, 't', 's', int8send(n),
            int4send(era) || int4send(1) || int8send(case when n > 20000 then 5 else 9 end) || int4send(0)
            from millet.owner, generate_series(1, 24500) n",
    );
    for removed in [1000, 1000, 1000, 1000, 500, 0] {
        assert_eq!(store.sweep(SessionId(7)).await, Ok(removed));
    }
    drop(store);
    server.until("select n_tup_del = 4500 from pg_stat_user_tables where relname = 'heads'");
    let heads = server.sql("select sum(idx_tup_read) from pg_stat_user_indexes where relname = 'heads'");
    assert!(heads.parse::<u32>().unwrap() < 3 * 24_500, "{heads}");
}
