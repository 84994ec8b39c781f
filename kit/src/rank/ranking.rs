//! A season's entries in memory. Pure. Each user has a numbered slot, which a hash table and the order refer to.
//!
//! A rollback restores only states and tables. So changes are counted, the count is stored, and the last turn's changes
//! can be undone down to the stored count.

use std::{collections::BTreeSet, hash::BuildHasher, ops::Range};

use hashbrown::{HashTable, hash_table::Entry};
use millet::core::map::Seeded;

use super::{
    bucket::{BUCKET_SLOTS, Bucket, UNRANKED},
    order::{Order, yield_now},
    tree::Position,
};

/// A table that grows hashes all its users again. With several, no turn does that for the whole board.
const TABLES: usize = 256;
/// A load lets other grains run after a table with more users.
const YIELD_USERS: usize = 1_000;
/// Room that the undo list keeps between turns: enough for one score.
const KEPT_UNDOS: usize = 4;

pub(super) struct Ranking {
    buckets: Vec<Bucket>,
    by_user: Vec<HashTable<u32>>,
    hasher: Seeded,
    free: BTreeSet<u32>,
    order: Order,
    change_count: u64,
    undos: Vec<Undo>,
}

/// What a slot had before a change.
enum Undo {
    User(u32, String),
    Position(u32, Position),
}

/// Builds a ranking from its buckets and then its journal. `None` from a method means that these disagree.
pub(super) struct Loader {
    ranking: Ranking,
    /// For each bucket, the number of the first record that it lacks.
    as_of: Vec<u64>,
    /// The hashes and slots of each table. Filling one table at a time keeps it in the processor's cache.
    users: Vec<Vec<(u32, u32)>>,
}

impl Default for Ranking {
    fn default() -> Self {
        Self {
            buckets: Vec::new(),
            by_user: vec![HashTable::new(); TABLES],
            hasher: Seeded::default(),
            free: BTreeSet::new(),
            order: Order::default(),
            change_count: 0,
            undos: Vec::new(),
        }
    }
}

impl Ranking {
    pub fn change_count(&self) -> u64 {
        self.change_count
    }

    pub fn entry_count(&self) -> u64 {
        self.order.entry_count()
    }

    /// The number of entries before this one, which must not be `UNRANKED`.
    pub fn index_of(&mut self, slot: u32) -> u64 {
        self.order.index_of(slot, |slot| position_in(&self.buckets, slot))
    }

    /// The entries after the first `skip`.
    pub fn after(&mut self, skip: u64) -> impl Iterator<Item = (Position, &str)> {
        let slots = self.order.after(skip, |slot| position_in(&self.buckets, slot));
        slots.map(|slot| (position_in(&self.buckets, slot), user_in(&self.buckets, slot)))
    }

    pub fn last_position(&mut self) -> Option<Position> {
        Some(self.after(self.entry_count().checked_sub(1)?).next()?.0)
    }

    pub fn bucket(&self, number: u32) -> &Bucket {
        &self.buckets[number as usize]
    }

    pub fn slot_of(&self, user: &str) -> Option<u32> {
        let hash = hash(&self.hasher, user);
        self.by_user[table_for(hash)].find(spread(hash), |slot| self.user(*slot) == user).copied()
    }

    /// Empty for a free slot.
    pub fn user(&self, slot: u32) -> &str {
        user_in(&self.buckets, slot)
    }

    pub fn position(&self, slot: u32) -> Position {
        position_in(&self.buckets, slot)
    }

    /// Gives a new user the lowest free slot, so buckets come into use in their order.
    pub fn add_user(&mut self, user: &str) -> u32 {
        if self.free.is_empty() {
            let slots = self.push_bucket(Bucket::default()).expect("a season has fewer than 2^32 users");
            self.free.extend(slots);
        }
        let slot = *self.free.first().expect("a new bucket has free slots");
        self.note(Undo::User(slot, String::new()));
        self.write_user(slot, user);
        slot
    }

    pub fn remove_user(&mut self, slot: u32) {
        self.set_position(slot, UNRANKED);
        self.note(Undo::User(slot, self.user(slot).to_owned()));
        self.write_user(slot, "");
    }

    pub fn set_position(&mut self, slot: u32, position: Position) {
        self.note(Undo::Position(slot, self.position(slot)));
        self.write_position(slot, position);
    }

    /// Undoes all changes but the first `change_count`.
    ///
    /// # Panics
    /// If one of them is final. That ends the activation, and the next one loads what is stored.
    pub fn roll_back_to(&mut self, change_count: u64) {
        while self.change_count != change_count {
            match self.undos.pop().expect("only the last turn is rolled back") {
                Undo::User(slot, user) => self.write_user(slot, &user),
                Undo::Position(slot, position) => self.write_position(slot, position),
            }
            self.change_count -= 1;
        }
    }

    /// Makes the changes so far final.
    pub fn keep_changes(&mut self) {
        self.undos.clear();
        self.undos.shrink_to(KEPT_UNDOS);
    }

    fn note(&mut self, undo: Undo) {
        self.undos.push(undo);
        self.change_count += 1;
    }

