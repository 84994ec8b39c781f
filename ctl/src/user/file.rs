//! Reads a file of users as records. Its content decides between CSV and JSON, not its name.

use std::path::Path;

use millet_core::text;

use super::{columns::Columns, objects, record::Record, table};
use crate::{exit::Trouble, input};

/// All rows are compared before the first is sent. It is about two million users.
const FILE_BYTES: usize = 512 << 20;

pub(super) fn read(path: &Path, columns: &mut Columns) -> Result<Vec<Record>, Trouble> {
    let bad = |what: String| {
        let next = "name CSV with a header or JSON Lines, in parts of up to 512 MiB; --map HEADER=FIELD names a column";
        Trouble::usage(what, next).at(path.display().to_string())
    };
    let bytes = input::read(path, FILE_BYTES).map_err(|e| bad(e.to_string()))?;
    if bytes.starts_with(b"PK\x03\x04") {
        return Err(bad("this is a workbook or an archive; save its sheet as CSV".into()));
    }
    let bytes = from_utf16(&bytes).map_or(bytes, String::into_bytes);
    let text = text::read(&bytes).map_err(|e| bad(format!("the file {e}")))?;
    let records = match objects::start(&text) {
        Some(start) => objects::read(&text, start, columns),
        None => table::read(&text, columns),
    };
    match records.map_err(bad)? {
        records if records.is_empty() => Err(bad("the file has no users".into())),
        records => Ok(records),
    }
}

/// Excel's "Unicode text" and PowerShell's redirection write UTF-16 with a byte-order mark.
fn from_utf16(bytes: &[u8]) -> Option<String> {
    let (mark, rest) = bytes.split_first_chunk()?;
    let unit = match mark {
        [0xff, 0xfe] => u16::from_le_bytes,
        [0xfe, 0xff] => u16::from_be_bytes,
        _ => return None,
    };
    let (pairs, []) = rest.as_chunks() else { return None };
    char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
}
