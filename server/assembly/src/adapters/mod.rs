//! Implements the traits of `directory` and `core` for a node, and re-exports the ports. No rule of ownership is
//! decided here.

pub mod caller;
pub mod identity;
pub mod json;
pub mod keeper;
pub mod launcher;
pub(crate) mod lazy_floors;
pub mod local_meta;
#[cfg(feature = "cluster")]
pub mod meta;
#[cfg(feature = "otlp")]
pub mod otlp;
pub mod shard_stores;

#[cfg(feature = "cluster")]
pub use millet_admin::{http, service as admin};
#[doc(inline)]
pub use millet_ports::peer;
#[cfg(feature = "cluster")]
pub use millet_ports::security::access;

/// Binding ports and serving on them.
pub mod listen {
    #[cfg(feature = "cluster")]
    pub use millet_admin::serving::{Admin, admin, admin_server};
    pub use millet_ports::listen::*;
}