    fn write_user(&mut self, slot: u32, user: &str) {
        if !self.free.remove(&slot) {
            let hash = hash(&self.hasher, self.user(slot));
            let entry = self.by_user[table_for(hash)].find_entry(spread(hash), |other| *other == slot);
            entry.expect("a slot is free or in its table").remove();
        }
        let (bucket, at) = split(slot);
        self.buckets[bucket].set_user(at, user);
        if user.is_empty() {
            self.free.insert(slot);
        } else {
            let rehash = |other: &u32| spread(hash(&self.hasher, user_in(&self.buckets, *other)));
            let hash = hash(&self.hasher, user);
            self.by_user[table_for(hash)].insert_unique(spread(hash), slot, rehash);
        }
    }

    fn write_position(&mut self, slot: u32, position: Position) {
        let ((bucket, at), old) = (split(slot), self.position(slot));
        if old != UNRANKED {
            self.order.remove(slot, |slot| position_in(&self.buckets, slot));
        }
        self.buckets[bucket].set_position(at, position);
        if position != UNRANKED {
            self.order.insert(slot, |slot| position_in(&self.buckets, slot));
        }
    }

    /// Returns its slots.
    fn push_bucket(&mut self, bucket: Bucket) -> Option<Range<u32>> {
        self.buckets.push(bucket);
        let end = u32::try_from(self.buckets.len() * BUCKET_SLOTS).ok()?;
        Some(end - BUCKET_SLOTS as u32..end)
    }
}

impl Loader {
    pub fn new(bucket_count: usize) -> Self {
        // With room for a table that gets more than its share.
        let users =
            (0..TABLES).map(|_| Vec::with_capacity(bucket_count * BUCKET_SLOTS / (TABLES - 1))).collect();
        Self { ranking: Ranking::default(), as_of: Vec::new(), users }
    }

    /// Takes the next bucket, which has the effect of the first `as_of` records.
    pub fn push_bucket(&mut self, bucket: Bucket, as_of: u64) -> Option<()> {
        self.as_of.push(as_of);
        for slot in self.ranking.push_bucket(bucket)? {
            match self.ranking.user(slot) {
                "" => _ = self.ranking.free.insert(slot),
                user => {
                    let hash = hash(&self.ranking.hasher, user);
                    self.users[table_for(hash)].push((hash, slot));
                }
            }
        }
        Some(())
    }

    /// Takes the record with this number. One that is older than its bucket may be of the slot's former user.
    pub fn replay(&mut self, number: u64, (slot, position): (u32, Position)) -> Option<()> {
        let (bucket, at) = split(slot);
        if number >= *self.as_of.get(bucket)? {
            self.ranking.buckets[bucket].set_position(at, position);
        }
        Some(())
    }

    pub async fn finish(self, change_count: u64) -> Option<Ranking> {
        let (mut ranking, slot_count) = (self.ranking, self.as_of.len() * BUCKET_SLOTS);
        ranking.free.iter().all(|slot| ranking.position(*slot) == UNRANKED).then_some(())?;
        for (table, users) in self.users.into_iter().enumerate() {
            ranking.by_user[table] = table_of(&users, &ranking.buckets)?;
            if users.len() > YIELD_USERS {
                yield_now().await;
            }
        }
        let order = Order::of(slot_count as u32, |slot| ranking.position(slot)).await;
        Some(Ranking { order, change_count, ..ranking })
    }
}

/// Takes hashes and slots. `None` if a user has two.
fn table_of(users: &[(u32, u32)], buckets: &[Bucket]) -> Option<HashTable<u32>> {
    // It first holds indexes into `users`. So hashes are compared before ids, which miss the processor's cache.
    let mut table = HashTable::with_capacity(users.len());
    for (index, &(hash, slot)) in (0..).zip(users) {
        let is_same = |other: &u32| {
            let (other_hash, other_slot) = users[*other as usize];
            other_hash == hash && user_in(buckets, other_slot) == user_in(buckets, slot)
        };
        let entry = table.entry(spread(hash), is_same, |other| spread(users[*other as usize].0));
        let Entry::Vacant(entry) = entry else { return None };
        entry.insert(index);
    }
    table.iter_mut().for_each(|index| *index = users[*index as usize].1);
    Some(table)
}

fn hash(hasher: &Seeded, user: &str) -> u32 {
    hasher.hash_one(user) as u32
}

fn table_for(hash: u32) -> usize {
    hash as usize % TABLES
}

/// A table uses the lowest and the highest bits of 64. The odd factor fills both from the bits that have not chosen it.
fn spread(hash: u32) -> u64 {
    u64::from(hash / TABLES as u32).wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

fn split(slot: u32) -> (usize, usize) {
    (slot as usize / BUCKET_SLOTS, slot as usize % BUCKET_SLOTS)
}

fn user_in(buckets: &[Bucket], slot: u32) -> &str {
    let (bucket, at) = split(slot);
    buckets[bucket].user(at)
}

fn position_in(buckets: &[Bucket], slot: u32) -> Position {
    let (bucket, at) = split(slot);
    buckets[bucket].position(at)
}
