//! Finds ids that a spreadsheet or a script has treated as numbers. Their owners could never log in.
//!
//! A spreadsheet keeps 15 digits and writes zeros for the rest. One true Steam id in 100 ends so too. So such ids are
//! refused only if their column has more of them than chance explains.

use std::collections::{BTreeMap, BTreeSet};

use super::{columns::Cell, record::Record};

const KEPT_DIGITS: usize = 15;
/// How many times the expected count of ids that end in zeros a column may have.
const TOLERANCE: f64 = 3.0;
/// JavaScript rounds larger integers.
const MAX_EXACT: u64 = 1 << 53;

pub(super) struct Numbers {
    is_exact: bool,
    rounded_columns: BTreeSet<String>,
}

impl Numbers {
    /// `is_exact` is the word of whoever has made the file.
    pub(super) fn survey(records: &[Record], is_exact: bool) -> Self {
        let mut excess = BTreeMap::<&str, f64>::new();
        for cell in records.iter().flat_map(|record| record.cells.iter().flatten()) {
            if let Some(end) = end_beyond_precision(&cell.text) {
                let chance = 0.1_f64.powf(end.len() as f64);
                *excess.entry(&cell.column.name).or_default() +=
                    f64::from(is_zeros(end)) - TOLERANCE * chance;
            }
        }
        let rounded = excess.into_iter().filter(|(_, excess)| *excess > 0.0);
        Self { is_exact, rounded_columns: rounded.map(|(name, _)| name.to_owned()).collect() }
    }

    /// The id in a cell, without the `'` or `="…"` by which a spreadsheet keeps digits as text.
    pub(super) fn id(&self, cell: &Cell) -> Result<String, String> {
        let text = cell.text.as_str();
        let formula = text.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
        if let Some(inner) = formula.or_else(|| text.strip_prefix('\'').filter(|rest| is_digits(rest))) {
            return Ok(inner.to_owned());
        }
        self.check_notation(cell)?;
        let integer = text.parse::<u64>().ok();
        let doubt = if cell.is_number && integer.is_none_or(|integer| integer > MAX_EXACT) {
            "a script may have rounded this JSON number; write it as a string"
        } else if self.rounded_columns.contains(&cell.column.name)
            && end_beyond_precision(text).is_some_and(is_zeros)
        {
            "it ends in zeros, as if a spreadsheet had rounded it to 15 digits; export the column as text"
        } else if is_formatted(text) {
            "a spreadsheet has formatted it as a number; export the column as text"
        } else {
            return Ok(text.to_owned());
        };
        if self.is_exact {
            Ok(text.to_owned())
        } else {
            Err(cell.refusal(&format!("{doubt}, or give --exact-numbers")))
        }
    }

    /// Refuses `7.65612E+16`, whose digits are lost whatever the options say.
    pub(super) fn check_notation(&self, cell: &Cell) -> Result<(), String> {
        let Some((digits, power)) = cell.text.split_once(['E', 'e']) else { return Ok(()) };
        // Without a point or a sign, it may be hexadecimal.
        let is_rounded = (digits.contains(['.', ',']) || power.starts_with('+') || cell.is_number)
            && is_digits(&digits.replacen(['.', ','], "", 1))
            && is_digits(power.trim_start_matches('+'));
        if is_rounded {
            return Err(
                cell.refusal(&format!("{} is a rounded number; export the column as text", cell.text))
            );
        }
        Ok(())
    }
}

/// The digits of a long number that a spreadsheet does not keep.
fn end_beyond_precision(text: &str) -> Option<&str> {
    text.get(KEPT_DIGITS..).filter(|end| !end.is_empty() && is_digits(text) && !text.starts_with('0'))
}

/// As `4711.0`, `4,711` or `4 711,00`.
fn is_formatted(text: &str) -> bool {
    let groups = Vec::from_iter(text.split(['.', ',', ' ', '\'', '’', '\u{a0}', '\u{202f}']));
    let [first, middle @ .., last] = &groups[..] else { return false };
    groups.iter().all(|group| is_digits(group))
        && middle.iter().all(|group| matches!(group.len(), 2 | 3))
        && (is_zeros(last) || (first.len() <= 3 && last.len() == 3))
}

fn is_zeros(text: &str) -> bool {
    text.bytes().all(|byte| byte == b'0')
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
