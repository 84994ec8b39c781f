//! The settings that a gateway can change while it runs (`node.client_rules_file`, docs/clients/gateway.md). Pure.

pub(crate) use millet_core::gateway::RouteRate;
pub use millet_core::gateway::Rules;
