//! Reads CSV: finds the header and its separator, and refuses rows whose cells may have shifted.

use csv::{ReaderBuilder, StringRecord};

use super::{
    columns::{Cell, Columns, Field},
    firebase,
    record::{Record, first_lines},
};

const SEPARATORS: [u8; 4] = *b",;\t|";
/// What SQL's tools write for no value.
const NULLS: [&str; 2] = ["NULL", "\\N"];

pub(super) fn read(text: &str, columns: &mut Columns) -> Result<Vec<Record>, String> {
    for (number, line, rest) in first_lines(text) {
        for separator in SEPARATORS {
            let first = split(line, separator);
            let fields = Vec::from_iter(first.iter().filter_map(|name| columns.field(name)));
            if fields.contains(&Field::Id) && fields.len() > 1 {
                return below_header(rest, number, separator, columns);
            }
            if firebase::is_row(&first) {
                return Ok(of_firebase(rest, number, separator, columns));
            }
        }
    }
    Err("the file has no header with a column id and another that is known, such as email".into())
}

/// `text` begins with the header, which is in the line `first`.
fn below_header(
    text: &str,
    first: usize,
    separator: u8,
    columns: &mut Columns,
) -> Result<Vec<Record>, String> {
    let (mut reader, mut row, mut records) = (reader(text, separator), StringRecord::new(), Vec::new());
    reader.read_record(&mut row).map_err(|e| e.to_string())?;
    let header = row.clone();
    let width = (0..header.len()).rfind(|index| !header[*index].trim().is_empty());
    let name = |(index, name): (usize, &str)| match name.trim() {
        "" => format!("column {}", index + 1),
        name => name.to_owned(),
    };
    let names = Vec::from_iter(header.iter().take(width.map_or(0, |last| last + 1)).enumerate().map(name));
    while reader.read_record(&mut row).map_err(|e| e.to_string())? {
        if is_blank(&row) || row == header {
            continue;
        }
        // The reader's position precedes the empty lines that it has skipped.
        let (line, byte) = row.position().map_or((1, 0), |it| (it.line() as usize, it.byte() as usize));
        let skipped = text[byte..].bytes().take_while(|byte| *byte == b'\n').count();
        // Spreadsheets leave out empty cells at a row's end, but they end the row.
        let is_last = reader.position().byte() as usize >= text.len();
        let is_cut = is_last && row.len() < names.len() && !text.ends_with(['\n', '\r']);
        let cells = check_quotes(&row, names.len(), separator).and_then(|()| match is_cut {
            true => {
                Err("the file ends within this row; export it again, or end the row with a line break".into())
            }
            false => cells(&names, &row, columns),
        });
        records.push(Record { number: first + line - 1 + skipped, cells });
    }
    Ok(records)
}

/// Firebase does not escape the quotes in a name, so each line is read alone.
fn of_firebase(text: &str, first: usize, separator: u8, columns: &mut Columns) -> Vec<Record> {
    let (names, mut records) = (firebase::COLUMNS.map(str::to_owned), Vec::new());
    for (number, line) in (first..).zip(text.lines()) {
        let row = split(line, separator);
        if firebase::is_row(&row) {
            // Its last column is JSON, with commas that are not escaped either.
            let row = row.iter().take(names.len()).collect();
            records.push(Record { number, cells: cells(&names, &row, columns) });
        } else if !is_blank(&row) {
            let why = "this is no row of Firebase's CSV, as when a name has a quote; export as JSON";
            records.push(Record { number, cells: Err(why.into()) });
        }
    }
    records
}

fn cells(names: &[String], row: &StringRecord, columns: &mut Columns) -> Result<Vec<Cell>, String> {
    if row.iter().skip(names.len()).any(|text| !text.trim().is_empty()) {
        return Err(format!(
            "it has more than {} cells; quote those that contain the separator",
            names.len()
        ));
    }
    let text = |index| row.get(index).filter(|text| !NULLS.contains(&text.trim())).unwrap_or_default();
    Ok(names.iter().enumerate().filter_map(|(index, name)| columns.cell(name, text(index))).collect())
}

/// A quote that is never closed puts the following users into one cell.
fn check_quotes(row: &StringRecord, width: usize, separator: u8) -> Result<(), String> {
    let later_lines = || row.iter().flat_map(|text| text.lines().skip(1));
    if later_lines().any(|line| line.matches(char::from(separator)).count() + 1 >= width) {
        return Err(format!(
            "a quote is not closed, and hides the next {} lines; close it",
            later_lines().count()
        ));
    }
    Ok(())
}

fn is_blank(row: &StringRecord) -> bool {
    row.iter().all(|text| text.trim().is_empty())
}

fn split(line: &str, separator: u8) -> StringRecord {
    reader(line, separator).into_records().next().and_then(Result::ok).unwrap_or_default()
}

fn reader(text: &str, separator: u8) -> csv::Reader<&[u8]> {
    ReaderBuilder::new().delimiter(separator).has_headers(false).flexible(true).from_reader(text.as_bytes())
}
