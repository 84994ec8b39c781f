//! Output forms: one answer as table, JSON, lines of JSON, YAML or names. Verbs build an [`Answer`]; nothing
//! else decides what standard output looks like. Errors are printed here too: three lines, or one JSON object.

use std::{
    borrow::Cow,
    io::{self, Write as _},
};

use clap::ValueEnum;
use prost::{Message, Name};
use serde_json::{Value, json};

use crate::{
    exit::{Exit, Trouble, one_line},
    json,
    text::{self, clean, columns},
};

/// What standard output looks like.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Output {
    /// Columns for people.
    Table,
    /// All columns.
    Wide,
    /// The answer in proto3 JSON.
    Json,
    /// One row a line, in proto3 JSON.
    Jsonl,
    /// The same value as `json`.
    Yaml,
    /// One name a line, as other commands take it.
    Name,
}

/// The form that was asked for.
#[derive(Clone, Debug)]
pub struct Form {
    pub output: Output,
    pub columns: Vec<String>,
    pub headers: bool,
    /// Whether to colour standard output, and standard error.
    pub colour: (bool, bool),
}

impl Form {
    /// Refuses what contradicts itself.
    pub fn check(&self) -> Result<(), Trouble> {
        if !self.columns.is_empty() && !self.is_table() {
            let next = "leave --columns out, or take -o table";
            return Err(Trouble::usage("--columns chooses columns of a table, and -o is none", next));
        }
        Ok(())
    }

    pub fn is_table(&self) -> bool {
        matches!(self.output, Output::Table | Output::Wide)
    }

    pub fn red(&self, text: &str) -> String {
        if self.colour.1 { format!("\x1b[31m{text}\x1b[0m") } else { text.to_owned() }
    }

    /// What goes to standard output.
    pub fn render(&self, answer: &Answer) -> Result<String, Trouble> {
        Ok(match self.output {
            Output::Table | Output::Wide => match &answer.body {
                Body::Grid(grid) => self.grid(grid)?,
                Body::Text(_) if !self.columns.is_empty() => {
                    return Err(Trouble::usage("this answer has no columns", "leave --columns out"));
                }
                Body::Text(text) => text.clone(),
            },
            Output::Json => format!("{:#}\n", answer.json),
            Output::Jsonl => answer.rows.iter().map(|row| format!("{row}\n")).collect(),
            Output::Yaml => json::yaml(&answer.json),
            Output::Name => answer.names.iter().map(|name| clean(name) + "\n").collect(),
        })
    }

    fn grid(&self, grid: &Grid) -> Result<String, Trouble> {
        let picked = grid.pick(&self.columns, self.output == Output::Wide)?;
        Ok(if grid.rows.is_empty() { String::new() } else { grid.lines(&picked, self.headers) })
    }
}

/// One column of a table of `R`.
pub struct Column<R> {
    pub name: &'static str,
    pub wide: bool,
    pub of: fn(&R) -> String,
}

/// A column that is always shown.
pub const fn col<R>(name: &'static str, of: fn(&R) -> String) -> Column<R> {
    Column { name, wide: false, of }
}

/// A column that `-o wide` shows.
pub const fn wide<R>(name: &'static str, of: fn(&R) -> String) -> Column<R> {
    Column { name, wide: true, of }
}

/// A table. Cells are plain text; an empty one is shown as a dash, so that every row has as many words.
pub struct Grid {
    columns: Vec<(&'static str, bool)>,
    pub rows: Vec<Vec<String>>,
}

impl Grid {
    pub fn of<R>(rows: &[R], columns: &[Column<R>]) -> Self {
        let cells = |row: &R| columns.iter().map(|c| cell(&(c.of)(row))).collect();
        Self {
            columns: columns.iter().map(|c| (c.name, c.wide)).collect(),
            rows: rows.iter().map(cells).collect(),
        }
    }

    /// Which columns, by number.
    pub fn pick(&self, names: &[String], wide: bool) -> Result<Vec<usize>, Trouble> {
        if names.is_empty() {
            return Ok((0..self.columns.len()).filter(|i| wide || !self.columns[*i].1).collect());
        }
        let find = |name: &String| {
            self.columns.iter().position(|(known, _)| known.eq_ignore_ascii_case(name.trim())).ok_or_else(
                || {
                    let known: Vec<_> = self.columns.iter().map(|(name, _)| name.to_lowercase()).collect();
                    Trouble::usage(format!("no column {name:?}"), format!("take from {}", known.join(",")))
                },
            )
        };
        names.iter().map(find).collect()
    }

