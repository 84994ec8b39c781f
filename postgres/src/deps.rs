//! What the store needs of the outside world.

use std::{io, sync::Arc};

use millet_core::{
    BoxFuture, Clock,
    world::{Disk, Entropy, Spawner},
};
use tokio::io::{AsyncRead, AsyncWrite};

/// The bytes of a connection.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// Connects to `host:port`, without TLS.
pub type Dial = Arc<dyn Fn(String) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> + Send + Sync>;

/// The parts of a node's `World` that the store uses.
#[derive(Clone)]
pub struct Deps {
    /// Makes connections.
    pub dial: Dial,
    /// Has the password and the certificates.
    pub disk: Arc<dyn Disk>,
    /// Runs the store's tasks.
    pub spawner: Arc<dyn Spawner>,
    /// Decides deadlines.
    pub clock: Arc<dyn Clock>,
    /// Gives connections their ids.
    pub entropy: Arc<dyn Entropy>,
}
