//! Records this node's [`History`], and adds up the histories of all nodes.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use futures::{StreamExt as _, stream};
use millet_core::{Distribution, GrainId, histogram::BOUNDS};
use millet_proto::{
    admin::{GetActivityResponse, HotGrain, MethodError, MethodTraffic, SlowGrain, Traffic, TypeTraffic},
    wire::{InspectActivityRequest, InspectActivityResponse, inspect_activity_response::Tally},
};
use millet_runtime::Runtime;
use parking_lot::Mutex;
use tonic::Status;

use super::history::{History, LISTED, MINUTE, Reading, STEP_MS, add, entry, keep_newest, per_second};
use crate::service::{
    Admin,
    ask_members::type_of,
    data::at,
    inspect::name_of,
    peers::{AT_ONCE, NODE_TIMEOUT},
};

const STEP: u64 = STEP_MS as u64;
/// A step is shown this long after its end, when a node whose clock is a little behind has recorded it too.
const SETTLE_MS: u64 = 1000;

impl Admin {
    /// The first call starts the recording.
    pub(in crate::service) fn history(self: &Arc<Self>) -> &Mutex<History> {
        self.history.get_or_init(|| {
            self.world.io.spawn("console history", Box::pin(record(Arc::downgrade(self))));
            Mutex::default()
        })
    }
}

/// Ends with the node.
async fn record(admin: Weak<Admin>) {
    let step = || {
        let admin = admin.upgrade()?;
        let (now_ms, reading) = (admin.world.clock.wall_ms(), read(&*admin.runtime.upgrade()?));
        let end_ms = (now_ms + STEP / 2) / STEP * STEP;
        admin.history().lock().record(end_ms, reading);
        Some(Duration::from_millis(end_ms + STEP - now_ms))
    };
    while let Some(pause) = step() {
        tokio::time::sleep(pause).await;
    }
}

fn read(runtime: &Runtime) -> Reading {
    let mut reading = Reading::default();
    for of in runtime.figures() {
        let mut latency = Distribution::default();
        of.methods.iter().for_each(|method| latency.add(&method.latency));
        let calls = of.methods.iter().map(|method| method.calls).sum();
        let errors = of.errors + of.panics + of.expired + of.overloaded + of.activations_failed;
        for method in of.methods.iter().filter(|method| method.calls > 0) {
            let tally =
                Tally { calls: method.calls, errors: method.errors, latency: method.latency.counts.into() };
            reading.methods.insert((of.ty.clone(), method.name), tally);
        }
        reading.tallies.insert(of.ty, Tally { calls, errors, latency: latency.counts.into() });
    }
    for (ty, busiest) in runtime.take_busiest() {
        let grain = |key| GrainId::new(ty.clone(), key);
        reading.hot.extend(busiest.hot.into_iter().map(|hot| (grain(hot.key), hot.calls)));
        reading.slow.extend(busiest.slow.into_iter().map(|slow| (grain(slow.key), (slow.took, slow.method))));
        reading.errors.extend(busiest.failed.into_iter().rev().map(|call| MethodError {
            name: Some(name_of(&grain(call.key))),
            method: call.method.into(),
            text: Some(call.text),
            ..MethodError::default()
        }));
    }
    reading
}

