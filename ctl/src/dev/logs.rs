//! What becomes of the nodes' output. The file `.millet/nodes.log` gets every line. The terminal gets all but Millet's
//! own routine lines, which would bury the program's output, warnings and errors at each restart.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use millet_world::supervisor;

use super::{at, say};
use crate::output;

/// At this size the file becomes `nodes.old.log`, and a new one begins.
const FILE_BYTES: usize = 16 << 20;

/// Takes the lines of all nodes. Clones share the file.
#[derive(Clone)]
pub struct Log {
    file: Arc<Mutex<LogFile>>,
    /// The crate of the program, whose name may begin like Millet's.
    own_crate: String,
    shows_all: bool,
}

impl Log {
    /// The file of the run before becomes the old one at the first line.
    pub fn new(path: PathBuf, shows_all: bool) -> Self {
        let file = LogFile { path, open: None, room_bytes: 0, has_failed: false };
        Self { file: Arc::new(Mutex::new(file)), own_crate: String::new(), shows_all }
    }

    /// For the nodes of this program. A developer who has set `MILLET_LOG` sees all that it selects.
    pub fn of(&self, program: &str, has_filter: bool) -> Self {
        Self { own_crate: program.replace('-', "_"), shows_all: self.shows_all || has_filter, ..self.clone() }
    }

    pub fn add(&self, node: &str, line: &str) {
        let labelled = format!("{node} | {line}");
        let written = self.file.lock().unwrap_or_else(PoisonError::into_inner).add(&labelled);
        if !written || self.shows_all || !is_routine(line, &self.own_crate) {
            output::tell(&labelled);
        }
    }
}

struct LogFile {
    path: PathBuf,
    open: Option<File>,
    room_bytes: usize,
    has_failed: bool,
}

impl LogFile {
    /// Whether the line is in the file. The first failure is reported, and ends the file.
    fn add(&mut self, line: &str) -> bool {
        if !self.has_failed
            && let Err(e) = self.write(&format!("{line}\n"))
        {
            self.has_failed = true;
            say(format!("{}; all logs are printed here instead", at(&self.path, e)));
        }
        !self.has_failed
    }

    fn write(&mut self, line: &str) -> io::Result<()> {
        if line.len() > self.room_bytes {
            // Windows renames no open file.
            self.open = None;
            match fs::rename(&self.path, self.path.with_extension("old.log")) {
                Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
                _ => (self.open, self.room_bytes) = (Some(File::create(&self.path)?), FILE_BYTES),
            }
        }
        self.room_bytes = self.room_bytes.saturating_sub(line.len());
        self.open.as_ref().map_or(Ok(()), |mut file| file.write_all(line.as_bytes()))
    }
}

/// Whether Millet has logged this as `TIME INFO target: …`. A line of any other form is not routine.
fn is_routine(line: &str, own_crate: &str) -> bool {
    let mut words = line.split_whitespace();
    let (Some(time), Some("INFO"), Some(target)) = (words.next(), words.next(), words.next()) else {
        return line == supervisor::READY;
    };
    let from = target.split(':').next().unwrap_or_default();
    let is_millet = from != own_crate && (from == "millet" || from.starts_with("millet_"));
    is_millet && target.ends_with(':') && time.parse::<jiff::Timestamp>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_millets_own_information_is_routine() {
        let logged = |rest: &str| is_routine(&format!("2027-01-04T11:41:19.000123Z  {rest}"), "millet_chess");
        assert!(logged("INFO millet_assembly::node: listening") && is_routine(supervisor::READY, ""));
        for shown in [
            "WARN millet_runtime: slow",
            "ERROR millet_assembly::logs: a thread panicked",
            "INFO tap_race::grains: millet_runtime: won",
            "INFO millet_chess::board: check",
            r#"INFO turn{grain="game.Race/1"}: tap_race: won"#,
        ] {
            assert!(!logged(shown), "{shown}");
        }
        assert!(!is_routine("my INFO millet: printed", "") && !is_routine("", ""));
    }

    #[test]
    fn a_full_file_becomes_the_old_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes.log");
        let mut file = LogFile { path, open: None, room_bytes: 0, has_failed: false };
        assert!(file.add("first") && file.add("second"));
        file.room_bytes = 5;
        assert!(file.add("third"));
        let read = |name| fs::read_to_string(dir.path().join(name)).unwrap();
        assert_eq!([read("nodes.old.log"), read("nodes.log")], ["first\nsecond\n", "third\n"]);
    }
}
