//! `filling COUNT`: a deploy adds an index to so many stored orders, while callers keep changing their keys. The node that
//! fills is killed halfway, and started again. Prints its progress, and then one line of JSON.
//!
//! Three members store the orders, and two further processes host them. The callers are in this one, which hosts nothing.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};

use anyhow::{Context, Result, ensure};
use millet::{GrainId, Node};
use millet_core::{SessionId, hash};
use millet_directory::View;
use serde_json::{Value, json};

use crate::{
    child::Child,
    drive::Target,
    host::Members,
    node::with_node,
    orders::{self, Orders, Scanned},
    sweeps::Load,
};

const CALLERS: u64 = 8;
const SHOWN_FAILURES: u64 = 10;
/// The orders of `--smoke`. The deploy must end before the fill does.
const SMALL: u64 = 20_000;

/// The orders, and the books of failed calls.
#[derive(Clone)]
struct Witness {
    orders: Orders,
    books: Arc<Books>,
}

#[derive(Default)]
struct Books {
    /// The killed node's session, and the callers' view just before the kill.
    kill: OnceLock<(SessionId, Arc<View>)>,
    failed_elsewhere: AtomicU64,
}

impl Target for Witness {
    async fn ask(&self, key: u64, by: u64) -> Result<u64> {
        let view = self.orders.node.directory().view();
        self.orders.ask(key, by).await.inspect_err(|error| {
            let is_explained = self.books.was_on_killed_node(key, &view);
            if !is_explained && self.books.failed_elsewhere.fetch_add(1, Ordering::Relaxed) < SHOWN_FAILURES {
                eprintln!("a call to the order {key} has failed, and not on the killed node: {error}");
            }
        })
    }
}

impl Books {
    /// Whether the kill explains a failed call, which began with `view`. The call must have begun before the killed session
    /// ended, and that session must have held its shard, then or at the kill.
    fn was_on_killed_node(&self, key: u64, view: &View) -> bool {
        let Some((killed, at_kill)) = self.kill.get() else { return false };
        let grain = GrainId::new(orders::ty(), key);
        let holder = |view: &View| {
            let shard = hash::shard_of(hash::grain_hash(&grain), view.shard_count(&grain.ty)?);
            Some(view.shard_holder(&grain.ty, shard)?.0.id)
        };
        view.session(*killed).is_some() && [holder(view), holder(at_kill)].contains(&Some(*killed))
    }
}

/// Fails if the index differs from a scan, if an answered change is lost, or if a call has failed on a living node.
pub fn run(count: &str) -> Result<Value> {
    let count = if count == "--smoke" { Some(SMALL) } else { count.parse().ok() };
    let count = count.filter(|count| (1_000..=100_000_000).contains(count));
    let count = count.context("give --smoke, or a COUNT from 1000 to 100000000")?;
    let members = Members::three()?;
    with_node(members.worker("callers"), move |node| async move {
        tokio::task::spawn_blocking(move || fill(&members, &node, count)).await?
    })
}

fn fill(members: &Members, node: &Arc<Node>, count: u64) -> Result<Value> {
    let began = Instant::now();
    orders::store(node, count)?;
    eprintln!("{count} orders are stored, after {:.1?}", began.elapsed());
    let old = [members.orders_process("old0", "plain")?, members.orders_process("old1", "plain")?];
    let witness = Witness {
        orders: Orders { node: node.clone(), has_index: true, totals: Some(count) },
        books: Arc::default(),
    };
    let load = Load::start(&witness, CALLERS, count);
    load.until(|done| Ok(done >= 100 * CALLERS))?;

    let began = Instant::now();
    let (mut hosts, first_filler) = deploy(members, node, old)?;
    eprintln!("both hosts have the index, after {:.1?}", began.elapsed());
    let halfway = orders::watch_fill(node, |fill| fill.read_count >= count / 2)?;
    ensure!(!halfway.is_done, "the fill has ended before the kill; give a larger COUNT");
    let filler = usize::from(halfway.filler != first_filler);
    let session = SessionId(hosts[filler].ask("session")?.parse()?);
    witness.books.kill.get_or_init(|| (session, node.directory().view()));
    hosts[filler].kill();
    let (killed, at_kill) = (Instant::now(), orders::watch_fill(node, |_| true)?);
    ensure!(!at_kill.is_done, "the fill has ended before the kill; give a larger COUNT");
    eprintln!("the host that fills is killed, at {} orders", at_kill.read_count);
    hosts[filler] = members.orders_process(&format!("new{filler}"), "indexed")?;
    let resumed = orders::watch_fill(node, |fill| fill.filler != halfway.filler || fill.is_done)?;
    ensure!(resumed.filler != halfway.filler, "the killed host was not the one that fills");
    let stood_still = killed.elapsed();
    orders::until_indexed(node)?;
    let (took, tally) = (began.elapsed(), load.stop());
    eprintln!("the index answers, after {took:.1?}; it is now compared with a scan");

    let scanned = Scanned::read(node, count)?;
    // A failed call may have been stored.
    let keeps_changes = (tally.done..=tally.done + tally.failed).contains(&scanned.changes);
    let (difference, elsewhere) =
        (scanned.difference(node)?, witness.books.failed_elsewhere.load(Ordering::Relaxed));
    let report = json!({
        "grains": count, "fill_s": took.as_secs_f64(), "killed_at": at_kill.read_count,
        "taken_over_s": stood_still.as_secs_f64(), "calls": tally.done + tally.failed,
        "failed_on_killed_node": tally.failed - elsewhere, "failed_elsewhere": elsewhere,
        "slowest_s": tally.slowest.as_secs_f64(), "keeps_changes": keeps_changes, "is_exact": difference.is_none(),
    });
    let difference = difference.inspect(|difference| eprintln!("{difference}"));
    ensure!(difference.is_none() && keeps_changes && elsewhere == 0, "the fill was not clean: {report}");
    Ok(report)
}

/// Replaces the hosts one by one. Returns the new ones, and the name that the first has as the index's filler.
fn deploy(members: &Members, node: &Node, old: [Child; 2]) -> Result<(Vec<Child>, u64)> {
    let (mut hosts, mut first_filler) = (Vec::new(), None);
    for (n, mut old) in old.into_iter().enumerate() {
        hosts.push(members.orders_process(&format!("new{n}"), "indexed")?);
        first_filler.get_or_insert(orders::watch_fill(node, |_| true)?.filler);
        old.ask("leave")?;
    }
    Ok((hosts, first_filler.context("there are two hosts")?))
}
