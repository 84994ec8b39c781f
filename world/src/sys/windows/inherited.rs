//! Windows has no launcher, so no process inherits a launcher's socket.

use std::io;

/// The socket to a launcher. There is none.
pub enum Socket {}

/// Finds no socket.
pub fn take() -> Option<Socket> {
    None
}

/// Cannot be called, because there is no socket.
pub fn say(socket: &Socket, _message: &[u8]) -> io::Result<()> {
    match *socket {}
}
