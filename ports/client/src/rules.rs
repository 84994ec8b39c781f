//! The settings that a gateway can change while it runs (`node.client_rules_file`, docs/clients/gateway.md). Pure.

pub(crate) use millet_rules::RouteRate;
pub use millet_rules::Rules;
