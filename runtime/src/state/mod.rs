//! Persistent state, as the runtime sees it: what a grain declares, and when it is loaded and saved.
//!
//! `persistent` is the field that a grain declares, and `fields` visits all of them. `loading` fills them when an activation
//! starts, and `save_policy` decides when they are written. `show` and `edit` let operators read and replace them.
//!
//! `millet_commit::fields` reads from the stores, and `millet_commit::save` writes to them.

pub(crate) mod edit;
pub(crate) mod fields;
pub(crate) mod loading;
pub(crate) mod persistent;
pub(crate) mod save_policy;
pub(crate) mod show;