    /// Aligned lines.
    pub fn lines(&self, picked: &[usize], headers: bool) -> String {
        let head: Vec<String> = self.columns.iter().map(|(name, _)| (*name).to_owned()).collect();
        let rows = headers.then_some(&head).into_iter().chain(&self.rows);
        let length = |row: &Vec<String>, i: usize| columns(&row[i]);
        let width = |i: usize| rows.clone().map(|row| length(row, i)).max().unwrap_or(0);
        let widths: Vec<usize> = picked.iter().map(|i| width(*i)).collect();
        rows.clone()
            .map(|row| line(picked.iter().map(|i| row[*i].as_str()).zip(widths.iter().copied())))
            .collect()
    }

    /// As a part of a larger text.
    pub fn plain(&self) -> String {
        let picked: Vec<usize> = (0..self.columns.len()).filter(|i| !self.columns[*i].1).collect();
        if self.rows.is_empty() { String::new() } else { self.lines(&picked, true) }
    }
}

fn cell(text: &str) -> String {
    if text.is_empty() { "-".into() } else { text::name(text) }
}

/// One line of cells with their widths.
pub fn line<'a>(cells: impl Iterator<Item = (&'a str, usize)>) -> String {
    let mut text = String::new();
    for (cell, width) in cells {
        text.extend([cell, &" ".repeat(width.saturating_sub(columns(cell)) + 2)]);
    }
    text.truncate(text.trim_end().len());
    text.push('\n');
    text
}

/// Names and values under one another, values without content left out.
pub fn fields(fields: &[(&str, String)]) -> String {
    let width = fields.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let shown = fields.iter().filter(|(_, value)| !value.is_empty());
    shown.map(|(name, value)| format!("{name:<width$}  {}\n", clean(value))).collect()
}

enum Body {
    Grid(Grid),
    Text(String),
}

/// What a verb found out, in every form.
pub struct Answer {
    json: Value,
    rows: Vec<Value>,
    names: Vec<String>,
    body: Body,
    /// Said on standard error.
    pub notes: Vec<String>,
    pub exit: Exit,
}

impl Answer {
    /// A list: the response, and its rows.
    pub fn list<M, R>(message: &M, rows: &[R], columns: &[Column<R>], name: fn(&R) -> String) -> Self
    where
        M: Message + Name,
        R: Message + Name,
    {
        let body = Body::Grid(Grid::of(rows, columns));
        let notes = if rows.is_empty() { vec!["nothing found".into()] } else { Vec::new() };
        Self {
            json: json::of(message),
            rows: rows.iter().map(json::of).collect(),
            names: rows.iter().map(name).collect(),
            body,
            notes,
            exit: Exit::Done,
        }
    }

    /// One thing: the response, and how people read it.
    pub fn one<M: Message + Name>(message: &M, text: String, names: Vec<String>) -> Self {
        Self::value(json::of(message), text, names)
    }

    /// What comes from no contract.
    pub fn value(json: Value, text: String, names: Vec<String>) -> Self {
        let rows = vec![json.clone()];
        Self { json, rows, names, body: Body::Text(text), notes: Vec::new(), exit: Exit::Done }
    }

    /// A list that comes from no contract: of objects with these rows.
    pub fn local(rows: Vec<Value>, grid: Grid, names: Vec<String>) -> Self {
        let json = Value::from(rows.clone());
        Self { json, rows, names, body: Body::Grid(grid), notes: Vec::new(), exit: Exit::Done }
    }

    /// The response that a list was made from.
    pub fn whole<M: Message + Name>(mut self, message: &M) -> Self {
        self.json = json::of(message);
        self
    }

    /// Other rows than the one that the whole is.
    pub fn rows<R: Message + Name>(mut self, rows: &[R]) -> Self {
        self.rows = rows.iter().map(json::of).collect();
        self
    }

    pub fn note(mut self, note: impl Into<String>) -> Self {
        self.notes.push(note.into());
        self
    }

    /// Says whose answers are missing: what was found is a part, and a script must see that too.
    pub fn missing(self, nodes: &[String]) -> Self {
        if nodes.is_empty() {
            return self;
        }
        self.note(format!("without {}: no answer", nodes.join(", "))).exit(Exit::Unknown)
    }

    pub fn exit(mut self, exit: Exit) -> Self {
        self.exit = exit;
        self
    }

    /// Prints it: data on standard output, notes on standard error.
    pub fn print(&self, form: &Form) -> Result<Exit, Trouble> {
        let text = form.render(self)?;
        let written = write(&shielded(&text)).map_err(|trouble| match self.exit {
            Exit::Done => trouble,
            // What became of a write counts more than what became of its answer.
            exit => Trouble { exit, ..trouble },
        });
        for note in &self.notes {
            tell(&crate::exit::one_line(note));
        }
        match written? {
            true => Ok(self.exit),
            false => std::process::exit(self.exit as i32),
        }
    }
}

