//! `realm bots`: the demo's load and its reckoning, against a cluster that somebody else runs and may do to it
//! what he likes meanwhile.

use std::{fs, path::PathBuf, sync::Arc, sync::atomic::Ordering, time::Duration};

use anyhow::{Context, Result};
use millet::{client, core::Secret};
use parking_lot::Mutex;

use super::{SETTLE, bots::Bots, calls::Calls, cluster::Heard, readback, report::Report};

/// The bots' settings.
#[derive(Clone, Debug, clap::Args)]
pub struct Options {
    /// API listeners, `host:port`. A call that one does not take goes to the next; the same one may be named
    /// again if a load balancer stands behind it.
    #[arg(long, value_delimiter = ',', required = true)]
    api: Vec<String>,
    /// The authority that signed the nodes' certificates (PEM): they are called over TLS.
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// A file with a token of the role `call`.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Players, each with a bot.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(2..=1_000_000))]
    players: u64,
    /// Number of the first hero and guild: others than those of an earlier load, whose deeds would count as doubled.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// Seconds of load, at most; Ctrl-C ends it earlier, and the reckoning follows.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Calls a second.
    #[arg(long, default_value_t = 300.0)]
    rate: f64,
    /// The load's seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print a JSON object as the last line.
    #[arg(long)]
    json: bool,
}

/// What the nodes are shown, and must show.
fn shown(o: &Options) -> Result<client::Options> {
    let read = |path: &PathBuf| fs::read(path).with_context(|| path.display().to_string());
    let token = o.token_file.as_ref().map(read).transpose()?;
    let mut options = client::Options::default();
    options.authority = o.ca.as_ref().map(read).transpose()?;
    options.token = token.map(|bytes| Secret::new(&String::from_utf8_lossy(&bytes)));
    Ok(options)
}

/// Plays, then reads everything back. The process's exit code: 0 if every call was answered and nothing was
/// lost or doubled.
pub(crate) async fn run(o: Options) -> Result<i32> {
    let heard = Arc::new(Mutex::new(Heard::of_strangers(o.api.len())));
    let bots = Bots::new(Calls::connect(&o.api, &shown(&o)?, heard)?.from(o.first), o.players);
    for (i, _) in o.api.iter().enumerate() {
        bots.calls.until_serving(i, o.players + i as u64).await?;
    }
    let ready_ms = bots.now().as_millis() as u64;
    bots.enter().await;
    println!("the bots play");
    let begin = bots.now();
    let deeds_before = bots.accounts.lock().total.deeds;
    let load = tokio::spawn(bots.clone().run(o.seed, o.rate, begin + Duration::from_secs(o.seconds)));
    let stop = load.abort_handle();
    tokio::select! {
        ended = load => ended.context("the load ended early")?,
        signal = tokio::signal::ctrl_c() => { signal?; stop.abort() }
    }
    let played = (bots.now() - begin).as_secs_f64();
    let deeds_per_s = (bots.accounts.lock().total.deeds - deeds_before) as f64 / played;
    let settled = bots.now() + SETTLE;
    while bots.in_flight.load(Ordering::Relaxed) > 0 && bots.now() < settled {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let read = readback::read_back(&bots).await;
    let nodes = o.api.len() as u64;
    let report = Report::new(nodes, o.players, ready_ms, deeds_per_s, &bots, &read, false, None);
    print!("{}", report.full());
    if o.json {
        println!("{}", serde_json::to_string(&report)?);
    }
    Ok(i32::from(report.has_failed()))
}
