//! The move from the sealed built-in store. `copy` fetches what an operation is about to use, `walk` fetches all the rest,
//! and `lists` reads both stores meanwhile. `source` asks the built-in store about itself.

pub(crate) mod copy;
pub(crate) mod lists;
pub(crate) mod source;
pub(crate) mod walk;
