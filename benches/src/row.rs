//! What a row is: the work, the sides that do it, the goals, and the peers that do the same.
//!
//! The runner (`cargo xtask bench`) reads all of this as JSON; it knows no row by name.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde::Serialize;

/// What one run of one side gives: figures by name. Names are shared by all sides of a row.
pub type Figures = Vec<(&'static str, f64)>;

/// How much work a run does.
#[derive(Clone, Copy, Default, Debug)]
pub struct Size {
    /// The small form: shows that the row runs, measures nothing.
    pub smoke: bool,
    /// What `--callers` says.
    pub callers: Option<u64>,
    seconds: Option<u64>,
}

impl Size {
    /// Reads `--smoke`, `--callers N` and `--seconds N`.
    pub fn parse(words: &[&str]) -> Result<Self> {
        let (mut size, mut words) = (Self::default(), words.iter());
        while let Some(&word) = words.next() {
            let mut number = || {
                let number = words.next().and_then(|n| n.parse().ok()).filter(|n| (1..=100_000).contains(n));
                number.with_context(|| format!("{word} needs a number from 1 to 100000"))
            };
            match word {
                "--smoke" => size.smoke = true,
                "--callers" => size.callers = Some(number()?),
                "--seconds" => size.seconds = Some(number()?),
                _ => bail!("unknown option {word}; there are --smoke, --callers N and --seconds N"),
            }
        }
        Ok(size)
    }

    /// The callers of a row that runs for a time.
    pub fn callers(self, default: u64) -> u64 {
        self.callers.unwrap_or(self.of(default, 4))
    }

    /// How long such a row measures.
    pub fn time(self) -> Duration {
        self.seconds.map_or(Duration::from_millis(self.of(3_000, 100)), Duration::from_secs)
    }

    /// The seconds of a row that has its own default.
    pub fn seconds(self, default: u64) -> u64 {
        self.seconds.unwrap_or(default)
    }

    /// So much in full, so much in the small form.
    pub fn of(self, full: u64, small: u64) -> u64 {
        if self.smoke { small } else { full }
    }
}

/// One line of the table.
#[derive(Serialize)]
pub struct Row {
    /// As it is asked for on the command line.
    pub name: &'static str,
    /// Exactly what work is done, and what the figures are.
    pub work: &'static str,
    /// Who does it; the first is ours, the others are floors.
    pub sides: &'static [Side],
    /// What is wanted of ours.
    pub goals: &'static [Goal],
    /// Other libraries that do the same work, in `benches/peers`.
    pub peers: &'static [&'static str],
    /// What the row should have and has not, and why.
    pub missing: &'static [&'static str],
}

/// Somebody who does a row's work.
#[derive(Serialize)]
pub struct Side {
    /// Its name in the table.
    pub name: &'static str,
    /// Does the work once, in a process of its own.
    #[serde(skip)]
    pub run: fn(Size) -> Result<Figures>,
    /// A program that must be installed, or `$` and the environment variable that has its path.
    needs: Option<&'static str>,
    /// `--no-peers` and `--smoke` leave it out.
    is_peer: bool,
}

impl Side {
    /// One that needs nothing else.
    pub const fn new(name: &'static str, run: fn(Size) -> Result<Figures>) -> Self {
        Self { name, run, needs: None, is_peer: false }
    }

    /// A peer that runs as a server, and needs this program or file.
    pub const fn peer(mut self, program: &'static str) -> Self {
        self.is_peer = true;
        self.needs(program)
    }

    /// One that starts this program.
    pub const fn needs(mut self, program: &'static str) -> Self {
        self.needs = Some(program);
        self
    }
}

/// What is wanted of a figure of ours: a number, or a multiple of the same figure of another side.
#[derive(Serialize)]
pub struct Goal {
    figure: &'static str,
    /// The side whose figure it is; none: the first.
    by: Option<&'static str>,
    /// The side or peer whose figure is multiplied; none: the bound is the figure itself.
    of: Option<&'static str>,
    at_least: Option<f64>,
    at_most: Option<f64>,
}

impl Goal {
    /// The figure is this or more.
    pub const fn at_least(figure: &'static str, bound: f64) -> Self {
        Self { figure, by: None, of: None, at_least: Some(bound), at_most: None }
    }

    /// The figure is this or less.
    pub const fn at_most(figure: &'static str, bound: f64) -> Self {
        Self { figure, by: None, of: None, at_least: None, at_most: Some(bound) }
    }

    /// The figure is another side's of ours.
    pub const fn by(mut self, side: &'static str) -> Self {
        self.by = Some(side);
        self
    }

    /// The bound is a multiple of what this side or peer has.
    pub const fn times(mut self, side: &'static str) -> Self {
        self.of = Some(side);
        self
    }
}
