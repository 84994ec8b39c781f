//! `realm players`: heroes play on three nodes with gateways. Each node is killed once, and then all are replaced in
//! a rolling deploy. Every call must end, every stream be whole or tell its gap, and the deploy not be seen. With
//! `--rough`, every client first changes its address in mid-call.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use anyhow::Result;
use serde::Serialize;
use serde_json::json;

use super::{
    Cluster, LIMIT, LOOK, Outcome, RESUME_MS, Run, all,
    check::{Streams, Visits, p99_ms},
    client::{Client, HUNG, visits},
    failures,
    letters::{Delivery, Letters},
    network::{Balancer, Network},
    tables::Tables,
    until,
    views::Views,
};

const ROLES: [&str; 3] = ["meta,worker,gateway"; 3];
/// The bar for the 99th percentile, over clients, of the longest time without a message in the deploy.
const SILENCE_MS: u64 = 250;

/// The run's settings.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Connected players; up to 20 share a table.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(3..=20_000))]
    clients: u32,
    /// Confirmed pushes that players send each other while the nodes are killed. Default: 6 for each player.
    #[arg(long, value_parser = clap::value_parser!(u32).range(..=10_000_000))]
    confirmed: Option<u32>,
    /// Report silence and resume times, but do not fail for them: for busy machines and unoptimized builds.
    #[arg(long)]
    no_time_limits: bool,
    #[command(flatten)]
    run: Run,
}

#[derive(Default, Serialize)]
struct Report {
    clients: u32,
    calls: usize,
    pushes: usize,
    #[serde(flatten)]
    streams: Streams,
    #[serde(flatten)]
    letters: Delivery,
    views_checked: usize,
    views_wrong: usize,
    offline_in_deploy: usize,
    silence_ms_p99: u64,
    resume_ms_p99: u64,
    resumes: usize,
    offline: usize,
    gaps: usize,
    gaps_in_deploy: usize,
    failed_calls: usize,
    failed_calls_in_deploy: usize,
    hung_calls: usize,
    #[serde(flatten)]
    visits: Visits,
    network: &'static str,
    /// Whether messages flowed again after every fault. The faults end with the first after which they do not.
    recovered: bool,
}

/// Runs it on a cluster of the type `C`. Returns the exit code.
pub async fn run<C: Cluster>(o: Options) -> Result<i32> {
    o.run.on(&ROLES, Vec::new(), async |cluster: &mut C, network| play(&o, network, cluster).await).await
}

async fn play(o: &Options, network: Network, cluster: &mut impl Cluster) -> Result<Outcome<Report>> {
    let balancer = Balancer::new(&cluster.layout().gateways, network)?;
    let tables = Tables::seat(o.clients, &balancer).await?;
    let mut r = Report { clients: o.clients, network: network.name(), ..Report::default() };
    let views = Views::watch(&tables).await?;
    let (load, line) = (tables.start(), tokio::spawn(live_line(tables.clone())));
    let letters = Letters::new(o.confirmed.unwrap_or(6 * o.clients).into(), &tables.clients);
    r.recovered = tables.until_flowing().await
        && (!o.run.rough || roam(&tables).await)
        && kill_each(cluster, &balancer, &tables, &letters).await?;
    let judge_letters = letters.finish().await;
    r.recovered = r.recovered && deploy(cluster, &balancer, &tables, &mut r).await?;
    line.abort();
    r.streams = tables.finish(load).await;
    (r.views_checked, r.views_wrong) = views.finish().await;
    r.letters = judge_letters();

    let calls = tables.calls.lock().clone();
    (r.calls, r.failed_calls) = (calls.count, tables.failed());
    r.hung_calls = calls.errors.get(HUNG).copied().unwrap_or(0);
    (r.pushes, r.gaps) = (tables.sum(|log| log.pushes), tables.sum(|log| log.gaps));
    let resumes: Vec<_> =
        tables.clients.iter().flat_map(|client| client.log.lock().resumes_ns.clone()).collect();
    (r.resumes, r.resume_ms_p99) = (resumes.len(), p99_ms(resumes));
    r.offline = tables.sum(|log| log.offline.is_some().into());
    if let Some(why) = tables.clients.iter().find_map(|client| client.log.lock().offline.clone()) {
        println!("{} clients are offline, one of them for: {why}", r.offline);
    }
    r.visits = log_out(cluster, &tables.clients).await?;

    println!("calls: {}, of which {} failed {:?}", r.calls, r.failed_calls, calls.errors);
    r.print();
    let is_timed = !o.no_time_limits && !o.run.rough;
    if !is_timed {
        println!("times are not judged in this run");
    }
    Ok(Outcome { failures: r.failures(is_timed), report: r })
}

