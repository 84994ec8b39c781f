//! The admin services, asked over real sockets of whole nodes. One file a service.

mod clients;
mod console;
mod grains;
mod indexes;
mod labels;
mod members;
mod nodes;
mod pins;
pub mod placement;
mod reshard;
mod revisions;
mod secrets;
mod states;

use millet::{
    Node,
    world::{Dial, World},
};
use millet_proto::admin::WriteOptions;
use tonic::transport::Channel;

/// A connection to this node's admin listener.
pub async fn admin(node: &Node) -> Channel {
    let addr = node.addresses().admin.expect("listens").to_string();
    Dial::new(World::here().net).connect(&addr).await.expect("connects")
}

/// Options of a write with this id.
fn once(operation_id: &str) -> Option<WriteOptions> {
    Some(WriteOptions { operation_id: operation_id.into(), timeout_ms: 20_000, ..WriteOptions::default() })
}

/// What would be done, and no more.
fn dry() -> Option<WriteOptions> {
    Some(WriteOptions { dry_run: true, ..WriteOptions::default() })
}
