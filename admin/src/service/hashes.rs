//! Compares the hashes of the members' replicated state.

use std::{collections::BTreeMap, time::Duration};

use millet_proto::{
    admin::{GetStateHashesResponse, StateHash},
    wire::{InspectNodeRequest, inspect_client::InspectClient},
};
use tonic::Status;

use super::Admin;

/// Generous, because hashing reads every row. A slower member is reported as not answering.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(5);
/// Attempts to find all members at the same revision. They apply up to ten entries a second.
const ATTEMPTS: u32 = 8;
/// The pause between attempts. It puts each attempt at a different phase of the 100 ms Tick.
const PAUSE: Duration = Duration::from_millis(37);

/// Hashes by revision, then by member. Members at the same revision must agree.
type Seen = BTreeMap<u64, BTreeMap<u64, u64>>;

pub(super) async fn hashes(admin: &Admin) -> Result<GetStateHashesResponse, Status> {
    let members = admin.members().await;
    if members.is_empty() {
        return Err(Status::unavailable("no metadata member answers (milletctl meta status)"));
    }
    let cluster = admin.cluster()?.to_owned();
    let mut seen = Seen::new();
    let mut last = Vec::new();
    for attempt in 0..ATTEMPTS {
        if attempt > 0 {
            tokio::time::sleep(PAUSE).await;
        }
        let asked = members.iter().map(|m| {
            // The hash is one of the figures.
            let ask = InspectNodeRequest { cluster: cluster.clone(), figures: true };
            let mut client = InspectClient::new(admin.dial.channel(&m.addr));
            async move {
                let answer = tokio::time::timeout(MEMBER_TIMEOUT, client.node(ask)).await.ok()?.ok()?;
                answer.into_inner().hash
            }
        });
        let answers = futures::future::join_all(asked).await;
        last = members.iter().zip(answers).map(|(m, hash)| row(m.id, &m.addr, hash)).collect();
        for hash in last.iter().filter(|hash: &&StateHash| hash.answers) {
            seen.entry(hash.revision).or_default().insert(hash.member, hash.hash);
        }
        if is_settled(&last) {
            break;
        }
    }
    Ok(GetStateHashesResponse { agree: agree(&seen), members: last })
}

fn row(member: u64, addr: &str, hash: Option<StateHash>) -> StateHash {
    let answers = hash.is_some();
    StateHash { member, addr: addr.to_owned(), answers, ..hash.unwrap_or_default() }
}

/// Whether all answering members are at the same revision.
fn is_settled(all: &[StateHash]) -> bool {
    let mut at = all.iter().filter(|hash| hash.answers).map(|hash| hash.revision);
    at.next().is_none_or(|first| at.all(|other| other == first))
}

fn agree(seen: &Seen) -> bool {
    let one = |hashes: &BTreeMap<u64, u64>| {
        let mut all = hashes.values();
        all.next().is_none_or(|first| all.all(|other| other == first))
    };
    seen.values().all(one)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(member: u64, revision: u64, hash: u64) -> StateHash {
        StateHash { member, answers: true, revision, hash, ..StateHash::default() }
    }

    /// A member whose state differs is found, also where the last look met the members apart.
    #[test]
    fn members_that_differ_at_one_revision_do_not_agree() {
        let seen = |all: &[StateHash]| {
            let mut seen = Seen::new();
            for hash in all {
                seen.entry(hash.revision).or_default().insert(hash.member, hash.hash);
            }
            seen
        };
        assert!(agree(&seen(&[at(1, 7, 5), at(2, 7, 5), at(3, 8, 6)])));
        assert!(!agree(&seen(&[at(1, 7, 5), at(2, 7, 4), at(1, 8, 6), at(2, 8, 6)])));
        assert!(is_settled(&[at(1, 7, 5), at(2, 7, 5), row(3, "a", None)]));
        assert!(!is_settled(&[at(1, 7, 5), at(2, 8, 5)]));
    }
}
