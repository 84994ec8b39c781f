//! What operators do with indexes. It needs only the store, so any node can do it.

use millet_core::{
    ErrorKind, GrainType, Key,
    store::{
        StoreError,
        index::{IndexStore, Phase, Registration},
        listing::MARK,
    },
};

use super::{
    notes::Notes,
    position::{self, Span},
    query::Target,
};
use crate::Node;

/// How often a change is tried while a fill keeps changing the registration.
const TRIES: usize = 64;

/// One version of an index.
#[derive(Clone, Debug)]
pub struct Status {
    /// What a query needs, with the index's name.
    pub target: Target,
    /// The stored name of its state or table.
    pub state: String,
    /// The version that the program has given it.
    pub version: u32,
    /// Whether its keys must be claimed.
    pub is_unique: bool,
    /// Whether it is being filled, ready, or being dropped.
    pub phase: Phase,
    /// The states and rows that its last fill has read.
    pub read_count: u64,
    /// The grain that its fill has reached.
    pub reached: Option<Key>,
    /// The first grains whose entries are missing. Queries are refused while there are any.
    pub marked: Vec<Key>,
    /// When a node that has it has last said so, in milliseconds since 1970. They do so every hour.
    pub used_ms: u64,
}

/// The indexes of a type, by name and version.
///
/// Cancel safety: only reads.
pub async fn list(node: &Node, ty: &GrainType) -> Result<Vec<Status>, ErrorKind> {
    let (store, mut all) = (store(node)?, Vec::new());
    for stored in registrations(store, ty).await? {
        let Notes { name, version, is_unique, used_ms, after, read_count, filler: _ } = Notes::of(&stored);
        let target = Target { ty: ty.clone(), id: stored.id, name };
        let marks = store.read(target.range(&Span::default(), 1)?).await.map_err(unavailable)?.marks;
        let marks = marks.iter().filter(|mark| mark[0] == MARK);
        let mut marked = Vec::from_iter(marks.filter_map(|mark| Some(position::owner(&mark.slice(1..))?.0)));
        marked.dedup();
        let (state, phase, reached) = (stored.slot, stored.phase, after.map(|after| after.grain));
        all.push(Status { target, state, version, is_unique, phase, read_count, reached, marked, used_ms });
    }
    all.sort_by(|a, b| (&a.target.name, a.version).cmp(&(&b.target.name, b.version)));
    Ok(all)
}

/// The index of this name: the given version, or else the highest.
///
/// # Errors
/// `BadArgument` names the indexes that the type has.
///
/// Cancel safety: only reads.
pub async fn find(
    node: &Node,
    ty: &GrainType,
    name: &str,
    version: Option<u32>,
) -> Result<Target, ErrorKind> {
    let all = registrations(store(node)?, ty).await?;
    let all = Vec::from_iter(all.iter().map(|stored| (stored, Notes::of(stored))));
    let fitting =
        all.iter().filter(|(_, notes)| notes.name == name && version.is_none_or(|own| own == notes.version));
    let found =
        fitting.max_by_key(|(stored, notes)| (stored.phase != Phase::Dropping, notes.version, notes.used_ms));
    found.map(|(stored, _)| Target { ty: ty.clone(), id: stored.id, name: name.into() }).ok_or_else(|| {
        let known = Vec::from_iter(
            all.iter().map(|(_, notes)| format!("{} (version {})", notes.name, notes.version)),
        );
        let known = if known.is_empty() { "none".into() } else { known.join(", ") };
        ErrorKind::BadArgument { why: format!("{ty} has no index {name:?} of that version; it has: {known}") }
    })
}

/// Has an index filled again. Queries are refused until that is done.
///
/// Cancel safety: the fill may have begun or not.
pub async fn refill(node: &Node, index: &Target) -> Result<(), ErrorKind> {
    set_phase(node, index, Phase::Filling).await
}

/// Removes a part of an index, and returns whether it is gone. A host that has the index fills it again.
///
/// Cancel safety: the removal may have begun or not.
pub async fn drop_some(node: &Node, index: &Target) -> Result<bool, ErrorKind> {
    set_phase(node, index, Phase::Dropping).await?;
    store(node)?.purge(&index.ty, index.id).await.map_err(unavailable)
}

async fn set_phase(node: &Node, index: &Target, phase: Phase) -> Result<(), ErrorKind> {
    let store = store(node)?;
    for _ in 0..TRIES {
        let mut all = registrations(store, &index.ty).await?.into_iter();
        let Some(stored) = all.find(|stored| stored.id == index.id && stored.phase != Phase::Dropping) else {
            return Ok(());
        };
        let notes = Notes { after: None, read_count: 0, filler: 0, ..Notes::of(&stored) };
        if store.update(notes.update((&index.ty, &stored), phase, Vec::new())).await.map_err(unavailable)? {
            node.index_wakeup.notify_waiters();
            return Ok(());
        }
    }
    Err(ErrorKind::Unavailable {
        what: format!("the index {} is being filled; try again when that is done", index.name),
    })
}

fn store(node: &Node) -> Result<IndexStore<'_>, ErrorKind> {
    node.store().map(|store| IndexStore(&**store)).map_err(|what| ErrorKind::Unavailable { what })
}

/// A store that has never had an index may not know the request.
async fn registrations(store: IndexStore<'_>, ty: &GrainType) -> Result<Vec<Registration>, ErrorKind> {
    match store.list(ty).await {
        Err(StoreError::Unsupported(_)) => Ok(Vec::new()),
        all => all.map_err(unavailable),
    }
}

fn unavailable(error: StoreError) -> ErrorKind {
    ErrorKind::Unavailable { what: error.to_string() }
}