async fn roam(tables: &Tables) -> bool {
    println!("every client changes its address in mid-call");
    tables.clients.iter().for_each(|client| client.roams.store(true, Relaxed));
    until(|| tables.sum(|log| log.resumes_ns.is_empty().into()) == 0).await && tables.until_flowing().await
}

async fn kill_each(
    cluster: &mut impl Cluster,
    balancer: &Balancer,
    tables: &Tables,
    letters: &Letters,
) -> Result<bool> {
    for node in 0..ROLES.len() {
        letters.begin_part(node, ROLES.len()).await;
        println!("kill -9 of node {}", node + 1);
        // The balancer is not told: it finds the port closed.
        cluster.kill(node).await?;
        if !tables.until_flowing().await || !restart(node, cluster, balancer, tables).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn deploy(
    cluster: &mut impl Cluster,
    balancer: &Balancer,
    tables: &Tables,
    r: &mut Report,
) -> Result<bool> {
    let silences = || tables.clients.iter().map(|client| client.log.lock().take_silence_ns()).collect();
    let counts =
        || [tables.sum(|log| log.offline.is_some().into()), tables.sum(|log| log.gaps), tables.failed()];
    let (before, _) = (counts(), silences());
    let mut is_flowing = true;
    for node in 0..ROLES.len() {
        println!("deploy: SIGTERM to node {}", node + 1);
        balancer.set_ready(node, false);
        cluster.leave(node).await?;
        is_flowing = restart(node, cluster, balancer, tables).await?;
        if !is_flowing {
            break;
        }
    }
    r.silence_ms_p99 = p99_ms(silences());
    let after = counts();
    [r.offline_in_deploy, r.gaps_in_deploy, r.failed_calls_in_deploy] =
        [0, 1, 2].map(|i| after[i] - before[i]);
    Ok(is_flowing)
}

async fn restart(
    node: usize,
    cluster: &mut impl Cluster,
    balancer: &Balancer,
    tables: &Tables,
) -> Result<bool> {
    println!("node {} starts again", node + 1);
    balancer.set_ready(node, false);
    cluster.spawn(node)?;
    cluster.until_ready(node).await?;
    balancer.set_ready(node, true);
    Ok(tables.until_flowing().await)
}

async fn log_out(cluster: &impl Cluster, clients: &[Arc<Client>]) -> Result<Visits> {
    let end = Instant::now() + LIMIT;
    let gone_ns = all(clients.iter().cloned().map(|client| async move {
        let gone_ns = crate::boot_ns();
        while client.log.lock().offline.is_none() && Instant::now() < end {
            // Its answer is a farewell.
            let _ = client.call("millet.logout", json!({})).await;
            tokio::time::sleep(LOOK).await;
        }
        Ok(gone_ns)
    }))
    .await?;
    let mut sum = Visits::default();
    for ((client, gone_ns), visits) in clients.iter().zip(gone_ns).zip(visits(cluster, clients, LIMIT).await?)
    {
        sum.add(client.log.lock().session, Some(gone_ns), &visits);
    }
    Ok(sum)
}

async fn live_line(tables: Arc<Tables>) {
    println!("     s  online  calls/s  pushes/s  failed  resumes    gaps  quiet ms");
    let (start, mut before) = (tokio::time::Instant::now(), (0, 0));
    for second in 1..u64::MAX {
        tokio::time::sleep_until(start + Duration::from_secs(second)).await;
        let calls = tables.calls.lock().count;
        let pushes = tables.sum(|log| log.pushes);
        println!(
            "{second:>6}{:>8}{:>9}{:>10}{:>8}{:>9}{:>8}{:>10}",
            tables.sum(|log| log.is_online().into()),
            calls - before.0,
            pushes - before.1,
            tables.failed(),
            tables.sum(|log| log.resumes_ns.len()),
            tables.sum(|log| log.gaps),
            p99_ms(
                tables.clients.iter().map(|client| std::mem::take(&mut client.log.lock().quiet_ns)).collect()
            ),
        );
        before = (calls, pushes);
    }
}

impl Report {
    fn print(&self) {
        let Streams { lost, doubled, swapped, in_gaps, .. } = self.streams;
        println!("pushes: {}; {lost} silent losses, {doubled} doubles, {swapped} swaps", self.pushes);
        let Delivery { confirmed, confirmed_lost, confirmed_twice, .. } = self.letters;
        println!("confirmed pushes: {confirmed}; {confirmed_lost} lost, {confirmed_twice} shown twice");
        println!("views: {} values checked, {} wrong or stale", self.views_checked, self.views_wrong);
        println!("gaps: {} told, with {in_gaps} messages missing in them", self.gaps);
        println!("resumes: {}, p99 {} ms (limit {RESUME_MS})", self.resumes, self.resume_ms_p99);
        println!(
            "deploy: {} offline, {} gaps, {} failed calls, longest silence p99 {} ms (limit {SILENCE_MS})",
            self.offline_in_deploy, self.gaps_in_deploy, self.failed_calls_in_deploy, self.silence_ms_p99
        );
        println!("{}", self.visits);
    }

    fn failures(&self, is_timed: bool) -> Vec<&'static str> {
        failures(&[
            (self.calls == self.failed_calls || self.pushes == 0 || self.resumes == 0, "nothing was tested"),
            (!self.recovered || self.streams.stalled > 0, "streams have stopped"),
            (self.hung_calls > 0, "calls have not ended"),
            (self.streams.lost > 0, "messages were lost without a gap"),
            (self.streams.doubled > 0, "messages came twice"),
            (self.streams.swapped > 0, "messages came out of order"),
            (self.letters.confirmed_lost > 0, "confirmed pushes were lost"),
            (self.letters.confirmed_twice > 0, "confirmed pushes were shown twice"),
            (self.letters.confirmed_unsent > 0, "confirmed pushes could not be sent"),
            (self.views_wrong > 0, "views were wrong or stale"),
            (self.offline > 0, "clients went offline"),
            (self.gaps_in_deploy > 0, "the deploy made gaps"),
            (self.visits != Visits::default(), "JOINED or LEFT was wrong"),
            (is_timed && self.silence_ms_p99 > SILENCE_MS, "the silence in the deploy was too long"),
            (is_timed && self.resume_ms_p99 > RESUME_MS, "resumes took too long"),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many failures a good run has after this change, with time limits and without.
    fn failed(change: impl FnOnce(&mut Report)) -> [usize; 2] {
        let mut report = Report { calls: 1, pushes: 1, resumes: 1, recovered: true, ..Report::default() };
        change(&mut report);
        [true, false].map(|is_timed| report.failures(is_timed).len())
    }

    #[test]
    fn an_empty_run_and_each_broken_promise_fail_and_only_times_can_be_left_out() {
        assert_eq!(failed(|_| {}), [0, 0]);
        assert_eq!(failed(|r| (r.silence_ms_p99, r.resume_ms_p99) = (251, 2001)), [2, 0]);
        let faults: &[fn(&mut Report)] = &[
            |r| r.failed_calls = 1,
            |r| r.pushes = 0,
            |r| r.resumes = 0,
            |r| r.recovered = false,
            |r| r.hung_calls = 1,
            |r| r.streams.stalled = 1,
            |r| r.streams.lost = 1,
            |r| r.streams.doubled = 1,
            |r| r.streams.swapped = 1,
            |r| r.letters.confirmed_lost = 1,
            |r| r.letters.confirmed_twice = 1,
            |r| r.letters.confirmed_unsent = 1,
            |r| r.views_wrong = 1,
            |r| r.offline = 1,
            |r| r.gaps_in_deploy = 1,
            |r| r.visits.left_missing = 1,
        ];
        for (i, fault) in faults.iter().enumerate() {
            assert_eq!(failed(fault), [1, 1], "fault {i}");
        }
    }
}
