//! Plain saves, as the procedure `save_all` takes and answers them.

use millet_core::{
    sabotage,
    store::{Commit, Part, Version},
};

use super::{
    columns::{Columns, each},
    queue::{Answers, Operation},
};
use crate::{
    connection::{Argument, column},
    pool::Pool,
};

/// A commit that only replaces the value of one state.
pub(crate) struct Save(Part);

impl Save {
    /// `None` for every other commit.
    pub(crate) fn of(commit: &Commit) -> Option<Self> {
        let [part] = commit.parts() else { return None };
        let is_plain = part.rows().is_empty() && part.sent().is_empty() && part.taken().is_empty();
        let replaces = part.value().is_some() && part.write().version > Version(0);
        (is_plain && replaces).then(|| Self(part.clone()))
    }
}

impl Operation for Save {
    /// Whether it was stored now. If not, it has changed nothing.
    type Output = bool;

    fn bytes(&self) -> usize {
        self.0.bytes()
    }

    fn place(&self) -> impl Ord {
        (self.0.write().grain, self.0.write().slot)
    }

    async fn send(pool: &Pool, group: &[&Self]) -> Answers<bool> {
        let mut columns = Columns::default();
        group.iter().for_each(|save| columns.push_write(pool.facts.era, save.0.write()));
        sabotage!(P1, columns.locks.clear());
        let changes: [&dyn Argument; _] = [
            &each(group, |save| save.0.write().version.0.cast_signed()),
            &each(group, |save| save.0.value().map(|value| &value[..])),
        ];
        let arguments = [&columns.tokens()[..], &columns.states(), &changes].concat();
        let saved: Vec<i32> = column(&pool.call("call @.save_all(..)", &arguments).await?, "saved")?;
        Ok((1..).take(group.len()).map(|position| Ok(saved.contains(&position))).collect())
    }
}
