//! What `milletctl new` writes, compiled and tested here as well: a change of Millet that breaks it is seen in the
//! editor. `cargo xtask new-project` builds it as a project of its own.

#[allow(dead_code, reason = "its main is called by nobody here")]
#[allow(unexpected_cfgs, reason = "the project has features of its own")]
#[path = "../templates/hello/src/main.rs"]
mod hello;
