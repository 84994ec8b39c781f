//! Persistent state: the field that a grain declares (`persistent`), `loading` and `saving`. `millet_commit::fields` talks to
//! the stores.
//! `show` and `edit` let operators read and replace it.

pub(crate) mod edit;
pub(crate) mod fields;
pub(crate) mod loading;
pub(crate) mod persistent;
pub(crate) mod save_policy;
pub(crate) mod show;
