//! The requests of the state client: how each is sent, what it weighs, and what its failure means.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures::future::try_join_all;
use millet_core::{
    BoxFuture, Key, limits,
    store::{
        Commit, Part, RowRange, StoreError,
        index::IndexAnswer,
        start::{Start, Started},
    },
};
use millet_proto::{
    state::{Done, Found, Op, Query, result_from_wire},
    wire,
};

use super::link::{Link, state_client};
use crate::{
    client::{
        batch::{BATCH_BYTES, Request},
        channels::Failure,
        own::call,
    },
    state::indexes,
};

/// What a part of a commit counts beside its names and [`Part::bytes`]. It also keeps a batch of tiny parts below the
/// codec's limit of elements.
const PART_BYTES: usize = 12 * ITEM_BYTES;
/// The same for a row or message.
const ITEM_BYTES: usize = 32;

fn unsupported() -> StoreError {
    let why = "not every metadata member is known to run a build that has commits and tables; upgrade and start them all";
    StoreError::Unsupported(why.into())
}

/// For a request that changes nothing, so that its outcome is never unknown.
fn failed_read((Failure::NotDone(why) | Failure::Maybe(why) | Failure::Refused(why)): Failure) -> StoreError {
    StoreError::Unavailable(why)
}

fn failed_write(failure: Failure) -> StoreError {
    match failure {
        Failure::Maybe(why) => StoreError::Unknown(why),
        Failure::NotDone(why) | Failure::Refused(why) => StoreError::Unavailable(why),
    }
}

fn item_count(part: &Part) -> usize {
    part.rows().len() + part.sent().len() + part.taken().len()
}

fn part_weight(part: &Part) -> usize {
    let write = part.write();
    let key_bytes = if let Key::Text(text) = &write.grain.key { text.len() } else { 0 };
    let name_bytes = write.grain.ty.as_str().len() + key_bytes + write.slot.len();
    PART_BYTES + name_bytes + part.bytes() + ITEM_BYTES * item_count(part)
}

/// Whether single saves of one grain can stand in for it. They are recognised as repeats if the commit arrives after all.
/// A transaction makes no such saves (T6).
fn has_fallback(commit: &Commit) -> bool {
    let is_plain = |part: &Part| item_count(part) == 0 && part.basis().is_none();
    commit.parts().iter().all(|part| is_plain(part) && part.write().grain == commit.parts()[0].write().grain)
}

/// Whether it changes nothing, so that an earlier attempt does not matter.
fn only_reads(op: &Op) -> bool {
    matches!(op, Op::Load { .. }) || matches!(op, Op::Commit(commit) if commit.changes().next().is_none())
}

/// Operations that are sent together.
pub(super) struct Ops(pub Arc<Link>);

impl Request for Ops {
    type Op = Op;
    type Answer = Result<Done, StoreError>;

    fn weight(op: &Op) -> usize {
        match op {
            Op::Write { value, entries, .. } => {
                value.as_ref().map_or(0, Bytes::len)
                    + entries.as_ref().map_or(0, |entries| entries.bytes.len())
            }
            Op::Open { .. } | Op::OpenShard { .. } | Op::Load { .. } => 0,
            Op::Commit(commit) => commit.parts().iter().map(part_weight).sum(),
        }
    }

