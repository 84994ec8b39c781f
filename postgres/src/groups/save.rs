//! The optimistic fast path of a commit, through the procedures `save_all`, `save_listed` and `save_with_items`.
//!
//! They write a whole group with set-based SQL, and store all or nothing. If a commit does not
//! fit, the group is sent again without it. `link` passes that commit to the general path (`commit`) for its outcome.

use std::collections::{BTreeMap, BTreeSet};

use millet_core::{
    sabotage,
    store::{Budget, Change, Commit, Outgoing, Part, TableHeader, listing},
};

use super::{
    columns::{Columns, each},
    commit::state,
    queue::{Answers, Operation},
};
use crate::{
    codec,
    connection::{Argument, column},
    error::Failure,
    pool::Pool,
};

/// The most attempts for a group. Each leaves out the commits that have stopped an earlier one.
const TRIES: usize = 2;

/// A commit that tries the fast path.
pub(crate) struct Save(pub(crate) Commit);

/// The parts of a group in the order of their locks, and the index of each one's commit.
struct Parts<'a> {
    all: Vec<&'a Part>,
    commits: Vec<usize>,
}

impl Operation for Save {
    /// Whether it was stored now. If not, it has changed nothing.
    type Output = bool;

    fn bytes(&self) -> usize {
        self.0.bytes()
    }

    /// Its parts are sorted with those of the others.
    fn lock_order(&self) -> impl Ord {}

    async fn send(pool: &Pool, group: &[&Self]) -> Answers<bool> {
        let mut left: Vec<_> = group.iter().map(|save| Some(&save.0)).collect();
        for _ in 0..TRIES {
            let unfit = try_all(pool, &left).await?;
            if unfit.is_empty() {
                return Ok(left.iter().map(|commit| Ok(commit.is_some())).collect());
            }
            unfit.into_iter().for_each(|at| left[at] = None);
        }
        Ok(vec![Ok(false); group.len()])
    }
}

/// Stores all commits, or none. Returns the indexes of those that have stopped it.
async fn try_all(pool: &Pool, group: &[Option<&Commit>]) -> Result<BTreeSet<usize>, Failure> {
    let (mut columns, parts) = (Columns::default(), Parts::of(group));
    if parts.all.is_empty() {
        return Ok(BTreeSet::new());
    }
    parts.all.iter().for_each(|part| columns.push_write(pool.facts.era, part.write()));
    sabotage!(P1, columns.locks.clear());
    let changes: [&dyn Argument; _] = [
        &each(&parts.all, |part| part.write().version.0.cast_signed()),
        &each(&parts.all, |part| *part.change() != Change::Check),
        &each(&parts.all, |part| part.value().map(|value| &value[..])),
    ];
    let heads = [&columns.tokens()[..], &columns.states(), &changes].concat();
    let ((taken_parts, taken), (sent_parts, sent, rooms)) = (parts.items(Part::taken), parts.messages(group));
    let has_rows = parts.all.iter().any(|part| !part.rows().is_empty());
    let has_items =
        !taken.is_empty() || !sent.is_empty() || parts.all.iter().any(|part| !part.table_rows().is_empty());
    let kept = if has_rows && !has_items { parts.kept_indexes() } else { Vec::new() };
    let is_covered = |part| kept_by(part).next().is_some() && kept_by(part).all(|id| kept.contains(&id));
    let (row_parts, rows) = parts.items(|part| if is_covered(part) { &[] } else { part.rows() });
    let row_columns: [&dyn Argument; _] =
        [&row_parts, &each(&rows, |(key, _)| &key[..]), &each(&rows, |(_, value)| value.as_deref())];
    let row = if !has_rows && !has_items {
        pool.call("call @.save_all(..)", &heads).await?
    } else if !has_items {
        pool.call("call @.save_listed(..)", &[&heads[..], &row_columns, &[&kept]].concat()).await?
    } else {
        let items: [&dyn Argument; _] = [
            &taken_parts,
            &each(&taken, |id| codec::message_id(*id)),
            &sent_parts,
            &each(&sent, |message| message.to.ty.as_str()),
            &each(&sent, |message| codec::key(&message.to.key)),
            &each(&sent, |message| codec::hash(&message.to)),
            &each(&sent, |message| message.due_ms.cast_signed()),
            &each(&sent, |message| &message.body[..]),
            &rooms,
        ];
        pool.call("call @.save_with_items(..)", &[&heads[..], &row_columns, &items].concat()).await?
    };
    let commit_of = |position: i32| parts.commits.get(usize::try_from(position - 1).ok()?).copied();
    let unfit = column::<Vec<i32>>(&row, "unfit")?.into_iter().map(commit_of).collect::<Option<_>>();
    unfit.ok_or_else(|| Failure::Broken("an answer names a part that was not sent".into()))
}

