//! The move from the built-in store, for which the memory store stands.

use std::{cell::Cell, ops::Bound, sync::Arc};

use bytes::Bytes;
use futures::future::join_all;
use millet_core::{
    GrainId, GrainType, MemoryStore, SessionId,
    store::{
        Change, Database as _, MessageId, MovePhase, MoveProgress, Outgoing, Part, RowChange, RowRange, Scan,
        StateStore, StoreError, Version, erase,
    },
};
use millet_postgres::PostgresStore;
use millet_test_postgres::Server;
use millet_testkit::{until_async, until_ok, until_some};

use crate::{rig::*, tap::Tap};

fn row(n: u64) -> RowChange {
    (n.to_be_bytes().to_vec().into(), Some(n.to_string().into()))
}

fn message(to: u64, n: u64) -> Outgoing {
    Outgoing { to: grain(to), due_ms: 0, body: n.to_string().into() }
}

async fn finish(store: &PostgresStore, types: &[GrainType]) -> Result<MoveProgress, StoreError> {
    let step = async || match store.move_some(types).await {
        Ok(MoveProgress { phase: MovePhase::Moving, .. }) | Err(StoreError::Unavailable(_)) => None,
        end => Some(end),
    };
    until_some("the move ends", step, PATIENCE).await
}

/// All states, and the rows and messages of the first grains.
async fn contents(store: &dyn StateStore) -> Result<Vec<Bytes>, StoreError> {
    let (mut all, mut scan) = (Vec::new(), Scan { limit: 50, ..Scan::all(&ty(), "wallet") });
    while let states @ [.., last] = &store.scan(scan.clone()).await?.items[..] {
        all.extend(states.iter().map(|state| format!("{state:?}").into()));
        scan.from = Bound::Excluded(last.key.clone());
    }
    for grain in (0..10).map(grain) {
        let (mut range, mut from) = (RowRange::all(&grain, "wallet"), MessageId::default());
        while let rows @ [.., (last, _)] = &store.rows(range.clone()).await?.rows.items[..] {
            all.extend(rows.iter().flat_map(|(key, value)| [key.clone(), value.clone()]));
            range.skip_past(last);
        }
        while let messages @ [.., last] = &store.inbox(&grain, from, usize::MAX).await?.items[..] {
            all.extend(messages.iter().map(|message| message.body.clone()));
            from.number = last.id.number + 1;
        }
    }
    Ok(all)
}

#[tokio::test]
async fn writers_on_two_nodes_notice_nothing_of_a_move_on_any_server() {
    let Some(server) = AnyServer::find() else { return };
    let url = server.new_schema();
    let [built_in, model] = [(); 2].map(|()| Arc::new(MemoryStore::new()));
    let forgotten = GrainId::new(GrainType::new("game.Forgotten").unwrap(), 1);
    for store in [&built_in, &model] {
        open_shard(store, 5).await.unwrap();
        store.save(write(&forgotten, 5, 0), "old".into()).await.unwrap();
        for key in 0..200 {
            let (rows, sent) = if key == 0 { (5000, 1100) } else { (3, 1) };
            let sent = (0..sent).map(|n| message(key, n)).collect();
            commit(store, part(key, 5, 0, "t").with_rows((0..rows).map(row).collect()).with_sent(sent))
                .await
                .unwrap();
        }
    }
    let nodes = [(); 3].map(|()| node(&url, "one", &built_in, deps()));
    for node in &nodes {
        assert_eq!(node.connect().await, Ok(MovePhase::Waiting));
    }
    let (is_over, commits) = (Cell::new(false), Cell::new(0));
    let writers = join_all((0..6).map(async |key| {
        for version in (1..).take_while(|_| !is_over.get()) {
            let rows = vec![(row(version).0, None), row(9000 + version)];
            let part = part(key, 5, version, "t").with_rows(rows).with_sent(vec![message(key, version)]);
            let attempt = async || match commit(&nodes[key as usize % 2], part.clone()).await {
                Err(StoreError::Unavailable(_)) => None,
                answer => Some(answer),
            };
            until_some("it is answered", attempt, PATIENCE).await.unwrap();
            let seen = nodes[2].look(&grain(key), "wallet").await.unwrap();
            assert_eq!(seen.version, Version(version + 1), "a node that only reads follows too");
            commit(&model, part).await.unwrap();
            commits.set(commits.get() + 1);
            tokio::task::yield_now().await;
        }
    }));
    let mover = async {
        let load = async |before| {
            until_async("more is written", async || commits.get() > before + 20, PATIENCE).await
        };
        assert_eq!(nodes[0].move_some(&[ty()]).await.unwrap().phase, MovePhase::Moving);
        load(commits.get()).await;
        refused(commit(&nodes[1], part(999, 4, 0, "below the shard's floor")).await, "Fenced");
        refused(finish(&nodes[0], &[ty()]).await, &format!("{:016x}", forgotten.ty.id()));
        assert_eq!(finish(&nodes[1], &[ty(), forgotten.ty.clone()]).await.unwrap().state_count, 201);
        load(commits.get()).await;
        is_over.set(true);
    };
    tokio::join!(writers, mover);
    assert!(nodes.iter().all(|node| node.stats().resets == 0));
    let expected = contents(&*model).await.unwrap();

    // A cluster that was restored from a backup of before the move.
    commit(&model, part(7, 5, 1, "stale")).await.unwrap();
    assert!(contents(&*store(&url)).await.unwrap() == expected);
    refused(node(&url, "two", &model, deps()).adopt("one").await, "new cluster on empty disks");
    commit(&model, part(7, 5, 2, "not sealed")).await.unwrap();
    let restored = node(&url, "three", &Arc::default(), deps());
    restored.adopt("one").await.unwrap();
    assert_eq!(value(&restored, 7).await, "t");
    assert_eq!(restored.due(0, None, 999).await.unwrap().items.len(), 200);
    assert_eq!(restored.look(&forgotten, "wallet").await.unwrap().value.unwrap(), "old");
    server.clean().await;
}

