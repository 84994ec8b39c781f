//! The terminal of a command-line tool: its size, its escape codes, and keys without Enter.

use std::io;

use super::sys;

/// Makes the terminal interpret escape codes, which a Windows console does only on request.
pub fn enable_escape_codes() -> io::Result<()> {
    sys::enable_escape_codes()
}

/// The height of the terminal on standard output. One that does not know its size says 0.
pub fn rows() -> Option<usize> {
    sys::terminal_rows()
}

/// Until this is dropped, standard input gives each key at once, without echo.
pub struct SingleKeys(sys::InputMode);

impl SingleKeys {
    /// `None` if standard input is no terminal.
    pub fn begin() -> io::Result<Option<Self>> {
        let Some(before) = sys::input_mode() else { return Ok(None) };
        sys::set_input_mode(&sys::single_keys(&before))?;
        Ok(Some(Self(before)))
    }
}

impl Drop for SingleKeys {
    fn drop(&mut self) {
        let _terminal_is_gone = sys::set_input_mode(&self.0);
    }
}