/// The indexes in which the save of a plain state keeps its entries.
fn kept_by(part: &Part) -> impl Iterator<Item = i64> {
    let is_plain = || part.value().is_some_and(|value| TableHeader::decode(value).is_none());
    let ids = match part.rows() {
        [(key, Some(ids))] if key == listing::SAME && is_plain() => &ids[..],
        _ => &[],
    };
    ids.as_chunks().0.iter().copied().map(i64::from_be_bytes)
}

impl<'a> Parts<'a> {
    fn of(group: &[Option<&'a Commit>]) -> Self {
        let mut parts = Vec::with_capacity(group.len());
        for (at, commit) in group.iter().enumerate() {
            parts.extend(commit.iter().flat_map(|commit| commit.parts()).map(|part| (part, at)));
        }
        parts.sort_by_key(|(part, _)| state(part));
        let (all, commits) = parts.into_iter().unzip();
        Self { all, commits }
    }

    /// The items of one kind, and the position of each one's part.
    fn items<T: 'a>(&self, of: impl Fn(&'a Part) -> &'a [T]) -> (Vec<i32>, Vec<&'a T>) {
        (1..)
            .zip(&self.all)
            .flat_map(|(position, part)| of(part).iter().map(move |item| (position, item)))
            .unzip()
    }

    /// The ids of the indexes in which no part changes an entry, as far as any part says so.
    fn kept_indexes(&self) -> Vec<i64> {
        let mut states = Vec::<(&Part, Vec<i64>)>::new();
        for part in self.all.iter().filter(|part| *part.change() != Change::Check) {
            let is_alike = |other: &Part| {
                other.write().slot == part.write().slot && other.write().grain.ty == part.write().grain.ty
            };
            let kept = || kept_by(part);
            match states.iter_mut().find(|(first, _)| is_alike(first)) {
                Some((_, ids)) => ids.retain(|id| kept().any(|own| own == *id)),
                None => states.push((part, kept().collect())),
            }
        }
        states.into_iter().flat_map(|(_, ids)| ids).collect()
    }

    /// The messages in their own order, each with the position of a part of its commit. A commit's first message to an
    /// inbox budget that it grows also has the room that the group's earlier messages leave there.
    fn messages(&self, group: &[Option<&'a Commit>]) -> (Vec<i32>, Vec<&'a Outgoing>, Vec<Option<i64>>) {
        let mut positions = vec![0; group.len()];
        (1..).zip(&self.commits).for_each(|(position, at)| positions[*at] = position);
        let (mut all, mut rooms) = (Vec::new(), BTreeMap::new());
        for (commit, position) in group.iter().zip(positions) {
            let Some(commit) = commit else { continue };
            let mut growing = commit.growing_budgets();
            for message in commit.parts().iter().flat_map(Part::sent) {
                for budget in
                    [Budget::Immediate, Budget::Timed].into_iter().filter(|b| b.counts(message.due_ms))
                {
                    let room = rooms.entry((&message.to, budget)).or_insert(budget.limit() as i64);
                    if budget == Budget::of(message.due_ms) {
                        all.push((
                            position,
                            message,
                            growing.remove(&(&message.to, budget)).then_some(*room),
                        ));
                    }
                    *room -= 1;
                }
            }
        }
        all.into_iter().collect()
    }
}