#[tokio::test]
async fn an_interrupted_move_goes_on_and_a_slow_copier_brings_nothing_back() {
    let Some(mut server) = Server::start() else { return };
    let (url, built_in) = (server.url(), Arc::new(MemoryStore::new()));
    for key in 0..150 {
        let rows = (0..if key == 100 { 4000 } else { 1 }).map(row).collect();
        let sent = Vec::from_iter((key < 2).then(|| message(key, 0)));
        commit(&built_in, part(key, 5, 0, "t").with_rows(rows).with_sent(sent)).await.unwrap();
    }
    let fast = node(&url, "one", &built_in, deps());
    built_in.oldest_living(SessionId(6));
    fast.move_some(&[]).await.unwrap();
    refused(fast.open(&grain(999), "wallet", token(5)).await, "SessionEnded");
    refused(node(&url, "two", &Arc::default(), deps()).adopt("one").await, "has not ended");
    // Each has read the built-in store, and is about to write.
    let slow_copier = async |key| {
        let (tap, deps) = Tap::new("copy_pages", usize::MAX);
        let (slow, grain) = (node(&url, "one", &built_in, deps), grain(key));
        let of_inbox = (slow.clone(), grain.clone());
        let rows = tokio::spawn(async move { slow.rows(RowRange::all(&grain, "wallet")).await.map(drop) });
        tap.paused(1).await;
        let inbox =
            tokio::spawn(
                async move { of_inbox.0.inbox(&of_inbox.1, MessageId::default(), 9).await.map(drop) },
            );
        tap.paused(1).await;
        let grain = crate::rig::grain(key);
        commit(
            &fast,
            Part::new(write(&grain, 6 + key as u32, 1), Change::Clear).with_rows(vec![(row(0).0, None)]),
        )
        .await
        .unwrap();
        assert_eq!(erase(&*fast, &grain, None, token(6 + key as u32)).await.unwrap().message_count, 1);
        async move || {
            tap.pass(9);
            join_all([rows, inbox]).await
        }
    };
    let left = "select count(*) from (select key from millet.heads where value is not null \
        union all select key from millet.entries union all select key from millet.messages) t \
        where (millet.key_parts(key) -> 0)::int < 2";
    let resume = slow_copier(0).await;
    assert_eq!(fast.sweep(SessionId(7)).await, Ok(0));
    resume().await;
    assert_eq!(server.sql(left), "0");
    let page = fast.scan(Scan { limit: 3, ..Scan::all(&ty(), "wallet") }).await.unwrap();
    assert_eq!(
        page.items.iter().map(|it| it.stored.value.is_some()).collect::<Vec<_>>(),
        [false, true, true]
    );

    // The server crashes within the large table.
    let (tap, tapped) = Tap::new("copy_pages", usize::MAX);
    let mover = node(&url, "one", &built_in, tapped);
    let copying = tokio::spawn(async move { while mover.look(&grain(100), "wallet").await.is_err() {} });
    tap.pass(2);
    tap.paused(3).await;
    copying.abort();
    server.restart();
    until_ok("it is back", async || fast.connect().await, PATIENCE).await;
    assert_eq!(server.sql("select count(*) from millet.entries"), "2048");
    assert_eq!(server.sql("select count(*) from millet.table_rows"), "0");

    // This copier wakes after the move has ended, and the sweep has removed all traces.
    let resume = slow_copier(1).await;
    let (tap, tapped) = Tap::new("set_cursor", usize::MAX);
    let mover = node(&url, "one", &built_in, tapped);
    tap.pass(2);
    tokio::select! {
        () = tap.paused(3) => assert_eq!(server.sql("select millet.key_parts(key) from millet.move_cursors where not is_done"), "[63]"),
        end = async { finish(&mover, &[ty()]).await } => panic!("{end:?}"),
    }
    let progress = finish(&fast, &[ty()]).await.unwrap();
    assert_eq!((progress.state_count, progress.row_count), (150, 4149));
    assert_eq!([fast.sweep(SessionId(9)).await, fast.sweep(SessionId(9)).await], [Ok(4), Ok(0)]);
    resume().await;
    assert_eq!([server.sql(left), server.sql("select count(*) from millet.table_rows")], ["0", "4147"]);
}
