//! Tests of `milletctl`, against a stand-in server and against real nodes.

mod archive;
mod call;
mod data;
#[cfg(unix)]
mod dev;
mod live;
mod manual;
mod meta;
mod node;
#[path = "../../server/tests/cluster/steady.rs"]
mod steady;
mod support;
mod template;
mod terminal;
mod user;
mod verbs;
