//! The benchmarks' program. `cargo xtask bench` builds it, asks it what there is, and runs one side of one
//! row per process; a figure can be had by hand with `cargo run --release -p millet-benches -- run ROW SIDE`.
//! So it does with the points of the sweeps (`--sweeps`): `… -- sweep NAME POINT`.
//!
//! `row`: what a row is; `rows`: the table, one file each; `floors`: what ours is compared with; `drive` and
//! `tells`: the loops that all sides share; `bare`: a mailbox alone; `child`, `host`: other processes. `sweep`,
//! `sweeps`: how cost grows, one file each; `replica`: the metadata machine by
//! hand. `counts`: single operations whose instructions are counted, not timed. `reminders`, `moves`: many, on real processes.
//! `edge`: servers for WebSocket clients, and their load. `timed`: many timed sends. `sleeping`: many sleeping tasks.
//! `orders`: grains with an index. `filling`: a deploy that adds that index. `archiving`: what an archive costs.
//! `game`: a whole game, on the kit and on Nakama.

mod archiving;
mod bare;
mod child;
mod counter;
mod counts;
mod drive;
mod edge;
mod filling;
mod floors;
mod game;
mod host;
mod memory;
mod moves;
mod node;
mod orders;
mod reminders;
mod replica;
mod row;
mod rows;
mod sleeping;
mod solo;
mod stored;
mod sweep;
mod sweeps;
mod tells;
mod timed;

use std::process::ExitCode;

use anyhow::{Context, Result, bail};

use counts::COUNTS;
use row::{Figures, Size};
use rows::ROWS;
use sweeps::SWEEPS;

const USAGE: &str = "usage: millet-benches list
       millet-benches run ROW SIDE [--smoke] [--callers N] [--seconds N]
       millet-benches sweeps
       millet-benches sweep NAME POINT [--smoke] [--callers N] [--seconds N]
       millet-benches counts
       millet-benches count NAME OPS
       millet-benches game-counts [--smoke] [--callers N]
       millet-benches reminders kill|idle COUNT
       millet-benches timed COUNT GRAINS AFTER_S SPREAD_S
       millet-benches sleeping COUNT GRAINS AFTER_S
       millet-benches filling COUNT | --smoke
       millet-benches archive saves PASSES | size MEGABYTES
       millet-benches moves migrate GRAINS | restart ROUNDS";

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match act(&words) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("millet-benches: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn act(words: &[&str]) -> Result<()> {
    // The tests' profile measures no time, and its instructions are counted with the system's allocator.
    #[cfg(all(feature = "mimalloc", not(debug_assertions)))]
    millet_allocator::start()?;
    match words {
        ["list"] => println!("{}", serde_json::to_string(ROWS)?),
        ["run", row, side, size @ ..] => run(row, side, Size::parse(size)?)?,
        ["sweeps"] => println!("{}", serde_json::to_string(SWEEPS)?),
        ["sweep", name, point, size @ ..] => sweep(name, point, Size::parse(size)?)?,
        ["counts"] => println!("{}", serde_json::to_string(COUNTS)?),
        ["count", name, ops] => count(name, ops.parse().context("OPS is a number")?)?,
        ["game-counts", size @ ..] => print!("{}", game::counts::run(Size::parse(size)?)?),
        ["reminders", "kill", count] => {
            println!("{}", reminders::kill(count.parse().context("COUNT is a number")?)?)
        }
        ["reminders", "idle", count] => {
            println!("{}", reminders::idle(count.parse().context("COUNT is a number")?)?)
        }
        ["timed", words @ ..] => println!("{}", timed::run(words)?),
        ["sleeping", words @ ..] => println!("{}", sleeping::run(words)?),
        ["filling", count] => println!("{}", filling::run(count)?),
        ["archive", "saves", passes] => {
            println!("{}", archiving::saves(passes.parse().context("PASSES is a number")?)?)
        }
        ["archive", "size", size] => {
            println!("{}", archiving::size(size.parse().context("MEGABYTES is a number")?)?)
        }
        ["moves", "migrate", grains] => {
            println!("{}", moves::migrate(grains.parse().context("GRAINS is a number")?)?)
        }
        ["moves", "restart", rounds] => {
            println!("{}", moves::restart(rounds.parse().context("ROUNDS is a number")?)?)
        }
        ["child", "moves", dir, peer, api, members] => moves::node(dir, peer, api, members)?,
        ["child", "reminders", dir, peer, members] => reminders::node(dir, peer, members)?,
        // For the rows' own other processes.
        ["child", "floor"] => {
            drop(child::end_with_parent());
            drive::in_pool(floors::net::serve(|grpc, tcp| child::say_ready(&format!("{grpc} {tcp}"))))?;
        }
        ["child", "game", setup] => game::node::run(setup)?,
        ["child", "edge", task] => edge::run(task)?,
        ["child", words @ ..] => host::run(words)?,
        _ => bail!("{USAGE}"),
    }
    Ok(())
}

