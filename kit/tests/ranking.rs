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

use std::{cell::Cell, collections::BTreeMap};

use bucket::{BUCKET_SLOTS, Bucket, UNRANKED, push_record, records};
use order::Order;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use tested::{Loader, Ranking};
use tree::Position;

const USERS: u32 = 12_000;

fn name(user: u32) -> String {
    format!("{user}{}", "é ".repeat(user as usize % 4))
}

fn text(records: &[(u32, Position)]) -> String {
    let mut text = String::new();
    records.iter().for_each(|(number, position)| push_record(&mut text, *number, *position));
    text
}

fn check(ranking: &mut Ranking, model: &BTreeMap<u32, Position>) {
    let sorted = BTreeMap::from_iter(model.iter().map(|(user, at)| (*at, name(*user))));
    assert!(ranking.after(0).eq(sorted.iter().map(|(at, user)| (*at, user.as_str()))));
    assert_eq!(ranking.entry_count() as usize, sorted.len());
    assert_eq!(ranking.last_position(), sorted.keys().next_back().copied());
    assert_eq!(ranking.after(u64::MAX).next(), None);
    for (index, (position, user)) in (0_u64..).zip(sorted) {
        let slot = ranking.slot_of(&user).unwrap();
        assert_eq!(ranking.position(slot), position);
        if index.is_multiple_of(32) {
            assert_eq!(ranking.index_of(slot), index);
            assert_eq!(ranking.after(index).next(), Some((position, user.as_str())));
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
        check(&mut ranking, &model);
        if is_undone {
            ranking.roll_back_to(change_count);
            model = before;
            check(&mut ranking, &model);
        } else {
            check(&mut reloaded(&ranking).await, &model);
            // The next round changes runs that no read has sorted.
            ranking = reloaded(&ranking).await;
        }
    }
}

#[tokio::test]
async fn a_load_looks_up_few_positions_and_any_first_use_of_a_run_is_exact() {
    const SLOTS: u32 = 40_000;
    let lookups = Cell::new(0);
    let index = |slot: u32| u64::from(slot * 7_919 % SLOTS);
    let position = |slot| {
        lookups.set(lookups.get() + 1);
        (index(slot) as i64 / 9_000 - 2, index(slot) + 1)
    };
    let mut order = Order::of(SLOTS - 1, position).await;
    order.insert(SLOTS - 1, position);
    assert!(lookups.get() < SLOTS * 3 / 2, "{} lookups", lookups.get());
    assert_eq!(order.index_of(3, position), index(3));
    assert!(order.after(9_000, position).take(8_000).map(index).eq(9_000..17_000));
    order.remove(0, position);
    assert!(order.after(0, position).map(index).eq(1..SLOTS.into()));
}

#[tokio::test]
async fn a_load_orders_scores_of_any_spread() {
    let spreads: [fn(i64) -> i64; 5] = [
        |any| any,
        |any| any >> (any & 63),
        |any| any % 2,
        // A float cannot tell these apart.
        |any| i64::MAX - (any & 2_047),
        |any| [i64::MIN, 0, i64::MAX, any % 1_000][any as usize % 4],
    ];
    let mut random = SmallRng::seed_from_u64(60);
    for (number, spread) in spreads.into_iter().enumerate() {
        let positions = Vec::from_iter((1..=50_000).map(|update| (spread(random.random()), update)));
        let position = |slot: u32| positions[slot as usize];
        let mut order = Order::of(positions.len() as u32, position).await;
        let loaded = Vec::from_iter(order.after(0, position).map(position));
        assert!(loaded.len() == positions.len() && loaded.is_sorted_by(|a, b| a < b), "spread {number}");
    }
}

#[test]
fn records_keep_their_stored_text() {
    let all = [(0, UNRANKED), (31, (-1, 32)), (u32::MAX, (i64::MIN, u64::MAX)), (1, (i64::MAX, 1))];
    let stored = ["000", "O1]1", "||||||3||||||||||||?||||||||||||?", "1{|||||||||||?1"].concat();
    assert_eq!(text(&all), stored);
    assert_eq!(Vec::from_iter(records(&stored)), all.map(Some));
    for malformed in ["00", "00]", "0 0", "00P", "00é", "||||||400", "00||||||||||||@", "00]]]]]]]]]]]]]0"] {
        assert_eq!(records(malformed).next(), Some(None), "{malformed}");
    }
}

#[tokio::test]
async fn a_load_skips_records_that_are_older_than_their_bucket() {
    let mut loader = Loader::new(1);
    let slots = text(&[(3, (-5, 1)), (0, UNRANKED), (3, (7, 2)), (2, (8, 3))]);
    loader.push_bucket(Bucket::decode("adabobcy".into(), &slots).unwrap(), 2).unwrap();
    for (number, record) in (0..).zip([(1, (1, 4)), (0, (9, 5)), (2, (-6, 6)), (3, UNRANKED)]) {
        loader.replay(number, record).unwrap();
    }
    assert_eq!(loader.replay(4, (128, (1, 7))), None);
    let mut ranking = loader.finish(0).await.unwrap();
    assert_eq!(Vec::from_iter(ranking.after(0)), [((-6, 6), "bob"), ((-5, 1), "ada")]);
}

#[tokio::test]
async fn a_damaged_bucket_is_refused_and_the_largest_stays_within_its_bound() {
    for (users, slots) in [("ab", "101"), ("a", "201"), ("é", "101102"), ("a", "10"), ("a", "1 1")] {
        assert!(Bucket::decode(users.into(), slots).is_none(), "{users}: {slots}");
    }
    let mut twice = Loader::new(1);
    twice.push_bucket(Bucket::decode("aa".into(), "101102").unwrap(), 0).unwrap();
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
