//! One output of a process, read by a thread of its own.

use std::{
    io::{BufRead as _, BufReader, Read},
    sync::{Arc, Condvar, Mutex, MutexGuard},
    time::Duration,
};

/// Bytes that are kept of an output. When there are more, the older half gives way to a line that says so.
const MOST_BYTES: usize = 64 << 20;
const CUT: &str = "[earlier output was cut]\n";

#[derive(Default)]
pub(crate) struct Pipe(Arc<(Mutex<Text>, Condvar)>);

#[derive(Default)]
struct Text {
    kept: String,
    /// Where the next line begins.
    next: usize,
    is_open: bool,
}

impl Pipe {
    /// Reads the stream to its end. An output that is not piped is empty.
    pub(crate) fn read(stream: Option<impl Read + Send + 'static>) -> Self {
        let pipe = Self::default();
        let Some(mut stream) = stream.map(BufReader::new) else { return pipe };
        pipe.now().is_open = true;
        let shared = Self(Arc::clone(&pipe.0));
        std::thread::spawn(move || {
            let mut is_open = true;
            while is_open {
                let mut line = Vec::new();
                is_open =
                    (&mut stream).take(MOST_BYTES as u64).read_until(b'\n', &mut line).is_ok_and(|n| n > 0);
                shared.now().add(&String::from_utf8_lossy(&line), is_open);
                shared.0.1.notify_all();
            }
        });
        pipe
    }

    fn now(&self) -> MutexGuard<'_, Text> {
        self.0.0.lock().expect("no holder panics")
    }

    fn when(&self, limit: Duration, is_so: impl Fn(&Text) -> bool) -> MutexGuard<'_, Text> {
        self.0.1.wait_timeout_while(self.now(), limit, |text| !is_so(text)).expect("no holder panics").0
    }

    pub(crate) fn next_line(&self, limit: Duration) -> Option<String> {
        let mut text = self.when(limit, |text| text.next < text.kept.len() || !text.is_open);
        let line = text.kept[text.next..].split_inclusive('\n').next()?.to_owned();
        text.next += line.len();
        Some(line.trim_end_matches('\n').to_owned())
    }

    /// All that is kept, once the output is closed or `limit` has passed.
    pub(crate) fn all(&self, limit: Duration) -> String {
        self.when(limit, |text| !text.is_open).kept.clone()
    }
}

impl Text {
    fn add(&mut self, line: &str, is_open: bool) {
        if self.kept.len() > MOST_BYTES {
            let half = self.kept.floor_char_boundary(self.kept.len() / 2);
            self.kept.replace_range(..half, CUT);
            self.next = self.next.checked_sub(half).map_or(0, |next| next + CUT.len());
        }
        self.kept.push_str(line);
        self.is_open = is_open;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_long_output_the_end_is_kept_and_the_cut_is_said() {
        let long = std::io::repeat(b'x').take(2 * MOST_BYTES as u64).chain(&b"\nlast"[..]);
        let pipe = Pipe::read(Some(long));
        let kept = pipe.all(Duration::MAX);
        assert!(kept.starts_with(CUT) && kept.len() < 2 * MOST_BYTES);
        assert_eq!(std::iter::from_fn(|| pipe.next_line(Duration::ZERO)).last().unwrap(), "last");
    }
}
