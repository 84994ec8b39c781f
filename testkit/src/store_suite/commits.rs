//! The cases of `StateStore::commit` (G8). Grain 1 has the token of session 5, and grain 2 that of session 7.

use millet_core::{
    ShardId,
    store::{Change, Commit, Part, StateStore, StoreError, Stored, Version, Write},
};

use super::{assert_fenced, bytes, grain, join, stored, token, ty, write};

/// Rounds of each race.
const RACES: u32 = 32;

/// Runs the cases for a store that implements `commit`, each on a fresh store.
///
/// # Panics
/// At the first thing the store does wrong.
pub async fn run_commits<S: StateStore>(make: impl AsyncFn() -> S) {
    g8_all_parts_are_stored_once_however_often_they_come(&make().await).await;
    g8_the_widest_transaction_is_stored(&make().await).await;
    g8_one_refused_part_refuses_all(&make().await).await;
    g8_a_part_that_only_checks_refuses_too(&make().await).await;
    g8_commits_that_were_handed_over_each_have_their_own_outcome(&make().await).await;
    g8_no_commit_lands_behind_the_load_of_a_shards_new_owner(&make().await).await;
}

pub(super) fn part(key: u64, version: u64, change: Change) -> Part {
    Part::new(write(&grain(key), token(3 + 2 * key, 1), version), change)
}

pub(super) fn save(key: u64, version: u64, value: &'static str) -> Part {
    part(key, version, Change::Save(bytes(value)))
}

pub(super) async fn commit(s: &impl StateStore, parts: impl Into<Vec<Part>>) -> Result<(), StoreError> {
    s.commit(Commit::new(parts.into()).expect("a valid commit")).await
}

pub(super) async fn look(s: &impl StateStore, key: u64) -> Stored {
    s.look(&grain(key), "profile").await.expect("readable")
}

async fn g8_all_parts_are_stored_once_however_often_they_come(s: &impl StateStore) {
    for _ in 0..2 {
        assert_eq!(commit(s, [save(1, 0, "a"), save(2, 0, "b")]).await, Ok(()));
        assert_eq!([look(s, 1).await, look(s, 2).await], [stored(1, "a"), stored(1, "b")]);
    }
    assert_eq!(s.save(save(1, 0, "a").write(), bytes("a")).await, Ok(Version(1)), "a part, repeated alone");
    assert_fenced("a token below a commit's", s.save(write(&grain(2), token(6, 1), 1), bytes("late")).await);
    assert_eq!(commit(s, [save(1, 1, ""), part(2, 1, Change::Clear)]).await, Ok(()));
    assert_eq!(look(s, 1).await, stored(2, ""));
    assert_eq!(look(s, 2).await.value, None);
}

async fn g8_the_widest_transaction_is_stored(s: &impl StateStore) {
    let last = millet_core::limits::TRANSACTION_PARTS as u64;
    assert_eq!(commit(s, Vec::from_iter((1..=last).map(|key| save(key, 0, "a")))).await, Ok(()));
    assert_eq!([look(s, 1).await, look(s, last).await], [stored(1, "a"), stored(1, "a")]);
}

pub(super) async fn g8_one_refused_part_refuses_all(s: &impl StateStore) {
    commit(s, [save(2, 0, "b")]).await.expect("free");
    // A wrong version, and then a part that is stored already beside one that is not.
    for given in [4, 0] {
        let answer = commit(s, [save(1, 0, "a"), save(2, given, "b")]).await;
        assert_eq!(answer, Err(StoreError::Version { given: Version(given), stored: Version(1) }));
        assert_eq!(look(s, 1).await, Stored::default(), "a refused commit writes nothing");
    }
    s.open(&grain(2), "profile", token(9, 1)).await.expect("higher");
    assert_fenced("a commit with a fenced part", commit(s, [save(1, 0, "a"), save(2, 1, "c")]).await);
    assert_eq!([look(s, 1).await, look(s, 2).await], [Stored::default(), stored(1, "b")]);
}

