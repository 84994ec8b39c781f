//! The child's side of the socket that it inherits from a launcher: taking it over, and sending on it.

use std::{
    fs, io,
    os::{
        fd::{FromRawFd, OwnedFd},
        unix::fs::{FileTypeExt, MetadataExt},
    },
    sync::atomic::{AtomicBool, Ordering},
};

use rustix::{
    io::{FdFlags, fcntl_setfd},
    net::{SendFlags, send},
};

/// The socket to a launcher.
pub type Socket = OwnedFd;

/// Names the inherited socket to the child: `descriptor:inode`.
pub const VARIABLE: &str = "MILLET_LAUNCHER";

/// The longest message: a member list of hundreds of addresses is far below it.
pub const MESSAGE_BYTES: usize = 64 * 1024;

/// The socket that this process was started with, if it was. Once per process.
///
/// Sets close-on-exec. A child of this process still inherits the variable, but the inode check rejects it there.
pub fn take() -> Option<OwnedFd> {
    // The descriptor is process-wide, so this flag is too.
    static TAKEN: AtomicBool = AtomicBool::new(false);
    let said = std::env::var(VARIABLE).ok()?;
    let (descriptor, inode) = said.split_once(':')?;
    let (descriptor, inode): (i32, u64) = (descriptor.parse().ok()?, inode.parse().ok()?);
    let is_it = |found: fs::Metadata| found.file_type().is_socket() && found.ino() == inode;
    if !fs::metadata(format!("/proc/self/fd/{descriptor}")).is_ok_and(is_it) {
        tracing::info!("{VARIABLE} is meant for another process: no launcher");
        return None;
    }
    if TAKEN.swap(true, Ordering::AcqRel) {
        return None;
    }
    // SAFETY: the descriptor is open, and its inode shows that it is the launcher's socket. Only the launcher's
    // variable refers to it in this process, and `TAKEN` lets one caller pass.
    #[expect(unsafe_code, reason = "no safe call takes over an inherited descriptor")]
    let socket = unsafe { OwnedFd::from_raw_fd(descriptor) };
    fcntl_setfd(&socket, FdFlags::CLOEXEC).ok()?;
    Some(socket)
}

/// Sends a message to the launcher without blocking. A launcher that is gone gives an error, not SIGPIPE.
pub fn say(socket: &OwnedFd, message: &[u8]) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
    #[cfg(not(target_os = "linux"))]
    let flags = SendFlags::DONTWAIT;
    match send(socket, message, flags)? {
        n if n == message.len() => Ok(()),
        n => Err(io::Error::other(format!("{n} of {} bytes were sent", message.len()))),
    }
}
