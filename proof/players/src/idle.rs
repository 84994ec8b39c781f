//! `realm idle`: the resident memory of an idle logged-in session on a node that is only a gateway. Then that node is
//! killed: nine clients in ten resume on a second gateway, and LEFT must come for the others alone.

use std::{sync::Arc, time::Duration};

use anyhow::{Result, ensure};
use millet::config::Config;
use serde::Serialize;

use super::{
    Cluster, LIMIT, Outcome, RESUME_MS, Run, SEPARATE_GATEWAYS, all,
    check::{Visits, p99_ms},
    client::{Client, visits},
    failures,
    network::{Balancer, Network},
    until,
};

/// The bar for a session's memory.
const SESSION_BYTES: u64 = 5000;
/// From this many clients on the bar counts. With fewer, the node's own growth hides the sessions.
const ENOUGH_CLIENTS: u64 = 10_000;
/// The node that is measured and killed.
const GATEWAY: usize = 1;

/// The run's settings.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Sessions, over WebSocket without TLS. Memory is judged from 10,000 on.
    #[arg(long, default_value_t = ENOUGH_CLIENTS, value_parser = clap::value_parser!(u64).range(10..=1_000_000))]
    clients: u64,
    /// Report the times of resumes and of LEFT, but do not fail if they are long.
    #[arg(long)]
    no_time_limits: bool,
    /// The nodes' `node.client_grace_ms`.
    #[arg(long, default_value_t = Config::default().node.client_grace_ms)]
    grace_ms: u64,
    #[command(flatten)]
    run: Run,
}

#[derive(Default, Serialize)]
struct Report {
    clients: u64,
    bytes_per_session: u64,
    resumed: usize,
    resume_ms_p99: u64,
    gone: usize,
    /// From the kill to the last LEFT.
    left_ms_max: u64,
    #[serde(flatten)]
    visits: Visits,
}

/// Runs it on a cluster of the type `C`. Returns the exit code.
pub async fn run<C: Cluster>(o: Options) -> Result<i32> {
    let flags = vec![format!("--grace-ms={}", o.grace_ms)];
    o.run
        .on(&SEPARATE_GATEWAYS, flags, async |cluster: &mut C, network| idle(&o, network, cluster).await)
        .await
}

async fn idle(o: &Options, network: Network, cluster: &mut impl Cluster) -> Result<Outcome<Report>> {
    // Both lead to the first gateway. After the kill one leads to the second, and the other nowhere.
    let onward = Balancer::new(&cluster.layout().gateways[GATEWAY..], network)?;
    let dead_end = Balancer::new(&cluster.layout().gateways[GATEWAY..=GATEWAY], network)?;
    onward.set_ready(1, false);
    let returns = |hero: u64| !hero.is_multiple_of(10);
    let way = |hero| if returns(hero) { onward.clone() } else { dead_end.clone() };
    let (clients, bytes_per_session) = measure(o.clients, cluster, way).await?;
    let (back, gone): (Vec<_>, Vec<_>) = clients.into_iter().partition(|client| returns(client.hero));
    let mut r = Report { clients: o.clients, bytes_per_session, gone: gone.len(), ..Report::default() };

    println!("kill -9 of the gateway; {} clients do not come back", gone.len());
    onward.set_ready(1, true);
    onward.set_ready(0, false);
    dead_end.set_ready(0, false);
    let killed_ns = crate::boot_ns();
    cluster.kill(GATEWAY).await?;
    let resume_ns = |client: &Arc<Client>| client.log.lock().resumes_ns.first().copied();
    until(|| back.iter().all(|client| resume_ns(client).is_some())).await;
    let resumes: Vec<_> = back.iter().filter_map(resume_ns).collect();
    (r.resumed, r.resume_ms_p99) = (resumes.len(), p99_ms(resumes));
    println!("resumes: {} of {}, p99 {} ms (limit {RESUME_MS})", r.resumed, back.len(), r.resume_ms_p99);

    println!("waiting for the grace period of {} ms", o.grace_ms);
    let left_ms = Config::default().cluster.session_ttl_ms + 1000 + o.grace_ms;
    // Until every LEFT is due (C4), wrong ones too.
    tokio::time::sleep(Duration::from_nanos(
        (killed_ns + left_ms * 1_000_000).saturating_sub(crate::boot_ns()),
    ))
    .await;
    let gone_ns = killed_ns + o.grace_ms * 1_000_000;
    for (clients, gone_ns, wait) in [(&gone, Some(gone_ns), LIMIT), (&back, None, Duration::ZERO)] {
        for (client, visits) in clients.iter().zip(visits(cluster, clients, wait).await?) {
            r.visits.add(client.log.lock().session, gone_ns, &visits);
            let after_ns = visits.last().map_or(0, |last| last.boot_ns.saturating_sub(killed_ns));
            r.left_ms_max = r.left_ms_max.max(after_ns / 1_000_000);
        }
    }
    println!("{}; the last LEFT {} ms after the kill (limit {left_ms})", r.visits, r.left_ms_max);

    let is_timed = !o.no_time_limits && !o.run.rough;
    let failures = failures(&[
        (o.clients >= ENOUGH_CLIENTS && bytes_per_session > SESSION_BYTES, "a session takes too much memory"),
        (r.resumed < back.len(), "clients have not resumed"),
        (back.iter().any(|client| client.log.lock().offline.is_some()), "clients went offline"),
        (r.visits != Visits::default(), "JOINED or LEFT was wrong"),
        (is_timed && r.resume_ms_p99 > RESUME_MS, "resumes took too long"),
        (is_timed && r.left_ms_max > left_ms, "LEFT came too late"),
    ]);
    Ok(Outcome { report: r, failures })
}

/// Logs the clients in. Returns them, and how many bytes the gateway has grown by for each.
async fn measure(
    count: u64,
    cluster: &impl Cluster,
    way: impl Fn(u64) -> Arc<Balancer>,
) -> Result<(Vec<Arc<Client>>, u64)> {
    // The first login brings the program's code into memory.
    let mut clients = vec![Client::logged_in(0, way(0)).await?];
    let before = cluster.resident_bytes(GATEWAY)?;
    clients.extend(all((1..count).map(|hero| Client::logged_in(hero, way(hero)))).await?);
    println!("{count} clients are logged in, and idle for one heartbeat");
    tokio::time::sleep(Duration::from_millis(Config::default().node.client_heartbeat_ms)).await;
    let after = cluster.resident_bytes(GATEWAY)?;
    for client in &clients {
        let mut log = client.log.lock();
        ensure!(log.is_online(), "hero {} has lost its connection while it was idle", client.hero);
        log.resumes_ns.clear();
    }
    let each = after.saturating_sub(before) / (count - 1);
    println!("resident: {before} bytes with one session, {after} with all");
    println!("memory: {each} bytes a session (limit {SESSION_BYTES}, from {ENOUGH_CLIENTS} clients on)");
    Ok((clients, each))
}
