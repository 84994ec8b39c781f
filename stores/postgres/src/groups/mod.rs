//! Operations that share a statement (P4). `queue` and `crowd` form the groups. The other files encode one kind each.

mod columns;
mod commit;
mod copy;
mod crowd;
mod open;
mod pages;
mod queue;
mod save;

pub(crate) use self::{
    copy::CopyPage,
    open::{Raise, Read},
    pages::InboxRange,
    queue::{Operation, Queue},
    save::Save,
};