/// Does one side's work once and prints its figures as a JSON object.
fn run(row: &str, side: &str, size: Size) -> Result<()> {
    let row = named("row", ROWS, |r| r.name, row)?;
    let side = named("side", row.sides, |s| s.name, side).context(row.name)?;
    let figures = (side.run)(size).with_context(|| format!("{}, {}", row.name, side.name))?;
    print(figures);
    Ok(())
}

/// Does one point's work once and prints its figures as a JSON object; where the machine cannot, why.
fn sweep(name: &str, point: &str, size: Size) -> Result<()> {
    let sweep = named("sweep", SWEEPS, |s| s.name, name)?;
    let point = point.parse().with_context(|| format!("{point:?} is no point of {name}"))?;
    let needed = if size.smoke { sweep::SMALL } else { sweep.memory };
    match memory::shortage(needed(point))? {
        Some(why) => println!("{}", serde_json::json!({ MISSING: why })),
        None => match (sweep.run)(point, size) {
            Err(why) if why.is::<sweep::Missing>() => {
                println!("{}", serde_json::json!({ MISSING: why.to_string() }))
            }
            figures => print(figures.with_context(|| format!("{name} at {point}"))?),
        },
    }
    Ok(())
}

/// Stands where the figures would be.
const MISSING: &str = "missing";

fn print(figures: Figures) {
    let figures: serde_json::Map<_, _> = figures.into_iter().map(|(k, v)| (k.to_owned(), v.into())).collect();
    println!("{}", serde_json::Value::Object(figures));
}

/// Does one operation so many times and prints nothing: what it costs is seen from outside.
fn count(name: &str, ops: u64) -> Result<()> {
    let count = named("operation", COUNTS, |c| c.name, name)?;
    (count.run)(ops).with_context(|| count.name)
}

/// The one of this name; where there is none, what there is.
fn named<'t, T>(kind: &str, all: &'t [T], name: fn(&T) -> &'static str, wanted: &str) -> Result<&'t T> {
    all.iter().find(|one| name(one) == wanted).with_context(|| {
        let names: Vec<&str> = all.iter().map(name).collect();
        format!("no {kind} {wanted:?}; there are {}", names.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// A goal or peer that names a side or figure which is not there would never be looked at.
    #[test]
    fn rows_are_named_once_and_goals_name_sides_that_exist() {
        let mut names = BTreeSet::new();
        for row in ROWS {
            assert!(names.insert(row.name), "{} twice", row.name);
            let listed = serde_json::to_value(row).unwrap();
            for goal in listed["goals"].as_array().unwrap() {
                for of in [&goal["of"], &goal["by"]].into_iter().filter_map(|name| name.as_str()) {
                    let mut known = row.sides.iter().map(|s| s.name).chain(row.peers.iter().copied());
                    assert!(known.any(|name| name == of), "{}: a goal names {of:?}", row.name);
                }
            }
        }
    }

    /// The small form takes the first ones.
    #[test]
    fn sweeps_are_named_once_and_their_points_rise() {
        let mut names = BTreeSet::new();
        for sweep in SWEEPS {
            assert!(names.insert(sweep.name), "{} twice", sweep.name);
            assert!(sweep.points.first().is_some_and(|first| *first > 0), "{}", sweep.name);
            assert!(sweep.points.is_sorted_by(|a, b| a < b), "{}", sweep.name);
        }
    }

    /// Placement is pure and quick: its goals are held here, not only measured.
    #[test]
    fn placement_is_within_its_goals() {
        let row = ROWS.iter().find(|r| r.name == "placement").unwrap();
        let figures = (row.sides[0].run)(Size::parse(&["--smoke"]).unwrap()).unwrap();
        for (name, value) in figures.into_iter().filter(|(name, _)| *name != "place_us") {
            assert!(value <= 1.1, "{name} is {value}");
        }
    }
}
