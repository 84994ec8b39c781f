//! The pure parts of a board against a sorted map: changes, rollbacks and loads.

#[path = "../src/rank/bucket.rs"]
mod bucket;
#[path = "../src/rank/order.rs"]
mod order;
#[path = "../src/rank/ranking.rs"]
mod tested;
mod tree {
    pub type Position = (i64, u64);
}

use std::collections::BTreeMap;

use bucket::{BUCKET_SLOTS, Bucket, UNRANKED};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use tested::{Loader, Ranking};
use tree::Position;

const USERS: u32 = 12_000;

fn name(user: u32) -> String {
    format!("{user}{}", "é ".repeat(user as usize % 4))
}

fn check(ranking: &Ranking, model: &BTreeMap<u32, Position>) {
    let (sorted, order) = (BTreeMap::from_iter(model.iter().map(|(user, at)| (*at, *user))), ranking.order());
    let slots = Vec::from_iter(order.after(0));
    assert_eq!((order.entry_count() as usize, slots.len()), (sorted.len(), sorted.len()));
    assert_eq!((order.last(), order.after(u64::MAX).next()), (slots.last().copied(), None));
    for (index, ((position, user), slot)) in (0_u64..).zip(sorted.into_iter().zip(slots)) {
        assert_eq!((ranking.slot_of(&name(user)), ranking.position(slot)), (Some(slot), position));
        if index.is_multiple_of(32) {
            assert_eq!((order.index_of(slot, position), order.after(index).next()), (index, Some(slot)));
        }
    }
}

async fn reloaded(ranking: &Ranking) -> Ranking {
    let mut loader = Loader::new(0);
    for number in 0..USERS.div_ceil(BUCKET_SLOTS as u32) {
        let (users, slots) = ranking.bucket(number).encode();
        loader.push_bucket(Bucket::decode(users, &slots).unwrap(), 0).unwrap();
    }
    loader.finish(ranking.change_count()).await.unwrap()
}

#[tokio::test]
async fn a_ranking_equals_a_sorted_map_through_rollbacks_and_loads() {
    let (mut ranking, mut model) = (Ranking::default(), BTreeMap::new());
    let (mut random, mut update) = (SmallRng::seed_from_u64(60), 0);
    // How many of 100 users each round removes, and whether it is rolled back.
    let rounds =
        [(0, true), (0, false), (100, true), (10, false), (90, false), (30, true), (100, false), (50, false)];
    for (removals, is_undone) in rounds {
        ranking.keep_changes();
        let (before, change_count, low) =
            (model.clone(), ranking.change_count(), random.random_range(-99..99));
        for user in 0..USERS {
            let slot = ranking.slot_of(&name(user));
            assert_eq!(slot.is_some(), model.remove(&user).is_some());
            if random.random_range(0..100) >= removals {
                update += 1;
                let slot = slot.unwrap_or_else(|| ranking.add_user(&name(user)));
                model.insert(user, (low + random.random_range(0..99), update));
                ranking.set_position(slot, model[&user]);
            } else if let Some(slot) = slot {
                ranking.remove_user(slot);
            }
        }
        check(&ranking, &model);
        if is_undone {
            ranking.roll_back_to(change_count);
            model = before;
        } else {
            ranking = reloaded(&ranking).await;
        }
        check(&ranking, &model);
    }
}

#[tokio::test]
async fn a_load_skips_records_that_are_older_than_their_bucket() {
    let mut loader = Loader::new(1);
    loader.push_bucket(Bucket::decode("adabobcy".into(), "3 -5 1 0 0 0 3 7 2 2 8 3 ").unwrap(), 2).unwrap();
    for (number, record) in (0..).zip([(1, (1, 4)), (0, (9, 5)), (2, (-6, 6)), (3, UNRANKED)]) {
        loader.replay(number, record).unwrap();
    }
    assert_eq!(loader.replay(4, (128, (1, 7))), None);
    let ranking = loader.finish(0).await.unwrap();
    let entries = ranking.order().after(0).map(|slot| (ranking.user(slot), ranking.position(slot)));
    assert_eq!(Vec::from_iter(entries), [("bob", (-6, 6)), ("ada", (-5, 1))]);
}

#[tokio::test]
async fn a_damaged_bucket_is_refused_and_the_largest_stays_within_its_bound() {
    for (users, slots) in
        [("ab", "1 0 1"), ("a", "2 0 1"), ("é", "1 0 1 1 0 2"), ("a", "1 0"), ("a", "1 x 1")]
    {
        assert!(Bucket::decode(users.into(), slots).is_none(), "{users}: {slots}");
    }
    let mut twice = Loader::new(1);
    twice.push_bucket(Bucket::decode("aa".into(), "1 0 1 1 0 2").unwrap(), 0).unwrap();
    assert!(twice.finish(0).await.is_none());

    let mut bucket = Bucket::default();
    for at in 0..BUCKET_SLOTS {
        bucket.set_user(at, &"\u{1}".repeat(255));
        bucket.set_position(at, (i64::MIN, u64::MAX));
    }
    assert_eq!(
        serde_json::json!(bucket.encode()).to_string().len(),
        bucket.max_stored_bytes() + r#"["",""]"#.len()
    );
}