async fn g8_a_part_that_only_checks_refuses_too(s: &impl StateStore) {
    let check = |version| part(2, version, Change::Check);
    assert_eq!(commit(s, [save(1, 0, "a"), check(0)]).await, Ok(()));
    assert_eq!(look(s, 2).await, Stored::default(), "a check writes nothing");
    commit(s, [save(2, 0, "b")]).await.expect("free");
    assert_eq!(commit(s, [save(1, 0, "a"), check(0)]).await, Ok(()), "the repeat of a stored commit");
    let stale = Err(StoreError::Version { given: Version(0), stored: Version(1) });
    assert_eq!(commit(s, [save(1, 1, "c"), check(0)]).await, stale);
    assert_eq!(commit(s, [check(0)]).await, stale);
    s.open(&grain(2), "profile", token(9, 1)).await.expect("higher");
    assert_fenced("a commit whose reader is fenced", commit(s, [save(1, 1, "c"), check(1)]).await);
    assert_eq!(look(s, 1).await, stored(1, "a"));
}

/// As transactions commit: each grain has its own session and shard.
async fn g8_commits_that_were_handed_over_each_have_their_own_outcome(s: &impl StateStore) {
    let handed = |key: u32, version, value| {
        let own = save(key.into(), version, value);
        Part::new(Write { shard: Some(ShardId(key)), ..own.write() }, own.change().clone()).handed_over(s)
    };
    let check = |key, version| handed(key, version, "").to_check();
    commit(s, [1, 2, 3, 4, 5, 6].map(|key| save(key, 0, "a"))).await.expect("free");
    assert_eq!(commit(s, [check(1, 1), check(2, 1), check(9, 0)]).await, Ok(()));
    assert_eq!([look(s, 1).await, look(s, 9).await], [stored(1, "a"), Stored::default()]);

    let new = token(99, 1);
    s.open_shard(&ty(), ShardId(4), new.epoch.grant, new.session).await.expect("higher");
    assert_fenced("checks of which one has lost its shard", commit(s, [check(1, 1), check(4, 1)]).await);
    let pair = |a, b| commit(s, [handed(a, 1, "b"), handed(b, 1, "b")]);
    let (good, fenced) = join(pair(3, 1), pair(2, 4)).await;
    assert_eq!(good, Ok(()));
    assert_fenced("a pair of which one has lost its shard", fenced);
    for (key, version, value) in [(1, 2, "b"), (2, 1, "a"), (3, 2, "b"), (4, 1, "a")] {
        assert_eq!(look(s, key).await, stored(version, value));
    }
    let crossed = |read, changed| commit(s, [check(read, 1), handed(changed, 1, "b")]);
    let (first, second) = join(crossed(5, 6), crossed(6, 5)).await;
    assert!(first.is_ok() != second.is_ok(), "each changes what the other has read: {first:?}, {second:?}");
}

/// A store that reads the shard's floor without locking it loses this race.
async fn g8_no_commit_lands_behind_the_load_of_a_shards_new_owner(s: &impl StateStore) {
    let (old, new) = (token(5, 1), token(9, 1));
    for round in 0..RACES {
        let (g, shard) = (grain(round.into()), ShardId(round));
        s.open_shard(&ty(), shard, old.epoch.grant, old.session).await.expect("free");
        let part = |slot| {
            Part::new(Write { slot, shard: Some(shard), ..write(&g, old, 0) }, Change::Save(bytes("old")))
        };
        let late = commit(s, ["a", "b"].map(part));
        let takeover = async {
            s.open_shard(&ty(), shard, new.epoch.grant, new.session).await.expect("higher");
            [s.load(&g, "a", shard, new).await, s.load(&g, "b", shard, new).await]
        };
        let (answer, loaded) = if round % 2 == 0 {
            join(late, takeover).await
        } else {
            let (loaded, answer) = join(takeover, late).await;
            (answer, loaded)
        };
        assert_eq!(loaded[0], loaded[1], "the new owner has loaded half a commit");
        assert_eq!(loaded[0], s.look(&g, "a").await, "a commit has landed behind the load");
        if !matches!(answer, Err(StoreError::Unknown(_))) {
            assert_eq!(answer.is_ok(), loaded[0] == Ok(stored(1, "old")), "{answer:?}");
        }
    }
}
