//! `milletctl` on a terminal of its own. `top` draws, `q` and ctrl-c end it, and the terminal is given back as it was.
//! A long command shows a progress line.

use std::{
    fs::File,
    io::{Read as _, Write as _},
    process::Stdio,
    sync::mpsc::{Receiver, sync_channel},
    time::Instant,
};

use crate::support::{fake, program};
use rustix::{
    fs::{Mode, OFlags, open},
    process::{Pid, Signal, kill_process},
    pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt},
    termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize},
};
use tokio::process::Child;

/// The other side of a terminal.
struct Desk {
    keys: File,
    screen: Receiver<Vec<u8>>,
    seen: String,
    /// Kept open, so that the terminal outlives the program.
    terminal: File,
}

impl Desk {
    fn new() -> Self {
        let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a terminal");
        grantpt(&master).expect("ours");
        unlockpt(&master).expect("open");
        let name = ptsname(&master, Vec::new()).expect("a name");
        // Not the terminal of whoever runs the tests.
        let flags = OFlags::RDWR | OFlags::NOCTTY;
        let terminal = File::from(open(&name, flags, Mode::empty()).expect("its other end"));
        let keys = File::from(master);
        let mut reader = keys.try_clone().expect("a second one");
        let (tell, screen) = sync_channel(64);
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(n @ 1..) = reader.read(&mut bytes) {
                if tell.send(bytes[..n].to_vec()).is_err() {
                    return;
                }
            }
        });
        Self { keys, screen, seen: String::new(), terminal }
    }

    fn start(&self, home: &std::path::Path, admin: &str) -> Child {
        let end = || self.terminal.try_clone().expect("one more");
        let mut command = program(home);
        command.args(["top", "--admin", admin, "--interval", "20ms"]);
        command.stdin(end()).stdout(end()).spawn().expect("it runs")
    }

    fn until(&mut self, text: &str) {
        let by = Instant::now() + fake::SOON;
        while !self.seen.contains(text) {
            let left = by.saturating_duration_since(Instant::now());
            let more = self
                .screen
                .recv_timeout(left)
                .unwrap_or_else(|e| panic!("no {text:?}: {e}: {:?}", self.end()));
            self.seen.push_str(&String::from_utf8_lossy(&more));
        }
    }

    /// The last that was drawn.
    fn end(&self) -> String {
        self.seen.chars().skip(self.seen.chars().count().saturating_sub(1000)).collect()
    }

    fn is_quiet(&self) -> bool {
        let modes = tcgetattr(&self.terminal).expect("a terminal").local_modes;
        !modes.intersects(LocalModes::ICANON | LocalModes::ECHO)
    }
}

async fn ends(child: &mut Child) -> Option<i32> {
    tokio::time::timeout(fake::SOON, child.wait()).await.expect("in time").expect("it ended").code()
}

#[tokio::test(flavor = "multi_thread")]
async fn q_ends_the_live_view_and_gives_the_terminal_back() {
    let (home, admin) = (tempfile::tempdir().expect("a folder"), fake::start().await);
    let mut desk = Desk::new();
    let mut child = desk.start(home.path(), &admin);
    desk.until("\x1b[?1049h");
    desk.until("rank/3");
    assert!(desk.is_quiet(), "keys are taken one by one, and not shown");
    desk.keys.write_all(b"xq").expect("typed");
    assert_eq!(ends(&mut child).await, Some(0));
    desk.until("\x1b[?1049l");
    assert!(!desk.is_quiet(), "as it was");
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_gives_the_terminal_back_as_well() {
    let (home, admin) = (tempfile::tempdir().expect("a folder"), fake::start().await);
    let mut desk = Desk::new();
    let mut child = desk.start(home.path(), &admin);
    desk.until("rank/3");
    let id = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).expect("an id")));
    kill_process(id.expect("it runs"), Signal::INT).expect("a signal");
    assert_eq!(ends(&mut child).await, Some(130));
    desk.until("\x1b[?1049l");
    assert!(!desk.is_quiet(), "as it was");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_progress_line_is_cut_to_the_terminal_and_erased_at_the_end() {
    let (home, admin) = (tempfile::tempdir().expect("a folder"), fake::start().await);
    let mut desk = Desk::new();
    tcsetwinsize(&desk.terminal, Winsize { ws_row: 24, ws_col: 17, ws_xpixel: 0, ws_ypixel: 0 })
        .expect("a size");
    let mut command = program(home.path());
    command.args(["store", "move", "--yes", "--admin", &admin]).env("TERM", "xterm");
    command.stdout(Stdio::null()).stderr(desk.terminal.try_clone().expect("one more"));
    assert_eq!(ends(&mut command.spawn().expect("it runs")).await, Some(0));
    desk.until("no longer holds the state");
    assert!(desk.seen.contains("moved 1200 states\r\x1b[2K"), "{:?}", desk.seen);
}