pub(super) async fn of_cluster(admin: &Admin, r#type: String) -> Result<GetActivityResponse, Status> {
    if !r#type.is_empty() {
        type_of(&admin.directory()?.view(), &r#type)?;
    }
    let _turn = admin.fan_out()?;
    let end_ms = admin.world.clock.wall_ms().saturating_sub(SETTLE_MS) / STEP * STEP;
    let ask = &InspectActivityRequest { cluster: admin.cluster()?.into(), r#type, end_ms };
    let asked = admin.nodes()?.into_iter().map(|node| async move {
        let mut peer = admin.console_at(&node.node.peer_addr);
        let answer = tokio::time::timeout(NODE_TIMEOUT, peer.activity(ask.clone())).await;
        (node, answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer"))))
    });
    let mut answers = stream::iter(asked).buffered(AT_ONCE);
    let (mut sum, mut notes) = (InspectActivityResponse::default(), Vec::new());
    let mut lengths = Vec::new();
    while let Some((node, answer)) = answers.next().await {
        match answer {
            Ok(answer) => {
                lengths.push((node.node.name.clone(), answer.get_ref().steps.len()));
                merge(&mut sum, &node.node.name, answer.into_inner());
            }
            Err(status) => notes.push(format!("not counted: {}", at(&node, &status).message())),
        }
    }
    lengths.retain(|(_, steps)| steps + MINUTE < sum.steps.len());
    if !lengths.is_empty() {
        let names = Vec::from_iter(lengths.into_iter().map(|(name, _)| name));
        notes.push(format!("counted for only a part of this time: {}", names.join(", ")));
    }
    Ok(GetActivityResponse { end_ms, notes, ..summary(sum) })
}

fn merge(sum: &mut InspectActivityResponse, node: &str, more: InspectActivityResponse) {
    more.steps.iter().enumerate().for_each(|(age, tally)| add(entry(&mut sum.steps, age), tally));
    for (ty, more) in more.types {
        let sum = sum.types.entry(ty).or_default();
        add(sum.last_minute.get_or_insert_default(), &more.last_minute.unwrap_or_default());
        more.calls.iter().enumerate().for_each(|(age, calls)| *entry(&mut sum.calls, age) += calls);
    }
    sum.hot.extend(more.hot.into_iter().map(|hot| HotGrain { node_name: node.into(), ..hot }));
    sum.hot.sort_by(|a, b| b.calls_per_second.total_cmp(&a.calls_per_second));
    sum.hot.truncate(LISTED);
    sum.slow.extend(more.slow.into_iter().map(|slow| SlowGrain { node_name: node.into(), ..slow }));
    sum.slow.sort_by(|a, b| b.took_ms.total_cmp(&a.took_ms));
    sum.slow.truncate(LISTED);
    for (method, more) in more.methods {
        add(sum.methods.entry(method).or_default(), &more);
    }
    sum.errors.extend(more.errors.into_iter().map(|error| MethodError { node_name: node.into(), ..error }));
    keep_newest(&mut sum.errors);
}

fn summary(
    InspectActivityResponse { steps, types, hot, slow, methods, errors }: InspectActivityResponse,
) -> GetActivityResponse {
    let (recent, mut last_minute) = (steps.len().min(MINUTE), Tally::default());
    steps[..recent].iter().for_each(|tally| add(&mut last_minute, tally));
    let types = BTreeMap::from_iter(types).into_iter().map(|(r#type, mut of)| {
        of.calls.resize(steps.len(), 0);
        of.calls.reverse();
        TypeTraffic {
            r#type,
            last_minute: of.last_minute.map(|tally| traffic(&tally, recent)),
            calls: of.calls,
        }
    });
    let methods = BTreeMap::from_iter(methods)
        .into_iter()
        .map(|(method, tally)| MethodTraffic { method, last_minute: Some(traffic(&tally, recent)) });
    GetActivityResponse {
        step_ms: STEP_MS,
        steps: steps.iter().rev().map(|tally| traffic(tally, 1)).collect(),
        last_minute: Some(traffic(&last_minute, recent)),
        types: types.collect(),
        hot,
        slow,
        methods: methods.collect(),
        errors,
        ..GetActivityResponse::default()
    }
}

fn traffic(tally: &Tally, steps: usize) -> Traffic {
    Traffic {
        calls_per_second: per_second(tally.calls, steps),
        errors_per_second: per_second(tally.errors, steps),
        p99_ms: p99_ms(&tally.latency),
    }
}

/// Interpolates within a bucket, as Prometheus does. The last bucket has no upper bound, and gives its lower one.
fn p99_ms(buckets: &[u64]) -> Option<f64> {
    let (mut rank, mut low) = (buckets.iter().sum::<u64>() as f64 * 0.99, 0.0);
    for (n, count) in buckets.iter().map(|count| *count as f64).enumerate() {
        let high = BOUNDS.get(n).map_or(low, |bound| bound.as_secs_f64() * 1e3);
        if count > 0.0 && rank <= count {
            return Some(low + (high - low) * rank / count);
        }
        (rank, low) = (rank - count, high);
    }
    None
}

#[cfg(test)]
mod tests {
    use millet_core::Histogram;

    use super::*;

    fn tally(calls: u64, ms: u64) -> Tally {
        let histogram = Histogram::default();
        (0..calls).for_each(|_| histogram.record(Duration::from_millis(ms)));
        Tally { calls, errors: 5, latency: histogram.read().counts.into() }
    }

    #[test]
    fn the_p99_is_that_of_all_nodes_calls_together() {
        let mut sum = InspectActivityResponse::default();
        for steps in [vec![tally(2, 150)], vec![tally(98, 1), tally(0, 0), tally(5, 60_000)]] {
            merge(&mut sum, "n", InspectActivityResponse { steps, ..Default::default() });
        }
        let steps =
            summary(sum).steps.into_iter().map(|s| (s.calls_per_second, s.errors_per_second, s.p99_ms));
        assert_eq!(
            Vec::from_iter(steps),
            [(1.0, 1.0, Some(10_000.0)), (0.0, 1.0, None), (20.0, 2.0, Some(150.0))]
        );
    }
}
