//! Delivers a joined call to its grain, and brings the reply back. Within a node, small ones pass without encoding.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet_core::{
    BoxFuture, CallError, Envelope, ErrorKind, GrainId, MethodId, Outcome, PlatformError, limits, store::Part,
};

use crate::{
    Active, Cause,
    errors::unanswered,
    fields::moved_rows::MovedRows,
    rules::{
        fault::AbortReason,
        members::{Abort, Members},
    },
    state::LockRequest,
    wire::{Answer, Join, Returned},
};

/// How long an attempt waits for a grain that is between two owners. Its shard may be waiting for a grain that the attempt
/// holds, and a failover should not stop the grains of other nodes.
const OWNER_TIMEOUT: Duration = Duration::from_millis(2);
/// Larger calls and answers are encoded within a node too. So their limit does not depend on where the grains are.
const SMALL_BYTES: usize = limits::MESSAGE_BYTES / 8;
/// More than the encoding adds to a part, a row or a message.
const ITEM_BYTES: usize = 256;

pub(super) type Answered = Result<Answer, PlatformError>;

impl Active {
    /// Makes a joined call. `envelope` has all but the arguments.
    pub(super) fn send_join(&self, join: Join, mut envelope: Envelope) -> BoxFuture<'static, Answered> {
        let is_small = join.call.as_ref().is_none_or(|(_, args)| args.len() <= SMALL_BYTES);
        let here = self.resident.neighbours().filter(|_| is_small).and_then(|all| all.admit(&mut envelope));
        let node = self.node().clone();
        Box::pin(async move {
            if let Some(here) = here {
                match here.run_join(join.clone(), envelope.clone()).await {
                    Ok(answer) if is_small_answer(&answer) => return Ok(answer),
                    Ok(answer) => return decode(Ok(here.encode_answer(answer))),
                    Err(why) if why.is_followed() => {}
                    Err(why) => return Err(PlatformError::new(why).at(&envelope.target)),
                }
            }
            let (holds_others, envelope) = (join.holds_others, Envelope { args: join.encode(), ..envelope });
            decode(match holds_others {
                true => node.owners.call_within(envelope, OWNER_TIMEOUT).await,
                false => node.owners.call(envelope).await,
            })
        })
    }

    pub(crate) fn answer_join(
        self,
        join: Join,
        envelope: Envelope,
    ) -> BoxFuture<'static, Result<Bytes, ErrorKind>> {
        let answer = self.run_join(join, envelope);
        Box::pin(async move { Ok(self.encode_answer(answer.await?)) })
    }

    /// Asks for the lock at once.
    fn run_join(
        &self,
        join: Join,
        envelope: Envelope,
    ) -> impl Future<Output = Result<Answer, ErrorKind>> + use<> {
        let Join { attempt, holds_others, longer_ms, call, rows, access } = join;
        let moved_rows = rows.map(|rows| {
            let moved_rows = Arc::<MovedRows>::default();
            moved_rows.receive(rows, call.as_ref().map(|(_, args)| args));
            moved_rows
        });
        let (grain, deadline, knows_queues) = (envelope.target.clone(), envelope.deadline, access.is_some());
        let until = deadline.after(Duration::from_millis(longer_ms).min(limits::MAX_DEADLINE));
        let callers = call.is_none().then(|| self.callers_of(&envelope)).flatten();
        let call = call
            .map(|(method, args)| (Envelope { method: MethodId(method), args, ..envelope }, Cause::Joined));
        let access =
            call.as_ref().map_or(Ok(access.unwrap_or_default()), |(call, _)| self.access_of(call.method));
        let joined = access.map(|access| {
            let (taken, moved_rows) = (None, moved_rows.clone());
            let request = LockRequest {
                attempt,
                access,
                holds_others,
                knows_queues,
                until,
                call,
                taken,
                callers,
                moved_rows,
            };
            self.join(request, deadline)
        });
        async move {
            let (outcome, mut members) = joined.map_err(|why| ErrorKind::Aborted { why })?.await?;
            if let Err(CallError::Platform(error)) = &outcome {
                members.abort(Abort::of(&error.clone().at(&grain)));
            }
            let rows = moved_rows.map(|moved_rows| moved_rows.contents().rows.clone()).unwrap_or_default();
            Ok(Answer { returned: Returned::of(&outcome), members, rows })
        }
    }

    /// An answer that is too large leaves its removed rows behind. If that is not enough, it aborts the transaction.
    fn encode_answer(&self, mut answer: Answer) -> Bytes {
        let encoded = answer.encode().or_else(|| {
            let left = MovedRows::default();
            left.receive(std::mem::take(&mut answer.rows), None);
            left.finish(self.node().drops());
            answer.encode()
        });
        encoded.unwrap_or_else(|| {
            let (grain, limit) = (self.owner().grain(), limits::MESSAGE_BYTES);
            let why = format!("the answer and changes of a call to {grain} may have {limit} bytes");
            answer.members.take_parts(None);
            answer.members.abort(Abort::Final(AbortReason::own(why)));
            Answer { returned: None, ..answer }.encode().unwrap_or_default()
        })
    }
}

/// Adds the answer to a [`Join`]. Returns what the method has returned, if it has.
pub(super) fn record_answer(
    members: &mut Members,
    grain: &GrainId,
    answer: Answered,
    moved_rows: Option<&MovedRows>,
) -> Option<Returned> {
    let Answer { returned, members: below, rows } =
        answer.inspect_err(|error| members.note_failure(grain, error)).ok()?;
    members.merge(below);
    if let Some(moved_rows) = moved_rows {
        moved_rows
            .receive(rows, if let Some(Returned::Value(value)) = &returned { Some(value) } else { None });
    }
    returned
}

fn decode(answer: Outcome) -> Answered {
    match answer {
        Ok(bytes) => Answer::decode(&bytes).map_err(PlatformError::new),
        Err(CallError::Platform(error)) if matches!(error.kind(), ErrorKind::NoSuchMethod { .. }) => {
            let why = "its node has a build without transactions; finish the upgrade".into();
            Err(ErrorKind::Aborted { why }.into())
        }
        Err(CallError::Platform(error)) => Err(error),
        Err(CallError::App(_)) => Err(unanswered().into()),
    }
}

fn is_small_answer(Answer { returned, members, .. }: &Answer) -> bool {
    let bytes = |part: &Part| part.bytes() + ITEM_BYTES * (1 + part.rows().len() + part.sent().len());
    let parts: usize = members.held.iter().flat_map(|member| &member.parts).map(bytes).sum();
    match returned {
        None => parts <= SMALL_BYTES,
        Some(Returned::Value(value) | Returned::Error(value)) => parts + value.len() <= SMALL_BYTES,
        Some(Returned::Refusal(_)) => false,
    }
}
