//! Who has left a cluster is told so, that it stops asking for votes (R34).

use std::{sync::Weak, time::Duration};

use millet_proto::wire::{self, member_steps_client::MemberStepsClient};
use tonic::Code;

use super::{Running, change::ANSWER};
use crate::headers::NOT_DONE_HEADER;

/// Times that a member is told that it has left: with the pauses between, about two minutes, a restart of
/// its machine. Who was away longer is told when it asks for votes.
const FAREWELLS: u32 = 10;
/// The first pause between two of them, doubling up to the longest.
const FAREWELL_PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(30));

/// Who goes in the change under way, as this member has applied it. Every member looks, so that whoever leads when
/// the change has ended knows the address, which the log does not keep.
#[derive(Default)]
pub(super) struct Goes(Option<(u64, u64, String)>);

impl Goes {
    /// Looks again. Who has gone since the last look, and its address, if it is this member that tells it.
    pub(super) fn gone(&mut self, running: &Running) -> Option<(u64, String)> {
        let (leadership, machine) = (running.leadership(), running.machine.read());
        let change = machine.member_change();
        let goes = change.and_then(|c| Some((c.id, c.remove?, machine.member_leaver()?.to_owned())));
        let is_under_way = self.0.as_ref().is_some_and(|(id, ..)| change.is_some_and(|c| c.id == *id));
        // While nobody leads, nobody would tell it: this member may be next.
        if !is_under_way && self.0.is_some() && leadership.leader.is_none() {
            return None;
        }
        let (_, member, addr) = std::mem::replace(&mut self.0, goes).filter(|_| !is_under_way)?;
        (leadership.own && machine.has_left(member)).then_some((member, addr))
    }
}

/// Tells a member that it has left until it has heard it, or for long enough; ends with this member.
pub(super) async fn farewell(running: Weak<Running>, id: u64, addr: String) {
    let (mut pause, longest) = FAREWELL_PAUSES;
    for _ in 0..FAREWELLS {
        let Some(running) = running.upgrade() else { return };
        match tell(&running, id, &addr).await {
            Ok(what) => return tracing::info!(member = id, addr, "{what}"),
            Err(why) => tracing::debug!(member = id, addr, why, "was not told yet that it has left"),
        }
        drop(running);
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(longest);
    }
    tracing::info!(member = id, addr, "was not told that it has left: it will be when it asks for votes");
}

/// What came of telling it; an error is worth another try.
async fn tell(running: &Running, id: u64, addr: &str) -> Result<&'static str, String> {
    let request = wire::RetireMemberRequest { cluster: running.cluster.to_string(), to: id };
    let mut client = MemberStepsClient::new(running.forward.channel(addr));
    match tokio::time::timeout(ANSWER, client.retire(request)).await {
        Ok(Ok(_)) => Ok("told that it has left"),
        Ok(Err(e)) if e.code() == Code::FailedPrecondition => Ok("another one is at its address"),
        Ok(Err(e)) if e.metadata().contains_key(NOT_DONE_HEADER) => Ok("belongs to no cluster any more"),
        Ok(Err(e)) => Err(e.message().to_owned()),
        Err(_) => Err("no answer in time".into()),
    }
}
