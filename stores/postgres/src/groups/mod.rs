//! Operations that share a statement (P4). `queue` forms the groups, and the other files encode one kind each.

mod columns;
mod commit;
mod copy;
mod open;
mod queue;
mod save;

pub(crate) use self::{
    copy::CopyPage,
    open::{Raise, Read},
    queue::Queue,
    save::Save,
};
