//! The cases of scans, and of a store whose data moves away.

use std::ops::Bound;

use millet_core::{
    GrainId, GrainType, Key, ShardId,
    store::{Floors, MoveSource, RowRange, Scan, Scanned, StateStore, StoreError, Stored, Write},
};

use super::{
    bytes,
    commits::{commit, look, save},
    grain, stored,
    tables::row,
    token, ty, write,
};

pub(super) async fn states_are_scanned_in_the_order_of_their_keys(s: &impl StateStore) {
    let texts = ["10", "B", "a", "a b", "ä"].map(|text| Key::text(text).expect("a good key"));
    let keys = [&[2, 10, u64::MAX].map(Key::Int)[..], &texts].concat();
    let (writer, opener) = (token(5, 1), token(6, 1));
    let other = GrainId::new(GrainType::new("suite.Other").expect("a good name"), 3);
    let states = keys.iter().rev().map(|key| (GrainId::new(ty(), key.clone()), "profile"));
    for (grain, slot) in states.chain([(grain(3), "zoo"), (other.clone(), "profile"), (other, "bag")]) {
        s.save(Write { slot, ..write(&grain, writer, 0) }, bytes("v")).await.expect("free");
    }
    assert_eq!(s.slots(&ty()).await.expect("readable"), ["profile", "zoo"]);

    let all = || Scan::all(&ty(), "profile");
    let mut from = Bound::Unbounded;
    for (n, expected) in keys.chunks(2).enumerate() {
        let page = s.scan(Scan { from, limit: 2, wants_values: false, ..all() }).await.expect("readable");
        assert_eq!(page.items.iter().map(|state| state.key.clone()).collect::<Vec<_>>(), expected);
        assert_eq!((&page.items[0].stored, page.has_more), (&stored(1, ""), n < 3));
        from = Bound::Excluded(expected[1].clone());
    }
    for key in [10, 11] {
        s.open(&grain(key), "profile", opener).await.expect("higher");
    }
    let page = s.scan(Scan { from: Bound::Included(Key::Int(10)), ..all() }).await.expect("readable");
    let expected =
        Scanned { key: Key::Int(10), stored: stored(1, "v"), floor: opener.epoch, writer: writer.epoch };
    assert_eq!(page.items[0], expected);
    assert_eq!((&page.items[1].key, &page.items[1].stored), (&Key::Int(11), &Stored::default()));
}

/// Runs the cases for a store that can be sealed, each on a fresh store.
///
/// # Panics
/// At the first thing the store does wrong.
pub async fn run_move_source<S: MoveSource>(make: impl AsyncFn() -> S) {
    let (g, t, shard) = (grain(1), token(5, 1), ShardId(3));
    let empty = make().await;
    empty.open(&g, "profile", t).await.expect("free");
    assert_eq!(empty.type_ids().await, Ok(vec![]));
    assert_eq!(empty.seal("first", true).await, Ok(Some("first".into())), "floors are no data");

    let s = &make().await;
    commit(s, [save(1, 0, "a").with_rows(vec![row("k", "v")])]).await.expect("free");
    assert_eq!(s.seal("first", true).await, Ok(None));
    s.open_shard(&ty(), shard, t.epoch.grant, t.session).await.expect("not sealed");
    for (target, only_if_empty) in [("first", false), ("second", false), ("second", true)] {
        assert_eq!(s.seal(target, only_if_empty).await, Ok(Some("first".into())));
    }
    for answer in [
        s.open(&g, "profile", t).await.map(drop),
        s.load(&g, "profile", shard, t).await.map(drop),
        s.open_shard(&ty(), shard, t.epoch.grant, t.session).await,
        s.save(write(&g, t, 1), bytes("b")).await.map(drop),
        commit(s, [save(1, 1, "b")]).await,
    ] {
        assert_eq!(answer, Err(StoreError::Moved("first".into())));
    }
    assert_eq!(look(s, 1).await, stored(1, "a"));
    assert_eq!(s.rows(RowRange::all(&g, "profile")).await.expect("readable").rows.items.len(), 1);
    assert_eq!(s.type_ids().await, Ok(vec![ty().id()]));
    assert_eq!(s.floors(&ty()).await, Ok(Floors { generation: 1, shards: vec![(shard, t.epoch.grant)] }));
}
