//! Stands in for the launcher on Windows and macOS, which do not report who has sent a message (R18).

use std::ffi::OsString;

/// This system has no launcher.
#[derive(Debug, thiserror::Error)]
#[error("only Linux has what a launcher needs; start the node itself")]
#[non_exhaustive]
pub struct LaunchError;

impl LaunchError {
    /// The exit code of a launcher that has failed itself.
    pub fn code(&self) -> u8 {
        125
    }
}

/// Refuses to run the command.
///
/// # Errors
/// Always.
pub fn run(_command: &[OsString]) -> Result<u8, LaunchError> {
    Err(LaunchError)
}
