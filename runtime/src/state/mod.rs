//! Persistent state: the field that a grain declares (`persistent`), `loading` and `saving`. `millet_commit::fields` talks to
//! the stores.
//! `show` and `edit` let operators read and replace it.

pub(crate) mod edit;
pub(crate) mod loading;
pub(crate) mod persistent;
pub(crate) mod saving;
pub(crate) mod show;

pub(crate) use millet_commit::fields::writing;
