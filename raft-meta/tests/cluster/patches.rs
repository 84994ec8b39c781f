//! What one changed number in a large state costs in the log of real members.

use bytes::Bytes;
use millet_core::{
    SessionId,
    store::{Change, Commit, Part, StateStore, Version, Write},
};
use millet_testkit::{until_async, until_ok};

use crate::cluster::{
    rig::{Cluster, LIMIT, Settings, player},
    state_store::token,
};

/// One of so many saves is whole, at least.
const SAVES: u64 = 64;
/// For an entry's record header and padding, and the record of the committed position.
const FRAMING_BYTES: u64 = 128;

/// About 10 KB of JSON. Each version changes another count, mostly also its length.
fn profile(version: u64) -> Bytes {
    let mut counts = [0_u64; 300];
    for n in 1..=version {
        counts[(n * 37 % 300) as usize] += 7_u64.pow((n % 12) as u32);
    }
    let item = |(n, count): (u64, u64)| {
        format!(r#"{{"item":"{:012x}","count":{count}}}"#, n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16)
    };
    format!("[{}]", (0..).zip(counts).map(item).collect::<Vec<_>>().join(",")).into()
}

/// The longest log, which has every acknowledged entry.
fn log_bytes(cluster: &Cluster) -> u64 {
    let sizes = (0..3).flat_map(|n| cluster.member(n).sizes());
    sizes.filter(|size| size.group == 1).map(|size| size.log_bytes).max().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_changed_number_takes_at_most_500_bytes_of_log_and_outlives_a_crash() {
    let mut cluster = Cluster::of(3, Settings::steady()).await;
    let (store, grain, token) = (cluster.state(), player(1), token(SessionId(5), 5));
    let mut version = 0;
    for is_commit in [false, true] {
        // A round is repeated if it began below the feature level, or if a retry has sent a whole value.
        let round = async || {
            let before = log_bytes(&cluster);
            for _ in 0..SAVES {
                let write =
                    Write { grain: &grain, slot: "main", shard: None, token, version: Version(version) };
                version += 1;
                let value = profile(version);
                let commit = Commit::new(vec![Part::new(write, Change::Save(value.clone()))]).unwrap();
                let save = async || match is_commit {
                    true => store.commit(commit.clone()).await,
                    false => store.save(write, value.clone()).await.map(drop),
                };
                until_ok("the value is saved", save, LIMIT).await;
            }
            let each = log_bytes(&cluster).saturating_sub(before) / SAVES;
            (1..=500 - FRAMING_BYTES).contains(&each)
        };
        until_async("a save takes at most 500 bytes of log", round, 3 * LIMIT).await;
    }
    for n in 0..3 {
        cluster.kill(n).await;
    }
    for n in 0..3 {
        cluster.start(n).await;
    }
    let found = until_ok("the state opens", async || store.open(&grain, "main", token).await, LIMIT).await;
    assert_eq!((found.version, found.value), (Version(version), Some(profile(version))));
    let are_alike = async || {
        let rows = [0, 1, 2].map(|n| cluster.member(n).state_rows());
        rows[0].is_some() && rows == [rows[0]; 3]
    };
    until_async("all members have the same rows", are_alike, LIMIT).await;
    cluster.end().await;
}
