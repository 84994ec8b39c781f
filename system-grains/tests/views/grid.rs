//! The grid against a search through all keys, and in a view.

use std::collections::BTreeMap;

use millet::{
    all::*,
    clients::{Grid, Parts},
    testing::{Cluster, json},
};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

use crate::views::hero::{Hero, enter, soon, stays};

const SIGHT: f64 = 50.0;

#[derive(Grain)]
pub struct Meadow {
    #[init(Grid::new(SIGHT))]
    players: Grid<String>,
}

#[millet::grain(name = "game.Meadow", key = int)]
impl Meadow {
    async fn place(&mut self, user: String, x: f64, y: f64) -> CallResult<()> {
        Ok(self.players.insert(user, [x, y])?)
    }

    #[view(room = "everybody")]
    async fn around(&self, ctx: &Ctx<Self>) -> Parts<[f64; 2]> {
        let mut parts = Parts::new(ctx);
        let sights = self.players.iter().map(|(user, at)| (user, self.players.near(at, SIGHT)));
        parts.show_each(sights, |user| self.players.position(user));
        parts
    }
}

#[tokio::test(start_paused = true)]
async fn a_player_sees_others_come_and_go_and_nothing_of_those_far_away() {
    let cluster = Cluster::start(1, |node| node.grain::<Hero>().grain::<Meadow>()).await.unwrap();
    let (meadow, player) = (cluster.get::<Meadow>(0), enter(&cluster, 0, 1).await);
    meadow.place("1".into(), 0.5, 0.5).await.unwrap();
    let mut view = player.watch("game.Meadow/0.around").await.unwrap();
    assert_eq!(soon(view.next()).await, Ok(json!({ "1": [0.5, 0.5] })));

    meadow.place("2".into(), 40.5, 40.5).await.unwrap();
    let refusal = meadow.place("1".into(), f64::NAN, 0.0).await.unwrap_err();
    assert!(refusal.to_string().ends_with("from -1e15 to 1e15"), "{refusal}");
    stays(&mut view).await;

    meadow.place("2".into(), -29.5, 40.5).await.unwrap();
    assert_eq!(soon(view.next()).await, Ok(json!({ "1": [0.5, 0.5], "2": [-29.5, 40.5] })));
    meadow.place("1".into(), 1.5, 0.5).await.unwrap();
    assert_eq!(soon(view.next()).await, Ok(json!({ "1": [1.5, 0.5] })));
}

/// Mostly on the borders of cells and circles, and often extreme.
fn number(random: &mut StdRng) -> f64 {
    let extremes = [0.0, 1e-200, 1e-20, 1e9, 1e15, 2e15, f64::MAX, f64::INFINITY, f64::NAN];
    let size = match random.random_range(0..4_u8) {
        0 => extremes[random.random_range(0..extremes.len())],
        1 => random.random_range(0.0..20.0_f64),
        _ => f64::from(random.random_range(0..6_u8)),
    };
    if random.random_bool(0.3) { -size } else { size }
}

fn is_valid(position: [f64; 2]) -> bool {
    position.iter().all(|coordinate| (-1e15..=1e15).contains(coordinate))
}

/// Closest first, and then by key.
fn brute_force(all: &BTreeMap<u8, [f64; 2]>, [x, y]: [f64; 2], radius: f64) -> Vec<&u8> {
    let squared = |at: &[f64; 2]| (at[0] - x) * (at[0] - x) + (at[1] - y) * (at[1] - y);
    let mut found = Vec::from_iter(all.iter().map(|(key, at)| (key, squared(at))));
    found.retain(|(_, squared)| is_valid([x, y]) && radius >= 0.0 && *squared <= radius * radius);
    found.sort_by(|a, b| a.1.total_cmp(&b.1));
    found.into_iter().map(|(key, _)| key).collect()
}

#[test]
fn any_search_after_any_changes_finds_what_brute_force_finds() {
    for (seed, cell_size) in (0..).zip([f64::MIN_POSITIVE, 1e-6, 0.1, 1.0, 2.5, 7.0, 1e12, f64::MAX]) {
        let random = &mut StdRng::seed_from_u64(seed);
        let (mut grid, mut all) = (Grid::<u8>::new(cell_size), BTreeMap::new());
        for step in 0..1500 {
            let (key, position) = (random.random_range(0..60_u8), [number(random), number(random)]);
            if random.random_bool(0.2) {
                assert_eq!(grid.remove(&key), all.remove(&key));
            } else {
                assert_eq!(grid.insert(key, position).is_ok(), is_valid(position));
                all.extend(is_valid(position).then_some((key, position)));
            }
            assert_eq!((grid.position(&key), grid.len()), (all.get(&key).copied(), all.len()));

            let (center, radius) = ([number(random), number(random)], number(random));
            let (mut expected, count) = (brute_force(&all, center, radius), random.random_range(0..20_usize));
            let closest = &expected[..count.min(expected.len())];
            assert_eq!(grid.nearest(center, radius, count), closest, "seed {seed}, step {step}");
            let mut found = Vec::from_iter(grid.near(center, radius));
            found.sort();
            expected.sort();
            assert_eq!(found, expected, "seed {seed}, step {step}");
        }
        assert_eq!(BTreeMap::from_iter(grid.iter().map(|(key, at)| (*key, at))), all);
    }
}

#[test]
fn a_cell_size_must_be_finite_and_positive() {
    for size in [0.0, -1.0, f64::NAN, f64::INFINITY] {
        assert!(std::panic::catch_unwind(|| Grid::<u8>::new(size)).is_err(), "{size}");
    }
}
