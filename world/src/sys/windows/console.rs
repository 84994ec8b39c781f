//! The console of Windows, and requests to end a process. Windows has no SIGTERM, so a parent closes its child's input.

use std::{
    io,
    os::windows::io::{AsRawHandle as _, RawHandle},
};

use tokio::{
    process::Child,
    signal::windows::{
        CtrlBreak, CtrlC, CtrlClose, CtrlShutdown, ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown,
    },
};
use windows_sys::Win32::System::Console::{
    CONSOLE_SCREEN_BUFFER_INFO, ENABLE_ECHO_INPUT, ENABLE_LINE_INPUT, ENABLE_VIRTUAL_TERMINAL_PROCESSING,
    GetConsoleMode, GetConsoleScreenBufferInfo, SetConsoleMode,
};

use super::call::check;

pub fn terminate(child: &mut Child) -> io::Result<()> {
    child.stdin.take().map(drop).ok_or_else(|| io::Error::other("the process has no input left to close"))
}

pub struct Terminations {
    breaks: CtrlBreak,
    closes: CtrlClose,
    shutdowns: CtrlShutdown,
}

impl Terminations {
    pub async fn recv(&mut self) {
        tokio::select! {
            _ = self.breaks.recv() => {}
            _ = self.closes.recv() => {}
            _ = self.shutdowns.recv() => {}
        }
    }
}

pub type Interrupts = CtrlC;

pub fn endings() -> io::Result<(Terminations, Interrupts)> {
    let (breaks, closes, shutdowns) = (ctrl_break()?, ctrl_close()?, ctrl_shutdown()?);
    Ok((Terminations { breaks, closes, shutdowns }, ctrl_c()?))
}

pub type InputMode = u32;

pub fn input_mode() -> Option<InputMode> {
    mode_of(io::stdin().as_raw_handle())
}

pub fn single_keys(mode: &InputMode) -> InputMode {
    mode & !(ENABLE_LINE_INPUT | ENABLE_ECHO_INPUT)
}

pub fn set_input_mode(mode: &InputMode) -> io::Result<()> {
    set_mode(io::stdin().as_raw_handle(), *mode)
}

pub fn terminal_rows() -> Option<usize> {
    let mut screen = CONSOLE_SCREEN_BUFFER_INFO::default();
    // SAFETY: the call checks the handle, and writes only `screen`.
    check(unsafe { GetConsoleScreenBufferInfo(io::stdout().as_raw_handle(), &mut screen) }).ok()?;
    usize::try_from(screen.srWindow.Bottom - screen.srWindow.Top + 1).ok()
}

pub fn enable_escape_codes() -> io::Result<()> {
    for output in [io::stdout().as_raw_handle(), io::stderr().as_raw_handle()] {
        if let Some(mode) = mode_of(output) {
            set_mode(output, mode | ENABLE_VIRTUAL_TERMINAL_PROCESSING)?;
        }
    }
    Ok(())
}

fn mode_of(console: RawHandle) -> Option<u32> {
    let mut mode = 0;
    // SAFETY: the call checks the handle, and writes one `u32`.
    check(unsafe { GetConsoleMode(console, &mut mode) }).ok()?;
    Some(mode)
}

fn set_mode(console: RawHandle, mode: u32) -> io::Result<()> {
    // SAFETY: the call checks the handle.
    check(unsafe { SetConsoleMode(console, mode) })
}