    fn attempt(&self, ops: Vec<Op>, limit: Duration) -> BoxFuture<'_, Result<Vec<Self::Answer>, Failure>> {
        Box::pin(async move {
            let commits = Vec::from_iter(ops.iter().map(|op| matches!(op, Op::Commit(_))));
            let has_commits = commits.contains(&true);
            let (ops, seen) = (ops.into_iter().map(Into::into).collect(), self.0.seen());
            let answer = self.0.send(limit, |way, cluster| async move {
                let request =
                    wire::StateBatchRequest { cluster, ops, knows_full_and_moved: true, forwarded: false };
                if has_commits {
                    call!(way, state_client, state.commit(request))
                } else {
                    call!(way, state_client, state.batch(request))
                }
            });
            let answer = answer.await?;
            if has_commits {
                self.0.has_commits.store(answer.is_some(), Ordering::Relaxed);
            }
            let Some(answer) = answer else {
                let beside =
                    || StoreError::Unavailable("it was batched with a commit, which the members lack".into());
                let refusal =
                    |is_commit| Err(if is_commit || !has_commits { unsupported() } else { beside() });
                return Ok(commits.into_iter().map(refusal).collect());
            };
            self.0.note(seen, answer.index);
            let read = |r| result_from_wire(r).unwrap_or_else(|e| Err(StoreError::Unknown(e.to_string())));
            Ok(answer.results.into_iter().map(read).collect())
        })
    }

    fn given_up(op: &Op, why: Failure) -> Self::Answer {
        Err(if only_reads(op) { failed_read(why) } else { failed_write(why) })
    }

    /// A retry can be refused although the first attempt was applied: its answer was lost, and the row was fenced
    /// since. Or the first attempt arrives late, and finds room.
    fn repeated(op: &Op, why: &str, answer: Self::Answer) -> Self::Answer {
        answer.map_err(|error| match (op, &error) {
            (Op::Open { .. } | Op::OpenShard { .. } | Op::Load { .. }, _) => error,
            (Op::Commit(_), _) if only_reads(op) => error,
            // These hold for every attempt: a sealed store says `Moved` only of a write that it has never stored.
            (_, StoreError::Moved(_) | StoreError::TooLarge { .. } | StoreError::Unknown(_)) => error,
            (Op::Commit(commit), StoreError::Unsupported(_)) if has_fallback(commit) => error,
            (Op::Write { .. } | Op::Commit(_), _) => StoreError::Unknown(format!("{why}; then {error}")),
        })
    }
}

/// Reads that need no token. Those of a batch share one read index.
pub(super) struct Queries(pub Arc<Link>);

impl Request for Queries {
    type Op = Query;
    type Answer = Result<Found, StoreError>;

    fn weight(_: &Query) -> usize {
        0
    }

    fn attempt(
        &self,
        queries: Vec<Query>,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Vec<Self::Answer>, Failure>> {
        Box::pin(async move {
            let is_known = |query: &Query| {
                matches!(
                    query,
                    Query::Rows(RowRange { known: Some(_), .. }) | Query::Inbox { known: Some(_), .. }
                )
            };
            let seen = self.0.seen();
            let seen_index = queries.iter().all(is_known).then_some(seen);
            let (count, queries) = (queries.len(), queries.into_iter().map(Into::into).collect());
            let answer = self.0.send(limit, |way, cluster| async move {
                call!(
                    way,
                    state_client,
                    state.read(wire::StateReadRequest { cluster, queries, seen_index, forwarded: false })
                )
            });
            let Some(answer) = answer.await? else { return Ok(vec![Err(unsupported()); count]) };
            self.0.note(seen, answer.index);
            answer
                .found
                .into_iter()
                .map(|found| Found::try_from(found).map(Ok).map_err(Failure::unreadable))
                .collect()
        })
    }

    fn given_up(_: &Query, why: Failure) -> Self::Answer {
        Err(failed_read(why))
    }
}

/// The states of grains that are being activated.
pub(super) struct Starts(pub Arc<Link>);

impl Request for Starts {
    type Op = Start;
    type Answer = Result<Started, StoreError>;

    /// A request is full with as many states as a batch has operations.
    fn weight(start: &Start) -> usize {
        start.states.len() * (BATCH_BYTES / limits::BATCH_OPS)
    }

    fn attempt(
        &self,
        starts: Vec<Start>,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Vec<Self::Answer>, Failure>> {
        Box::pin(async move {
            let (count, seen) = (starts.len(), self.0.seen());
            let starts = starts.into_iter().map(Into::into).collect();
            let answer = self.0.send(limit, |way, cluster| async move {
                call!(
                    way,
                    state_client,
                    state.start(wire::StateStartRequest { cluster, starts, forwarded: false })
                )
            });
            let Some(answer) = answer.await? else {
                self.0.note_lack_of_start();
                return Ok(vec![Ok(Started::default()); count]);
            };
            // Without a state, the member has asked no quorum, and its index says nothing.
            if answer.started.iter().any(|started| !started.states.is_empty()) {
                self.0.note(seen, answer.index);
            }
            let read = |started| Started::try_from(started).map(Ok).map_err(Failure::unreadable);
            answer.started.into_iter().map(read).collect()
        })
    }

    /// An open may be repeated, whatever has become of it.
    fn given_up(_: &Start, why: Failure) -> Self::Answer {
        Err(failed_read(why))
    }
}

/// Seals: the target, and whether only an empty store is meant. They are rare, so an attempt sends only the first.
pub(super) struct Seals(pub Arc<Link>);

impl Request for Seals {
    type Op = (String, bool);
    type Answer = Result<Option<String>, StoreError>;