/// To standard output. A reader that has gone away (`| head`) wants no more, which is no failure.
pub fn print(text: &str) -> Result<(), Trouble> {
    print_exactly(&shielded(text))
}

/// As [`print()`], for a write that must say where it has stopped. False if the reader has gone away.
pub fn print_while_read(text: &str) -> Result<bool, Trouble> {
    write(&shielded(text))
}

/// As [`print()`], byte for byte: for output that goes to no terminal.
pub fn print_exactly(text: &str) -> Result<(), Trouble> {
    match write(text)? {
        true => Ok(()),
        false => std::process::exit(Exit::Done as i32),
    }
}

/// To standard output; false if its reader has gone away.
fn write(text: &str) -> Result<bool, Trouble> {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(e) if e.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(e) => Err(Trouble::new(Exit::Failed, format!("standard output: {e}"), "write somewhere else")),
        Ok(()) => Ok(true),
    }
}

/// A line on standard error. Where nobody reads it, the exit code still says what happened.
pub fn tell(line: &str) {
    let _ = writeln!(io::stderr(), "{}", shielded(line));
}

/// Without DEL and the controls from U+0080 on, which JSON leaves as they are and a terminal obeys; written so
/// that JSON and YAML read them back. Those below a space are escaped per field ([`clean`]) or by JSON: line
/// breaks and colours are ours.
fn shielded(text: &str) -> Cow<'_, str> {
    let is_bad = |c: char| ('\u{7f}'..='\u{9f}').contains(&c);
    if !text.contains(is_bad) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        match is_bad(c) {
            true => out.push_str(&format!("\\u{:04x}", u32::from(c))),
            false => out.push(c),
        }
    }
    Cow::Owned(out)
}

/// What a command leaves to be printed.
pub enum Done {
    Answer(Answer),
    /// It printed as it went.
    Printed,
}

impl From<Answer> for Done {
    fn from(answer: Answer) -> Self {
        Self::Answer(answer)
    }
}

impl Trouble {
    /// Writes it to standard error.
    pub fn say(&self, form: &Form) -> Exit {
        if matches!(form.output, Output::Json | Output::Jsonl) {
            let error = json!({
                "code": self.exit as u8,
                "endpoint": self.at,
                "message": one_line(&self.what),
                "next": self.next,
            });
            tell(&json!({ "error": error }).to_string());
            return self.exit;
        }
        tell(&format!("{} {}", form.red("error:"), one_line(&self.what)));
        if !self.at.is_empty() {
            tell(&format!("   at: {}", clean(&self.at)));
        }
        if !self.next.is_empty() {
            tell(&format!(" next: {}", one_line(&self.next)));
        }
        self.exit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: &[Column<(&str, u64)>] =
        &[col("NAME", |r| r.0.into()), col("N", |r| crate::text::some(r.1)), wide("MORE", |r| r.0.repeat(2))];

    #[test]
    fn columns_line_up_and_are_chosen_by_name() {
        let grid = Grid::of(&[("a", 1), ("long", 0)], COLUMNS);
        assert_eq!(grid.plain(), "NAME  N\na     1\nlong  -\n");
        let picked = grid.pick(&["more".into(), "N".into()], false).expect("both are there");
        assert_eq!(grid.lines(&picked, false), "aa        1\nlonglong  -\n");
        let refused = grid.pick(&["nme".into()], false).expect_err("no such column");
        assert!(refused.next.contains("name,n,more"), "{refused:?}");
    }

    #[test]
    fn what_a_name_holds_moves_no_cursor() {
        let grid = Grid::of(&[("a\x1b[2J\n", 1)], COLUMNS);
        assert_eq!(grid.plain(), "NAME          N\na\\u{1b}[2J\\n  1\n");
    }

    #[test]
    fn what_json_leaves_as_it_is_moves_no_cursor_and_is_read_back() {
        let value = serde_json::json!({ "a\u{9b}2J": "\u{7f}\u{85}\u{a0}é" });
        let json = format!("{value:#}");
        let shown = shielded(&json);
        assert!(shown.contains(r"a\u009b2J") && shown.contains("\\u007f\\u0085\u{a0}é"), "{shown}");
        assert_eq!(serde_json::from_str::<Value>(&shown).expect("still JSON"), value);
        assert!(!shielded(&json::yaml(&value)).contains(['\u{7f}', '\u{85}', '\u{9b}']));
    }

    #[test]
    fn an_answer_without_all_nodes_is_a_part() {
        let whole = || Answer::value(Value::Null, String::new(), Vec::new());
        assert_eq!(whole().missing(&[]).exit, Exit::Done);
        assert_eq!(whole().missing(&["n3".into()]).exit, Exit::Unknown);
    }
}
