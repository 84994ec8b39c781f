//! A counted B+ tree whose nodes are rows of two paged tables. A branch knows how many entries are below each child,
//! so finding a rank reads one node on each level. A change rewrites one path, in the turn's commit.

use std::mem::take;

use millet::{RowValue, all::*};
use serde::{Deserialize, Serialize};

const DAMAGED: &str = "the board's tables disagree; restore the board from a backup, or erase it";

/// An entry's sort key: its score in ascending form, then the number of its update. No two are equal.
pub(super) type Position = (i64, u64);
/// A season, and a node's id in it.
type NodeKey = (u64, u64);

/// A position and its user. Like [`Child`] it is a tuple, because field names would double the stored size.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Entry(pub Position, pub String);

/// The first position in a node, the number of entries below it, and its id.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Child(Position, u64, u64);

/// The top of one season's tree.
#[derive(Serialize, Deserialize)]
pub(super) struct Root {
    pub season: u64,
    children: Vec<Child>,
    /// Levels of branches between the root and the leaves.
    height: usize,
    fanout: usize,
    last_id: u64,
}

/// The nodes of all seasons of a board.
pub(super) struct Nodes {
    pub branches: PagedTable<NodeKey, Vec<Child>>,
    pub leaves: PagedTable<NodeKey, Vec<Entry>>,
}

/// Where a change has happened.
pub(super) struct Edited {
    /// The number of entries before it.
    pub index: u64,
    pub leaf: u64,
}

impl Root {
    pub fn new(season: u64, fanout: usize) -> Self {
        Self { season, children: Vec::new(), height: 0, fanout, last_id: 0 }
    }

    pub fn entry_count(&self) -> u64 {
        count(&self.children)
    }

    /// Whether this position is the tree's first, or behind it.
    pub fn covers(&self, position: Position) -> bool {
        self.children.first().is_some_and(|first| first.entry_count() > 0 && first.position() <= position)
    }

    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

impl Nodes {
    /// The number of entries before this stored position.
    pub async fn index_of(&self, root: &Root, position: Position) -> Result<u64, PlatformError> {
        let (leaf, before) = self.find_leaf(root, |branch, _| child_for(branch, position)).await?;
        let at = leaf.binary_search_by_key(&position, Item::position).map_err(|_| damaged())?;
        Ok(before + at as u64)
    }

    /// Up to `limit` entries, from the one with this index on.
    pub async fn entries(&self, root: &Root, first: u64, limit: usize) -> Result<Vec<Entry>, PlatformError> {
        let (mut entries, mut next) = (Vec::new(), first);
        while entries.len() < limit && next < root.entry_count() {
            let (leaf, before) =
                self.find_leaf(root, |branch, before| child_at(branch, next - before)).await?;
            let rest =
                leaf.get((next - before) as usize..).filter(|rest| !rest.is_empty()).ok_or_else(damaged)?;
            entries.extend_from_slice(rest);
            next += rest.len() as u64;
        }
        entries.truncate(limit);
        Ok(entries)
    }

    pub async fn insert(&mut self, root: &mut Root, entry: Entry) -> Result<Edited, PlatformError> {
        if root.children.is_empty() {
            let id = root.new_id();
            self.leaves.insert((root.season, id), Vec::new()).await?;
            root.children.push(Child(entry.position(), 0, id));
        }
        self.edit(root, entry.position(), |leaf, at| leaf.insert(at, entry)).await
    }

    pub async fn remove(&mut self, root: &mut Root, position: Position) -> Result<Edited, PlatformError> {
        self.edit(root, position, |leaf, at| assert!(leaf.remove(at).position() == position, "{DAMAGED}"))
            .await
    }

    /// Descends to the children that `choose` picks. Returns the leaf, and the number of entries before it.
    async fn find_leaf(
        &self,
        root: &Root,
        choose: impl Fn(&[Child], u64) -> usize,
    ) -> Result<(Vec<Entry>, u64), PlatformError> {
        let mut before = 0;
        let mut descend = |branch: &[Child]| {
            let at = choose(branch, before);
            before += count(&branch[..at]);
            branch.get(at).map(|child| (root.season, child.id())).ok_or_else(damaged)
        };
        let mut key = descend(&root.children)?;
        for _ in 0..root.height {
            key = descend(&self.branches.get(&key).await?.ok_or_else(damaged)?)?;
        }
        Ok((self.leaves.get(&key).await?.ok_or_else(damaged)?, before))
    }