    fn weight(_: &Self::Op) -> usize {
        0
    }

    fn attempt(
        &self,
        mut seals: Vec<Self::Op>,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Vec<Self::Answer>, Failure>> {
        Box::pin(async move {
            let (target, only_if_empty) = seals.swap_remove(0);
            let answer = self.0.send(limit, |way, cluster| async move {
                let request = wire::StateSealRequest { cluster, target, only_if_empty, forwarded: false };
                call!(way, state_client, state.seal(request))
            });
            Ok(vec![answer.await?.map(|answer| answer.target).ok_or_else(unsupported)])
        })
    }

    fn given_up(_: &Self::Op, why: Failure) -> Self::Answer {
        Err(failed_write(why))
    }
}

/// Requests for indexes, encoded. Those of a batch are sent side by side, so that the leader confirms them together.
pub(super) struct Indexes(pub Arc<Link>);

impl Indexes {
    async fn send(
        &self,
        request: Bytes,
        limit: Duration,
    ) -> Result<Result<IndexAnswer, StoreError>, Failure> {
        let answer = self.0.send(limit, |way, cluster| async move {
            call!(
                way,
                state_client,
                state.index(wire::StateIndexRequest { cluster, request, forwarded: false })
            )
        });
        let Some(wire::StateIndexResponse { answer, refusal }) = answer.await? else {
            let why = "the metadata members have no indexes yet; if that lasts, upgrade and start them all";
            return Ok(Err(StoreError::Unsupported(why.into())));
        };
        Ok(match (refusal.map(result_from_wire), indexes::decode_answer(&answer)) {
            (Some(Ok(Err(refusal))), _) => Err(refusal),
            (None, Some(answer)) => Ok(answer),
            _ => Err(StoreError::Unavailable("the answer for an index is unreadable".into())),
        })
    }
}

impl Request for Indexes {
    type Op = Bytes;
    type Answer = Result<IndexAnswer, StoreError>;

    fn weight(request: &Bytes) -> usize {
        request.len()
    }

    fn attempt(
        &self,
        requests: Vec<Bytes>,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Vec<Self::Answer>, Failure>> {
        Box::pin(try_join_all(requests.into_iter().map(move |request| self.send(request, limit))))
    }

    /// Every request may be repeated, whatever has become of it.
    fn given_up(_: &Bytes, why: Failure) -> Self::Answer {
        Err(failed_read(why))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use millet_core::{
        Epoch, GrainId, GrainType, MemoryStore, SessionId,
        store::{Change, Token, Version, Write},
    };

    use super::*;

    /// The leader dies between its commit and its answer, another client opens the row, and the repeated write is
    /// fenced. Its client must not be told that it has surely not been done.
    #[test]
    fn a_write_that_is_fenced_when_repeated_may_have_been_done_by_the_first_attempt() {
        let token = Token { epoch: Epoch::default(), session: SessionId(1) };
        let grain = GrainId::new(GrainType::new("a.Grain").expect("a name"), 1);
        let slot = "s".to_owned();
        let fenced = || Err(StoreError::Fenced { given: Epoch::default(), floor: Epoch::default() });
        let write = Op::Write {
            grain: grain.clone(),
            slot: slot.clone(),
            shard: None,
            token,
            version: Version::default(),
            value: None,
            entries: None,
        };
        assert_matches!(Ops::repeated(&write, "lost", fenced()), Err(StoreError::Unknown(_)));
        let (full, moved) = (Err(StoreError::Full("quota".into())), Err(StoreError::Moved("db".into())));
        assert_matches!(Ops::repeated(&write, "lost", full), Err(StoreError::Unknown(_)));
        assert_eq!(Ops::repeated(&write, "lost", moved.clone()), moved);
        let write = Write { grain: &grain, slot: &slot, shard: None, token, version: Version(0) };
        let part = Part::new(write, Change::Clear).handed_over(&MemoryStore::new());
        let [check, change] =
            [part.to_check(), part].map(|part| Op::Commit(Commit::new(vec![part]).expect("valid")));
        assert_eq!(Ops::repeated(&check, "lost", fenced()), fenced());
        assert_matches!(Ops::repeated(&change, "lost", Err(unsupported())), Err(StoreError::Unknown(_)));
        // An open has written nothing, and its refusal shows that a later activation exists.
        let open = Op::Open { grain, slot, token };
        assert_matches!(Ops::repeated(&open, "lost", fenced()), Err(StoreError::Fenced { .. }));
    }
}
