//! Runs the rows, judges what every row must keep, and prints the table.

use std::time::{Duration, Instant};

use futures::future::join_all;

use crate::abuse::{
    call::{Connection, good, is_served},
    child::Target,
    others::Others,
    rows::{self, Row},
    timing::{KEEPALIVE, despite},
};

/// Marks the line that names the failed rows.
pub const ROWS_FAILED: &str = "rows failed";
/// The run ends after so many failed rows, because each may wait for minutes.
const MOST_FAILURES: usize = 3;
/// What a row may cost the node, in KiB.
const GROWTH: u64 = 64 * 1024;
/// Open files that the largest row needs in either process, with room.
const FILES: u64 = 8192;

/// One line of the table.
struct Line {
    name: &'static str,
    expected: &'static str,
    seen: Result<String, String>,
    growth: u64,
    slowest: Duration,
    took: Duration,
}

/// Runs these rows, or every one if none is named; through TLS if asked.
pub async fn run(only: &[&str], is_tls: bool) {
    raise_files();
    let (quick, patient): (Vec<Row>, Vec<Row>) = rows::all()
        .into_iter()
        .filter(|row| only.is_empty() || only.contains(&row.name))
        .partition(|row| !row.patient);
    if quick.is_empty() && patient.is_empty() {
        let names: Vec<_> = rows::all().iter().map(|row| row.name).collect();
        panic!("no row {}; rows are {}", only.join(", "), names.join(", "));
    }
    let mut target = Target::start(is_tls);
    // First calls take memory that stays: not the attack's.
    Others::start(&target, 33).await.end().await;
    let mut lines = Vec::new();
    // Rows that mostly wait, wait together.
    for rows in quick.into_iter().map(|row| vec![row]).chain([patient]) {
        if !rows.is_empty() && failures(&lines).count() < MOST_FAILURES {
            lines.extend(group(&mut target, rows).await);
        }
    }
    print(&lines);
    let failed: Vec<_> = failures(&lines).collect();
    let tls = if is_tls { " --tls" } else { "" };
    assert!(
        failed.is_empty(),
        "{} of the first {} {ROWS_FAILED}: {}\none alone: cargo xtask abuse{tls} --only ROW",
        failed.len(),
        lines.len(),
        failed.join(", ").replace('\n', " "),
    );
}

/// The failed rows, each with its reasons.
fn failures(lines: &[Line]) -> impl Iterator<Item = String> {
    lines.iter().filter_map(|line| Some(format!("{} ({})", line.name, line.seen.as_ref().err()?)))
}

/// Runs rows at the same time; what is judged of the whole node is judged once for all of them.
async fn group(target: &mut Target, rows: Vec<Row>) -> Vec<Line> {
    let memory = target.watch();
    // A full admin port first closes the connections that have never asked.
    let others = Others::start(target, 1).await;
    let shared: &Target = target;
    let runs = rows.iter().map(|row| async move {
        let start = Instant::now();
        (row.run)(shared).await.map(|seen| (seen, start.elapsed())).map_err(|why| (why, start.elapsed()))
    });
    let results = join_all(runs).await;
    let accepts = accepts(target).await;
    let growth = memory.growth();
    let seen = others.end().await;
    let mut wrong = Vec::new();
    if !target.is_alive() {
        wrong.push("the node has ended".to_owned());
    }
    if growth > GROWTH {
        wrong.push(format!("memory grew by {} MiB", growth / 1024));
    }
    if !seen.errors.is_empty() {
        wrong.push(format!("others: {:?} served, errors {:?}", seen.served, seen.errors));
    }
    wrong.extend(accepts);
    let line = |(row, result): (Row, Result<_, _>)| {
        let (seen_by_row, took) = match result {
            Ok((text, took)) => (Ok(text), took),
            Err((text, took)) => (Err(text), took),
        };
        let judged = match seen_by_row {
            Ok(text) if wrong.is_empty() => Ok(text),
            Ok(text) => Err(format!("{}; {text}", wrong.join("; "))),
            Err(text) => Err([vec![text], wrong.clone()].concat().join("; ")),
        };
        Line { name: row.name, expected: row.expected, seen: judged, growth, slowest: seen.slowest, took }
    };
    rows.into_iter().zip(results).map(line).collect()
}

/// Whether every port still takes a connection and a call; what is wrong if not.
async fn accepts(target: &Target) -> Vec<String> {
    let mut wrong = Vec::new();
    for (port, addr) in target.ports() {
        let calling = despite(KEEPALIVE, || async move {
            let (path, headers, message) = good(port);
            let connection = Connection::open(addr).await.map_err(|why| format!("does not accept: {why}"))?;
            let answer = connection.call(path, headers, message).await;
            if is_served(port, &answer) { Ok(()) } else { Err(format!("answers {}", answer.short())) }
        });
        wrong.extend(calling.await.err().map(|why| format!("afterwards {port} {why}")));
    }
    wrong
}

fn print(lines: &[Line]) {
    let width = |f: fn(&Line) -> usize| lines.iter().map(f).max().unwrap_or(0);
    let (name, expected) = (width(|l| l.name.len()), width(|l| l.expected.chars().count()));
    println!(
        "{:<name$}  {:<expected$}  {:>9}  {:>8}  {:>6}  seen",
        "row", "expected", "RSS", "slowest", "took"
    );
    for line in lines {
        let (mark, seen) = match &line.seen {
            Ok(seen) => ("", seen),
            Err(seen) => ("FAILED ", seen),
        };
        println!(
            "{:<name$}  {:<expected$}  {:>5} KiB  {:>5} ms  {:>4.1} s  {mark}{seen}",
            line.name,
            line.expected,
            line.growth,
            line.slowest.as_millis(),
            line.took.as_secs_f64(),
        );
    }
}

/// Thousands of connections need as many files; the child inherits the limit.
fn raise_files() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    if limit.current.is_some_and(|now| now < FILES) {
        let raised = Rlimit { current: Some(limit.maximum.unwrap_or(FILES).min(FILES)), ..limit };
        if let Err(e) = setrlimit(Resource::Nofile, raised) {
            eprintln!("the limit of open files stays at {:?}: {e}", limit.current);
        }
    }
}