    /// Takes the nodes of a path out of their rows, changes the leaf, and puts them back from the bottom up.
    ///
    /// Half of this must never be stored. So it uses only the tables' `&mut` methods, whose failure discards the turn,
    /// and it panics at a missing row, where an `Err` would keep the changes.
    async fn edit(
        &mut self,
        root: &mut Root,
        position: Position,
        change: impl FnOnce(&mut Vec<Entry>, usize),
    ) -> Result<Edited, PlatformError> {
        let (mut path, mut branch) = (Vec::new(), take(&mut root.children));
        let mut at = child_for(&branch, position);
        let mut before = count(&branch[..at]);
        for _ in 0..root.height {
            let below = take(self.branches.get_mut(&(root.season, branch[at].id())).await?.expect(DAMAGED));
            path.push((branch, at));
            (at, branch) = (child_for(&below, position), below);
            before += count(&branch[..at]);
        }
        let leaf_id = branch[at].id();
        let mut leaf = take(self.leaves.get_mut(&(root.season, leaf_id)).await?.expect(DAMAGED));
        let offset = leaf.partition_point(|entry| entry.position() < position);
        change(&mut leaf, offset);

        put_back(&mut self.leaves, root, leaf, &mut branch, at).await?;
        while let Some((mut parent, at)) = path.pop() {
            put_back(&mut self.branches, root, branch, &mut parent, at).await?;
            branch = parent;
        }
        self.put_root_back(root, branch).await?;
        Ok(Edited { index: before + offset as u64, leaf: leaf_id })
    }

    /// Adds a level if the root is too large, and removes one if it has a single branch.
    async fn put_root_back(
        &mut self,
        root: &mut Root,
        mut children: Vec<Child>,
    ) -> Result<(), PlatformError> {
        if children.len() > root.fanout {
            let mut above = vec![Child::of(root.new_id(), &children)];
            put_back(&mut self.branches, root, children, &mut above, 0).await?;
            children = above;
            root.height += 1;
        } else if children.len() == 1 && root.height > 0 {
            children = self.branches.remove(&(root.season, children[0].id())).await?.expect(DAMAGED);
            root.height -= 1;
        }
        root.children = children;
        Ok(())
    }
}

/// Stores `node` as the child `at` of `parent`. It merges with a neighbour below a quarter full, and splits above full.
async fn put_back<T: Item>(
    table: &mut PagedTable<NodeKey, Vec<T>>,
    root: &mut Root,
    mut node: Vec<T>,
    parent: &mut Vec<Child>,
    mut at: usize,
) -> Result<(), PlatformError> {
    let id = parent[at].id();
    if node.len() < root.fanout / 4 && parent.len() > 1 {
        let (neighbour, offset) = if at > 0 { (at - 1, 0) } else { (1, node.len()) };
        let items = table.remove(&(root.season, parent.remove(neighbour).id())).await?.expect(DAMAGED);
        node.splice(offset..offset, items);
        at = at.min(neighbour);
    }
    if node.len() > root.fanout {
        let (upper_id, upper) = (root.new_id(), node.split_off(node.len() / 2));
        parent.insert(at + 1, Child::of(upper_id, &upper));
        table.insert_unread((root.season, upper_id), upper);
    }
    parent[at] = Child::of(id, &node);
    table.insert((root.season, id), node).await.map(drop)
}

/// The child in which a position is, or belongs.
fn child_for(branch: &[Child], position: Position) -> usize {
    branch.partition_point(|child| child.position() <= position).saturating_sub(1)
}

/// The child that has the branch's entry with this index.
fn child_at(branch: &[Child], index: u64) -> usize {
    let mut end = 0;
    let ends_before = |child: &&Child| {
        end += child.entry_count();
        end <= index
    };
    branch.iter().take_while(ends_before).count()
}

fn count(items: &[impl Item]) -> u64 {
    items.iter().map(Item::entry_count).sum()
}

pub(super) fn damaged() -> PlatformError {
    ErrorKind::Unavailable { what: DAMAGED.into() }.into()
}

/// What a node is a list of.
trait Item: RowValue + Clone {
    fn position(&self) -> Position;
    fn entry_count(&self) -> u64;
}

impl Item for Entry {
    fn position(&self) -> Position {
        self.0
    }
    fn entry_count(&self) -> u64 {
        1
    }
}

impl Item for Child {
    fn position(&self) -> Position {
        self.0
    }
    fn entry_count(&self) -> u64 {
        self.1
    }
}

impl Child {
    fn of(id: u64, node: &[impl Item]) -> Self {
        Self(node.first().map(Item::position).unwrap_or_default(), count(node), id)
    }

    fn id(&self) -> u64 {
        self.2
    }
}
