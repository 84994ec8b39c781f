//! Everything that this process logs, at the finest level, in one text.

use std::{io, sync::Arc};

use parking_lot::Mutex;

/// The log so far.
#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    /// Starts the log of a test that has its process to itself.
    pub fn start() -> Self {
        let log = Self::default();
        let writer = log.clone();
        let filter = tracing_subscriber::EnvFilter::new("debug,millet=trace,openraft=info");
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_env_filter(filter);
        subscriber.with_writer(move || writer.clone()).init();
        log
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock()).into_owned()
    }

    /// Fails unless one line has all of these.
    pub fn has(&self, parts: &[&str]) {
        let text = self.text();
        let found = text.lines().any(|line| parts.iter().all(|part| line.contains(part)));
        let warnings: Vec<&str> =
            text.lines().filter(|l| l.contains("WARN") || l.contains("ERROR")).collect();
        assert!(found, "no line has {parts:?}; warnings: {warnings:#?}");
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
