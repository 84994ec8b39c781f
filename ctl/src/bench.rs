//! `milletctl bench`: bounded load through the API listener, with percentiles. It writes to the grains it
//! calls; only listeners of this machine are taken without a word.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use clap::{Args, Subcommand};
use hdrhistogram::Histogram;
use millet_client::{Client, is_loopback};
use millet_proto::admin::{DeactivateGrainRequest, GrainName, WriteOptions};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::{
    call::{connect, timeout},
    exit::{Exit, Trouble, one_line},
    explain::problem,
    input::name,
    output::{Answer, Grid, col},
    session::Session,
    text::parse_span,
};

/// Longest run: it is a look, no soak.
const DURATION_MOST: Duration = Duration::from_secs(600);
/// Calls under way at most: more wait within the client.
const AT_ONCE_MOST: u32 = 1024;
/// Latencies are kept to a thousandth, up to the longest deadline there is.
const DIGITS: u8 = 3;
const MICROS_MOST: u64 = 120_000_000;

/// What to load.
#[derive(Subcommand)]
pub enum Command {
    /// Calls a method of one grain.
    Call {
        #[arg(value_name = "TYPE/KEY", value_parser = name)]
        grain: GrainName,
        #[command(flatten)]
        load: Load,
    },
    /// Calls a method of ever new grains, so that each call activates one.
    Activate {
        #[arg(value_name = "TYPE")]
        ty: String,
        /// The first key; numbers count up from it, text gets a number behind it.
        #[arg(long, value_name = "KEY", default_value = "1000000000")]
        first: String,
        #[command(flatten)]
        load: Load,
    },
    /// Deactivates a grain and calls it, again and again: each call gets it a lease or an activation anew.
    Lease {
        #[arg(value_name = "TYPE/KEY", value_parser = name)]
        grain: GrainName,
        #[command(flatten)]
        load: Load,
    },
}

/// How much of it.
#[derive(Args, Clone)]
pub struct Load {
    /// The method, spelled as declared.
    #[arg(value_name = "METHOD")]
    method: String,
    /// Its arguments.
    #[arg(value_name = "JSON", default_value = "{}")]
    args: String,
    /// Ends after so long.
    #[arg(long, value_name = "SPAN", default_value = "10s", value_parser = duration)]
    duration: Duration,
    /// Ends after so many calls.
    #[arg(long, value_name = "N", default_value_t = u64::MAX, hide_default_value = true)]
    count: u64,
    /// Calls under way at a time. `lease` has one.
    #[arg(long, value_name = "N", default_value_t = 16,
        value_parser = clap::value_parser!(u32).range(1..=i64::from(AT_ONCE_MOST)))]
    at_once: u32,
    /// Seconds for each call.
    #[arg(long, value_name = "S", default_value = "10", value_parser = timeout)]
    timeout: Duration,
    /// Also nodes on other machines.
    #[arg(long)]
    yes_remote: bool,
}

fn duration(text: &str) -> Result<Duration, String> {
    match parse_span(text)? {
        span if span <= DURATION_MOST => Ok(span),
        _ => Err(format!("at most {}s", DURATION_MOST.as_secs())),
    }
}

/// What came of the calls.
struct Tally {
    took: Histogram<u64>,
    failed: u64,
    /// The first failure, in words.
    why: Option<String>,
}

impl Tally {
    fn new() -> Result<Self, Trouble> {
        let took = Histogram::new_with_bounds(1, MICROS_MOST, DIGITS)
            .map_err(|e| Trouble::new(Exit::Failed, e.to_string(), "report it"))?;
        Ok(Self { took, failed: 0, why: None })
    }

    fn add(&mut self, took: Duration, outcome: Result<(), String>) {
        match outcome {
            Ok(()) => self.took.saturating_record(u64::try_from(took.as_micros()).unwrap_or(u64::MAX)),
            Err(why) => {
                self.failed += 1;
                self.why.get_or_insert(why);
            }
        }
    }

    fn merge(&mut self, other: Self) {
        // Both have the same bounds.
        let _ = self.took.add(other.took);
        self.failed += other.failed;
        self.why = self.why.take().or(other.why);
    }
}

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let (Command::Call { load, .. } | Command::Activate { load, .. } | Command::Lease { load, .. }) = command;
    refuse_remote(session, load, matches!(command, Command::Lease { .. }))?;
    let client = connect(session)?;
    let begun = Instant::now();
    let rows = match command {
        Command::Call { grain, .. } => {
            let grain = grain.clone();
            vec![("call", spread(client, load, move |_| grain.clone()).await?)]
        }
        Command::Activate { ty, first, .. } => {
            let (ty, first) = (ty.clone(), first.clone());
            let fresh = move |n: u64| GrainName { r#type: ty.clone(), key: key(&first, n) };
            vec![("activate", spread(client, load, fresh).await?)]
        }
        Command::Lease { grain, .. } => {
            let (ended, called) = leases(client, session, grain, load).await?;
            vec![("deactivate", ended), ("call", called)]
        }
    };
    Ok(report(rows, begun.elapsed()))
}

/// Load on somebody else's machine is asked for twice.
fn refuse_remote(session: &Session, load: &Load, admin: bool) -> Result<(), Trouble> {
    let admin = if admin { session.admin.as_str() } else { "" };
    let addresses =
        session.endpoint.split(',').chain(admin.split(',')).map(str::trim).filter(|a| !a.is_empty());
    for addr in addresses {
        let host = addr.trim_start_matches("http://").rsplit_once(':').map_or(addr, |(host, _)| host);
        if !is_loopback(host) && !load.yes_remote {
            let what = format!("{addr} is not on this machine");
            return Err(Trouble::usage(what, "if it may bear the load: --yes-remote").at(addr));
        }
    }
    Ok(())
}

