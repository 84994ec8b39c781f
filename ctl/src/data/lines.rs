//! Reads the file of an import as people save it, and notices an export that was cut off. Nodes parse its data.

use std::io::{BufRead, Read as _};

use millet_core::{
    limits,
    text::{self, NotText},
};
use serde_json::Value;

/// The first and the last line of an export. Other files need neither.
pub(super) const BEGIN: &str = r#"{"export":"begin"}"#;
pub(super) const END: &str = r#"{"export":"end"}"#;
const CUT_OFF: &str = r#"the export was cut off here; export it again, or add the line {"export":"end"}"#;
/// A request takes no further line after so many bytes.
const BATCH_BYTES: usize = 1024 * 1024;
/// The largest value in base64, with the rest of its line.
const LINE_BYTES: usize = limits::STATE_BYTES * 3 / 2;

/// What has been seen of a file.
#[derive(Default)]
pub(super) struct Lines {
    count: u64,
    is_in_export: bool,
    /// Expiries whose time has passed.
    pub(super) overdue_count: u64,
}

impl Lines {
    /// Adds whole lines until they make a batch. True at the end of the file.
    pub(super) fn fill(
        &mut self,
        batch: &mut String,
        source: &mut impl BufRead,
        now_ms: u64,
    ) -> Result<bool, String> {
        while batch.len() < BATCH_BYTES {
            let mut line = Vec::new();
            source.take(LINE_BYTES as u64).read_until(b'\n', &mut line).map_err(|e| e.to_string())?;
            let added = match (line.len(), text::read(&line)) {
                (0, _) if self.count == 0 => Err("the file is empty; export it again"),
                (0, _) if self.is_in_export => Err(CUT_OFF),
                (0, _) => return Ok(true),
                (LINE_BYTES, _) => Err("it is too long; write one state or row in each line"),
                (_, Err(NotText::Utf16)) => Err("it is saved as UTF-16; save the file as UTF-8"),
                (_, Err(_)) => Err("it is not UTF-8; unpack the file, or save it as UTF-8"),
                (_, Ok(text)) => text.lines().try_for_each(|line| self.add(batch, line, now_ms)),
            };
            added.map_err(|why| format!("line {}: {why}", self.count + 1))?;
        }
        Ok(false)
    }

    /// A mark becomes a blank line, so that the node counts the lines as the file does.
    fn add(&mut self, batch: &mut String, line: &str, now_ms: u64) -> Result<(), &'static str> {
        let is = |mark: &str| line.bytes().filter(|byte| !byte.is_ascii_whitespace()).eq(mark.bytes());
        match (is(BEGIN), is(END)) {
            (true, _) if self.is_in_export => return Err(CUT_OFF),
            (false, false) => batch.push_str(line),
            (begins, _) => self.is_in_export = begins,
        }
        batch.push('\n');
        self.count += 1;
        self.overdue_count += u64::from(expiry_ms(line).is_some_and(|at_ms| at_ms <= now_ms));
        Ok(())
    }
}

fn expiry_ms(line: &str) -> Option<u64> {
    const STATE: &str = "millet.expiry";
    let json: Value = line.contains(STATE).then(|| serde_json::from_str(line))?.ok()?;
    json["value"]["at_ms"].as_u64().filter(|_| json["state"] == STATE)
}
