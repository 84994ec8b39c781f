//! Tells the clients to end.

use tokio::sync::watch;

/// Becomes true when the load is over: clients end after the operation that is under way.
pub type Stop = watch::Receiver<bool>;
