//! `milletctl history` against real nodes, on both stores. The member that it asks hosts no heroes.

use std::{fs, sync::atomic::Ordering};

use millet_test_postgres::Server;
use millet_testkit::{ran_in_own_process, until_ok};

use super::{
    commands::{LIMIT, Realm},
    hero::{HAS_HISTORY, HeroService},
};

/// Finds the heroes that a method has changed, and puts one back.
async fn trace_and_restore(database: &str) -> Realm {
    HAS_HISTORY.store(true, Ordering::Relaxed);
    let mut realm = Realm::new();
    for _ in 0..2 {
        realm.add(database).await;
    }
    until_ok("the store has tables", async || realm.nodes[1].stored::<HeroService>().erase(1).await, LIMIT)
        .await;
    for (key, gold) in [(1, 10), (1, 20), (2, 20)] {
        realm.earn(key, gold, 1).await;
    }
    realm.nodes[1].get::<HeroService>(3).redeem(500).await.expect("an answer");
    assert_eq!(realm.run("history find game.Hero --method earn --from 1h --keys", 0, "").await, "1\n2\n");
    for (typed, exit, says) in [
        ("history find game.Hero --method ern", 0, r#""earn", "redeem""#),
        ("history show game.Hero/1 --before 3 --state gold -o jsonl", 0, r#""json":"10""#),
        ("history diff game.Hero/1 --change 3 -o jsonl", 0, r#""30""#),
        ("history show game.Hero/1 --before 3 --state glod", 2, "there are: bag, born, gold"),
        ("history restore game.Hero/1 --at 31d", 2, "keeps its history for 30d"),
        ("history restore game.Hero/1 --before 9", 2, "has the changes 1 to 3"),
        ("history restore game.Hero/3 --before 2", 1, "--one-sided"),
        ("history restore game.Hero/3 --before 2 --dry-run", 1, "--one-sided"),
        ("history restore game.Hero/1 --before 3 --dry-run", 0, "item 1"),
        ("data export game.Hero/1 --to one.jsonl", 0, "3 states, 2 rows"),
        ("history restore game.Hero/1 --before 3", 0, "--before 4 undoes that"),
    ] {
        realm.run(typed, exit, says).await;
    }
    assert_eq!((realm.earn(1, 0, 0).await, realm.earn(3, 0, 0).await), ((10, 1), (500, 0)));
    for typed in [
        "data import one.jsonl --overwrite",
        "grain state set game.Hero/1 gold 7 --any-version",
        "grain state clear game.Hero/1 bag --any-version",
        "data import one.jsonl --replace",
        "history restore game.Hero/1 --before 7",
    ] {
        realm.run(typed, 0, "").await;
    }
    assert_eq!(realm.earn(1, 0, 0).await, (7, 2));
    let methods = realm.run("history list game.Hero/1 --columns method", 0, "").await.replace('\n', " ");
    assert_eq!(
        methods,
        "METHOD (restore) (import) (operator) (operator) (import) (restore) earn earn (being activated) "
    );

    // One number changes in a state of 10 KB. The grain need not be able to load it.
    for level in [9, 10] {
        let levels =
            (0..500).map(|id| format!(r#"{{"id":{id},"level":{}}}"#, if id == 250 { level } else { 1 }));
        let json = format!("[{}]", Vec::from_iter(levels).join(","));
        assert!(json.len() > 10_000);
        fs::write(realm.dir.path().join("large.json"), json).expect("a file");
        realm.run("grain state set game.Hero/4 gold @large.json --unread --any-version", 0, "").await;
    }
    realm.run("history diff game.Hero/4 --change 2", 0, "[250].level").await;
    realm.run("history restore game.Hero/4 --before 2", 1, "could not load").await;
    realm.run("data erase game.Hero/1", 0, "").await;
    realm.run("history list game.Hero/1", 0, "nothing found").await;
    realm
}

/// Shows G13.
#[tokio::test(flavor = "multi_thread")]
async fn h1_operators_trace_and_restore_a_grain_and_their_own_writes_are_recorded() {
    if ran_in_own_process() {
        return;
    }
    trace_and_restore("").await.stop(0).await;
}

/// Shows G13.
#[tokio::test(flavor = "multi_thread")]
async fn h2_history_works_on_postgres_where_one_number_in_10_kb_takes_at_most_300_bytes() {
    if ran_in_own_process() {
        return;
    }
    let Some(server) = Server::start_with(&["fsync=on"]) else { return };
    let mut realm = trace_and_restore(&server.url()).await;
    let rows = "from millet.table_rows where name = 'millet.history'";
    let bytes = server.sql(&format!(
        "select length(bytes) + length(row_key::text) {rows} and key = '4' and row_key->>1 = '2'"
    ));
    assert!(bytes.trim().parse::<usize>().unwrap() <= 300, "{bytes}");
    assert_eq!(server.sql(&format!("select string_agg(distinct key, ',') {rows}")).trim(), "2,3,4");
    let page = include_str!("../../../docs/history.md");
    let query = page.split("```sql\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    assert!(server.sql(query).trim().starts_with("2|"));
    realm.stop(0).await;
}
