//! What the readers of CSV and JSON share: their result, and the lines in which they look for the data's start.

use super::columns::Cell;

/// So many lines of titles and notes may precede the data.
const TITLE_LINES: usize = 50;

/// One user's values, or why they cannot be read.
pub(super) struct Record {
    /// The line in which it begins, or its place in a JSON list. Both count from 1.
    pub number: usize,
    pub cells: Result<Vec<Cell>, String>,
}

/// The first lines that are not empty, each with its number and the rest of the text from its beginning.
pub(super) fn first_lines(text: &str) -> impl Iterator<Item = (usize, &str, &str)> {
    let mut offset = 0;
    let lines = (1..).zip(text.split_inclusive('\n')).map(move |(number, line)| {
        offset += line.len();
        (number, line, &text[offset - line.len()..])
    });
    lines.filter(|(_, line, _)| !line.trim().is_empty()).take(TITLE_LINES + 1)
}
