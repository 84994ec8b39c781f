//! The general path of a commit: encodes a group for the procedure `commit_all`, which gives each its own outcome.

use millet_core::{
    GrainId, sabotage,
    store::{Budget, Change, Commit, Outgoing, Part, StoreError, Version},
};

use super::{
    columns::{Columns, admitted, each, ends},
    queue::{Answers, Operation},
};
use crate::{
    codec::{self, Era},
    connection::{Argument, column},
    pool::Pool,
};

/// The fixed size that each part, row or message adds to its bytes. It bounds the work of one statement.
const ITEM_BYTES: usize = 256;

/// A part, with the floor and the version that the server has found.
type Found<'a> = (&'a Part, (Option<&'a [u8]>, i64));

impl Operation for Commit {
    type Output = ();

    fn bytes(&self) -> usize {
        let items = |part: &Part| 1 + part.rows().len() + part.sent().len() + part.taken().len();
        self.parts().iter().map(|part| part.bytes() + items(part) * ITEM_BYTES).sum()
    }

    fn lock_order(&self) -> impl Ord {
        self.parts().iter().map(state).min()
    }

    async fn send(pool: &Pool, group: &[&Self]) -> Answers<()> {
        let (mut columns, era) = (Columns::default(), pool.facts.era);
        let (parts, lock_order) = ordered_parts(group);
        parts.iter().for_each(|part| columns.push_write(era, part.write()));
        sabotage!(P1, columns.locks.clear());
        let rows: Vec<_> = parts.iter().flat_map(|part| part.rows()).collect();
        let taken: Vec<_> = parts.iter().flat_map(|part| part.taken()).collect();
        let (sent, rooms) = messages(group);
        let changes: [&dyn Argument; _] = [
            &each(&parts, |part| part.write().version.0.cast_signed()),
            &each(&parts, |part| *part.change() != Change::Check),
            &each(&parts, |part| part.value().map(|value| &value[..])),
            &ends(&parts, |part| part.rows().len()),
            &ends(&parts, |part| part.taken().len()),
            &ends(group, |commit| commit.parts().len()),
            &ends(group, |commit| commit.parts().iter().map(|part| part.sent().len()).sum()),
            &lock_order,
            &each(&rows, |(key, _)| &key[..]),
            &each(&rows, |(_, value)| value.as_deref()),
            &each(&taken, |id| codec::message_id(*id)),
            &each(&sent, |message| message.to.ty.as_str()),
            &each(&sent, |message| codec::key(&message.to.key)),
            &each(&sent, |message| codec::hash(&message.to)),
            &each(&sent, |message| message.due_ms.cast_signed()),
            &each(&sent, |message| &message.body[..]),
            &rooms,
        ];
        let arguments = [&columns.tokens()[..], &columns.states(), &changes].concat();
        let row = pool.call("call @.commit_all(..)", &arguments).await?;

        let (floors, versions): (Vec<_>, Vec<_>) = (column(&row, "floors")?, column(&row, "versions")?);
        let found: Vec<Found<'_>> = parts.iter().copied().zip(floors.into_iter().zip(versions)).collect();
        let answers = group.iter().zip(column::<Vec<i32>>(&row, "outcomes")?).map(|(commit, outcome)| {
            match usize::try_from(outcome - 1).ok().and_then(|at| sent.get(at)) {
                Some(message) => Err(Budget::of(message.due_ms).refusal(&message.to)),
                None if outcome == 0 => Ok(()),
                None => Err(refusal(era, commit, &found)),
            }
        });
        Ok(answers.collect())
    }
}

/// The state that a part writes. The states' rows in the table `heads` are locked in this order.
pub(super) fn state(part: &Part) -> (&GrainId, &str) {
    (part.write().grain, part.write().slot)
}

/// The parts, commit by commit. If that is not the order of their locks, also their positions in that order (P4).
fn ordered_parts<'a>(group: &[&'a Commit]) -> (Vec<&'a Part>, Vec<i32>) {
    let (mut parts, mut order) = (Vec::<&Part>::new(), Vec::new());
    for commit in group {
        let first = parts.len();
        parts.extend(commit.parts());
        parts[first..].sort_by_key(|part| state(part));
    }
    if !parts.is_sorted_by_key(|part| state(part)) {
        order.extend(1..=parts.len() as i32);
        order.sort_by_key(|position| state(parts[*position as usize - 1]));
    }
    (parts, order)
}

/// The messages. A commit's first message to each inbox budget that it grows comes with that budget's limit.
fn messages<'a>(group: &[&'a Commit]) -> (Vec<&'a Outgoing>, Vec<Option<i64>>) {
    let all = group.iter().flat_map(|commit| {
        let mut growing = commit.growing_budgets();
        let sent = commit.parts().iter().flat_map(Part::sent);
        sent.map(move |message| {
            let budget = Budget::of(message.due_ms);
            (message, growing.remove(&(&message.to, budget)).then_some(budget.limit() as i64))
        })
    });
    all.unzip()
}

/// Why a commit was refused: the first floor that fences a part, or else the first version that differs.
fn refusal(era: Era, commit: &Commit, found: &[Found<'_>]) -> StoreError {
    let own =
        || commit.parts().iter().filter_map(|own| found.iter().find(|(part, _)| std::ptr::eq(*part, own)));
    let by_floor = own().find_map(|(part, (floor, _))| admitted(era, part.write().token, *floor).err());
    let by_version = own().find_map(|(part, (_, version))| {
        let (given, stored) = (part.write().version, Version(version.cast_unsigned()));
        (given != stored).then_some(StoreError::Version { given, stored })
    });
    by_floor.or(by_version).unwrap_or_else(|| StoreError::Unknown("the server's answer has no reason".into()))
}