fn key(first: &str, n: u64) -> String {
    match first.parse::<u64>() {
        Ok(first) => first.wrapping_add(n).to_string(),
        Err(_) => format!("{first}{n}"),
    }
}

/// As many callers as asked for; each takes the next number until time or numbers are used up.
async fn spread<F>(client: Client, load: &Load, of: F) -> Result<Tally, Trouble>
where
    F: Fn(u64) -> GrainName + Send + Sync + 'static,
{
    let (of, next) = (Arc::new(of), Arc::new(AtomicU64::new(0)));
    let end = Instant::now() + load.duration;
    let mut callers = JoinSet::new();
    for _ in 0..load.at_once {
        let (client, of, next, load) = (client.clone(), of.clone(), next.clone(), load.clone());
        let mut tally = Tally::new()?;
        callers.spawn(async move {
            loop {
                let n = next.fetch_add(1, Ordering::Relaxed);
                if n >= load.count || Instant::now() >= end {
                    return tally;
                }
                let begun = Instant::now();
                let outcome = one(&client, &of(n), &load).await;
                tally.add(begun.elapsed(), outcome);
            }
        });
    }
    let mut all = Tally::new()?;
    while let Some(tally) = callers.join_next().await {
        all.merge(tally.map_err(|e| Trouble::new(Exit::Failed, e.to_string(), "report it"))?);
    }
    Ok(all)
}

async fn one(client: &Client, grain: &GrainName, load: &Load) -> Result<(), String> {
    let answer = client.call_json(&grain.r#type, &grain.key, &load.method, &load.args, load.timeout).await;
    answer.map(|_| ()).map_err(|e| problem(&e).0)
}

async fn leases(
    client: Client,
    session: &Session,
    grain: &GrainName,
    load: &Load,
) -> Result<(Tally, Tally), Trouble> {
    let mut grains = session.grains().await?;
    let (mut ended, mut called) = (Tally::new()?, Tally::new()?);
    let end = Instant::now() + load.duration;
    for _ in 0..load.count {
        if Instant::now() >= end {
            break;
        }
        let begun = Instant::now();
        let outcome = one(&client, grain, load).await;
        called.add(begun.elapsed(), outcome);
        let begun = Instant::now();
        let options = Some(WriteOptions::default());
        let ask = DeactivateGrainRequest { name: Some(grain.clone()), options, force: false };
        let outcome = grains.deactivate_grain(ask).await.map(|_| ()).map_err(|s| s.message().to_owned());
        ended.add(begun.elapsed(), outcome);
    }
    Ok((ended, called))
}

struct Row {
    name: &'static str,
    tally: Tally,
    seconds: f64,
}

impl Row {
    fn at(&self, quantile: f64) -> String {
        format!("{:.2}ms", self.tally.took.value_at_quantile(quantile) as f64 / 1000.0)
    }

    fn rate(&self) -> f64 {
        if self.seconds > 0.0 { self.tally.took.len() as f64 / self.seconds } else { 0.0 }
    }
}

fn report(rows: Vec<(&'static str, Tally)>, took: Duration) -> Answer {
    let row = |(name, tally)| Row { name, tally, seconds: took.as_secs_f64() };
    let rows: Vec<Row> = rows.into_iter().map(row).collect();
    let grid = Grid::of(
        &rows,
        &[
            col("WHAT", |r: &Row| r.name.into()),
            col("DONE", |r| r.tally.took.len().to_string()),
            col("FAILED", |r| r.tally.failed.to_string()),
            col("PER-S", |r| format!("{:.0}", r.rate())),
            col("P50", |r| r.at(0.5)),
            col("P90", |r| r.at(0.9)),
            col("P99", |r| r.at(0.99)),
            col("P99.9", |r| r.at(0.999)),
            col("MAX", |r| r.at(1.0)),
        ],
    );
    let micros = |r: &Row, quantile| r.tally.took.value_at_quantile(quantile);
    let value = |r: &Row| -> Value {
        json!({
            "what": r.name, "done": r.tally.took.len(), "failed": r.tally.failed, "perSecond": r.rate(),
            "p50Micros": micros(r, 0.5), "p90Micros": micros(r, 0.9), "p99Micros": micros(r, 0.99),
            "p999Micros": micros(r, 0.999), "maxMicros": micros(r, 1.0),
        })
    };
    let names = rows.iter().map(|r| r.name.to_owned()).collect();
    let answer = Answer::local(rows.iter().map(value).collect(), grid, names);
    match rows.iter().find_map(|r| r.tally.why.as_ref()) {
        Some(why) => answer.note(format!("the first failure: {}", one_line(why))).exit(Exit::Failed),
        None => answer,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fresh_keys_count_up_or_get_a_number() {
        assert_eq!((key("100", 7), key("bench-", 7)), ("107".into(), "bench-7".into()));
    }

    #[test]
    fn a_run_is_bounded() {
        assert!(duration("10m").is_ok() && duration("11m").is_err() && duration("1000000h").is_err());
    }

    #[test]
    fn failures_are_counted_apart_from_times() {
        let mut tally = Tally::new().expect("bounds");
        tally.add(Duration::from_millis(2), Ok(()));
        tally.add(Duration::from_secs(5), Err("no".into()));
        assert_eq!((tally.took.len(), tally.failed, tally.why.as_deref()), (1, 1, Some("no")));
        assert!((1990..=2010).contains(&tally.took.max()), "{}", tally.took.max());
    }
}
