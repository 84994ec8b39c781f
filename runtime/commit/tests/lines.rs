//! Collects lines of text, such as the nodes' log.

use std::{io, sync::Arc, time::Duration};

use millet::testing::pass;
use parking_lot::Mutex;

/// What a hook has heard, or what was logged.
#[derive(Clone, Default)]
pub struct Lines(Arc<Mutex<Vec<String>>>);

impl Lines {
    /// Collects the log of the whole process, so the test needs its own.
    pub fn of_log(filter: &str) -> Self {
        let logged = Self::default();
        let to = logged.clone();
        tracing_subscriber::fmt()
            .with_ansi(false)
            .with_env_filter(filter)
            .with_writer(move || to.clone())
            .init();
        logged
    }

    pub fn push(&self, line: String) {
        self.0.lock().push(line);
    }

    /// Once the cluster is idle, sorted.
    pub async fn take(&self) -> Vec<String> {
        pass(Duration::from_millis(10)).await;
        let mut lines = std::mem::take(&mut *self.0.lock());
        lines.sort();
        lines
    }
}

impl io::Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(String::from_utf8_lossy(line).into());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
