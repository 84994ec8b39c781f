//! Reads the columns that say whether a user is banned. A value that could mean either is refused.

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};
use serde::Serialize;

use super::{columns::Cell, numbers::is_digits};

/// A smaller number since 1970 counts seconds.
const MIN_MS: u64 = 100_000_000_000;

/// The kit's `ImportedBan`.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub(super) struct Ban {
    pub until_ms: Option<u64>,
    pub message: String,
}

pub(super) fn is_banned(cell: &Cell) -> Result<bool, String> {
    match cell.text.to_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "1" => Ok(true),
        "false" | "f" | "no" | "n" | "0" => Ok(false),
        _ => Err(cell.refusal("write true or false")),
    }
}

/// Only the year counts, so any order of day and month will do. West of Greenwich, 1970 begins in 1969.
pub(super) fn is_disabled(cell: &Cell) -> Result<bool, String> {
    let year = cell.text.split(|c: char| !c.is_ascii_digit()).find(|digits| digits.len() == 4);
    match year {
        _ if cell.text == "0" => Ok(false),
        Some("1970" | "1969") => Ok(false),
        Some(year) if year.starts_with("20") => Ok(true),
        // Shorter numbers are a spreadsheet's days since 1900.
        _ if is_digits(&cell.text) && cell.text.len() >= 10 => Ok(true),
        _ => Err(cell.refusal("write a time with a year of four digits; 1970 means no ban")),
    }
}

/// `None` for the beginning of 1970, which databases write for no ban. A time without an offset is in UTC.
pub(super) fn until_ms(cell: &Cell) -> Result<Option<u64>, String> {
    let text = cell.text.trim_end_matches(" UTC");
    let ms = match text.parse::<u64>() {
        Ok(number) if number == 0 || number >= MIN_MS => Some(number),
        Ok(seconds) => (text.len() == 10).then_some(seconds * 1000),
        Err(_) => {
            let in_utc = || text.parse::<DateTime>().and_then(|time| TimeZone::UTC.to_timestamp(time));
            let time = text.parse::<Timestamp>().or_else(|_| in_utc()).ok();
            time.map(|time| time.as_millisecond().max(0).unsigned_abs())
        }
    };
    let ms = ms.ok_or_else(|| cell.refusal("write a time as 2031-12-24 or 2031-12-24T18:00:00Z"))?;
    Ok(Some(ms).filter(|ms| *ms >= MIN_MS))
}
