//! A spatial index for views by watcher: which keys are near a position. It is a plain collection, and knows neither
//! grains nor views.

use std::{borrow::Borrow, collections::BTreeMap, fmt, hash::Hash};

use millet_core::{CallError, map::HashMap};

/// The largest coordinate. Up to it an `f64` holds every integer, and no squared distance overflows.
const EXTENT: f64 = 1e15;

/// Row and column.
type Cell = (i64, i64);

/// Keys with positions on a plane, in square cells. Only cells that hold a key use memory or time.
///
/// It is not stored: fill it when its grain is activated. docs/clients/grid.md has an example.
#[derive(Clone, Debug)]
pub struct Grid<K> {
    cell_size: f64,
    /// None is empty.
    cells: BTreeMap<Cell, Vec<(K, [f64; 2])>>,
    /// Each key's cell, and its index there.
    slots: HashMap<K, (Cell, usize)>,
}

/// A position that a [`Grid`] has refused. `?` turns it into the text error of a `CallResult`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BadPosition;

impl<K: Clone + Eq + Hash> Grid<K> {
    /// An empty grid. `cell_size` affects speed and order, never which keys are found. Use the usual radius of a search.
    ///
    /// # Panics
    /// Unless `cell_size` is finite and above zero.
    #[track_caller]
    pub fn new(cell_size: f64) -> Self {
        assert!(
            cell_size.is_finite() && cell_size > 0.0,
            "a grid's cell size must be finite and above 0, not {cell_size}"
        );
        Self { cell_size, cells: BTreeMap::new(), slots: HashMap::default() }
    }

    /// Adds the key at `[x, y]`, or moves it there.
    ///
    /// # Errors
    /// A coordinate is NaN or beyond ±10^15. The grid is then unchanged.
    pub fn insert(&mut self, key: K, position: [f64; 2]) -> Result<(), BadPosition> {
        if !is_valid(position) {
            return Err(BadPosition);
        }
        let cell = self.cell_of(position);
        if let Some(&(old, index)) = self.slots.get(&key)
            && old == cell
            && let Some(entries) = self.cells.get_mut(&cell)
        {
            entries[index].1 = position;
            return Ok(());
        }
        self.remove(&key);
        let entries = self.cells.entry(cell).or_default();
        self.slots.insert(key.clone(), (cell, entries.len()));
        entries.push((key, position));
        Ok(())
    }

    /// Removes the key, and returns where it was.
    pub fn remove<Q: Eq + Hash + ?Sized>(&mut self, key: &Q) -> Option<[f64; 2]>
    where
        K: Borrow<Q>,
    {
        let (cell, index) = self.slots.remove(key)?;
        let entries = self.cells.get_mut(&cell)?;
        let (_, position) = entries.swap_remove(index);
        if let Some((swapped, _)) = entries.get(index) {
            self.slots.insert(swapped.clone(), (cell, index));
        }
        if entries.is_empty() {
            self.cells.remove(&cell);
        } else if entries.len() < entries.capacity() / 4 {
            // Otherwise a crowd would leave its memory in each cell that it walks through.
            entries.shrink_to(2 * entries.len());
        }
        Some(position)
    }

    /// Where the key is.
    pub fn position<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<[f64; 2]>
    where
        K: Borrow<Q>,
    {
        let (cell, index) = self.slots.get(key)?;
        Some(self.cells.get(cell)?[*index].1)
    }

    /// The keys that are at most `radius` from `center`, each once. The same changes of a grid give the same order.
    ///
    /// It finds nothing if the radius is negative or NaN, or if [`insert`](Self::insert) would refuse the center. No
    /// radius, not even an infinite one, makes it visit a key twice or an empty cell at all.
    pub fn near(&self, center: [f64; 2], radius: f64) -> impl Iterator<Item = &K> {
        self.within(center, radius).map(|(key, _)| key)
    }

    /// The closest `count` keys of [`near`](Self::near), closest first. It bounds what a player in a crowd is sent.
    pub fn nearest(&self, center: [f64; 2], radius: f64, count: usize) -> Vec<&K>
    where
        K: Ord,
    {
        // Ties go to the lower key, so that keys at one spot do not take turns in a view.
        let order = |a: &(&K, f64), b: &(&K, f64)| a.1.total_cmp(&b.1).then_with(|| K::cmp(a.0, b.0));
        let mut found = Vec::from_iter(self.within(center, radius));
        if count < found.len() {
            found.select_nth_unstable_by(count, order);
            found.truncate(count);
        }
        found.sort_unstable_by(order);
        found.into_iter().map(|(key, _)| key).collect()
    }

    /// All keys with their positions.
    pub fn iter(&self) -> impl Iterator<Item = (&K, [f64; 2])> {
        self.cells.values().flatten().map(|(key, position)| (key, *position))
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// Whether it has no key.
    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// The keys in the circle, with their squared distances.
    fn within(&self, center: [f64; 2], radius: f64) -> impl Iterator<Item = (&K, f64)> {
        // Rounding and underflow can make a distance seem shorter than it is. The margin covers both.
        let reach = radius * (1.0 + 1e-9) + 1e-150;
        let corner = |by: f64| self.cell_of(center.map(|coordinate| coordinate + by));
        let cells =
            (is_valid(center) && radius >= 0.0).then(|| self.cells_between(corner(-reach), corner(reach)));
        cells.into_iter().flatten().flatten().filter_map(move |(key, [x, y])| {
            let (dx, dy) = (x - center[0], y - center[1]);
            let squared = dx * dx + dy * dy;
            (squared <= radius * radius).then_some((key, squared))
        })
    }

    /// The occupied cells of a rectangle. It seeks past those beside it, at most twice for each occupied row.
    fn cells_between(&self, first: Cell, last: Cell) -> impl Iterator<Item = &[(K, [f64; 2])]> {
        let mut rest = self.cells.range(first..=last);
        std::iter::from_fn(move || {
            loop {
                let (&(row, column), entries) = rest.next()?;
                if (first.1..=last.1).contains(&column) {
                    return Some(entries.as_slice());
                }
                // The range ends at `last`, so a cell to the right of the rectangle is not in its last row.
                rest = self.cells.range((row + i64::from(column > last.1), first.1)..=last);
            }
        })
    }

    /// The casts saturate, so the outermost cells hold whatever lies beyond them.
    fn cell_of(&self, [x, y]: [f64; 2]) -> Cell {
        ((y / self.cell_size).floor() as i64, (x / self.cell_size).floor() as i64)
    }
}

#[inline]
fn is_valid([x, y]: [f64; 2]) -> bool {
    x.abs() <= EXTENT && y.abs() <= EXTENT
}

impl fmt::Display for BadPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "each coordinate of a position must be a number from -{EXTENT:e} to {EXTENT:e}")
    }
}

impl std::error::Error for BadPosition {}

impl From<BadPosition> for CallError<String> {
    fn from(error: BadPosition) -> Self {
        Self::App(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crowd_leaves_no_memory_in_the_cells_that_it_has_crossed() {
        let mut grid = Grid::new(1.0);
        for x in 0..40_i32 {
            // One key stays behind in every second cell.
            (x / 2..200).for_each(|key| grid.insert(key, [x.into(), 0.0]).unwrap());
        }
        assert_eq!(grid.cells.len(), 20);
        assert!(grid.cells.values().map(Vec::capacity).sum::<usize>() <= 4 * grid.len());
    }
}
