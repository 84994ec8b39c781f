//! Administrators' commands to the leader: evict a session, label a node, and move, pin, rebalance or reshard. `leader`
//! decides; this module proposes the decision and answers once it is applied.
//!
//! The driver takes one command at a time, and the next only when the last proposal can no longer be applied later. So a
//! condition that holds for the applied state still holds when the command is applied, and the log needs no conditions.

use millet_core::{BootTime, GrainType, SessionId, ShardId, model::ShardState};
use tokio::sync::oneshot;

use super::{Applied, Driver, InFlight, Outcome, Proposed, Term};
use crate::{
    leader::Steering,
    machine::{Command, Decision, Labelling, Machine, PINS_LEVEL, Pinning, Reply, Resharding},
    raft::ProposeError,
};

/// Why a command failed, or may have failed.
#[derive(Debug)]
pub(crate) enum AdminError {
    /// Nothing was changed.
    Refused(String),
    /// The target has changed after this revision. Nothing was changed.
    Outdated(u64),
    /// The proposal failed. Only a retry shows whether it was applied.
    Proposed(ProposeError),
}

type ReplyTo<T> = oneshot::Sender<Result<T, AdminError>>;

/// An administrator's command. Dropped unanswered when leadership ends. `only_check` makes it a dry run. Unless
/// `since` is 0, it is refused if it would change something that has changed after that revision.
pub(crate) enum AdminCommand {
    /// Stops renewing a session (R18); answers its time to live in milliseconds.
    Evict { session: SessionId, only_check: bool, to: ReplyTo<u64> },
    /// Moves a shard to another session.
    Shard { wish: Steering, since: u64, to: ReplyTo<()> },
    /// Pins a shard to the node of a session, or takes its pin off.
    Pin {
        ty: GrainType,
        shard: ShardId,
        node: Option<SessionId>,
        only_check: bool,
        since: u64,
        to: ReplyTo<()>,
    },
    /// Changes the labels of a node.
    Label { labelling: Labelling, only_check: bool, since: u64, to: ReplyTo<()> },
    /// Moves up to `bound` shards to even out their distribution; answers the moves.
    Rebalance { bound: usize, only_check: bool, to: ReplyTo<Vec<Decision>> },
    /// Begins to change a type's number of shards; answers whether the change is under way or done.
    Reshard { change: Resharding, only_check: bool, since: u64, to: ReplyTo<bool> },
}

/// Whether the driver may take the next command.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Gate {
    Open,
    /// A proposal is in flight.
    Proposing,
    /// A proposal has timed out and may yet be applied. The next Tick proposes an empty entry behind it.
    Unsure,
}

impl Gate {
    pub(super) fn after(applied: &Applied) -> Self {
        if applied.is_ok() { Self::Open } else { Self::Unsure }
    }
}

/// A proposed command, with the channel for its reply.
pub(super) enum PendingAdmin {
    Moved(Box<Steering>, ReplyTo<()>),
    Pinned(Pinning, ReplyTo<()>),
    Labelled(ReplyTo<()>),
    Resharding(ReplyTo<bool>),
    Rebalanced(Vec<Decision>, ReplyTo<Vec<Decision>>),
}

impl Driver {
    pub(super) fn steer(&self, term: &mut Term, steer: AdminCommand, in_flight: &InFlight) {
        match steer {
            AdminCommand::Evict { session, only_check, to } => {
                let machine = self.machine.read();
                let ttl_ms = machine.session(session).map(|s| s.ttl_ms);
                let answer =
                    ttl_ms.ok_or_else(|| format!("session {session} has ended, or is not known yet"));
                let answer = answer.map_err(AdminError::Refused);
                if answer.is_ok() && !only_check {
                    tracing::warn!(%session, "an administrator has it renewed no more");
                    term.renewals.evict(&machine, session);
                }
                drop(to.send(answer));
            }
            AdminCommand::Shard { wish, since, to } => {
                let decision = term.planner.steer(&self.machine.read(), &wish, self.clock.boottime());
                let decision =
                    unless_changed(decision, since, |decision| decision.as_ref().map_or(0, shard_changed));
                match decision {
                    Ok(Some(decision)) if !wish.only_check => {
                        tracing::info!(ty = %wish.ty, shard = wish.shard.0, to = %wish.to, "an administrator moves a shard");
                        let command = Command::ShardDecisions(vec![decision]);
                        in_flight.push(self.carry_out(
                            term,
                            command,
                            PendingAdmin::Moved(Box::new(wish), to),
                        ));
                    }
                    checked => drop(to.send(checked.map(|_| ()))),
                }
            }
            AdminCommand::Pin { ty, shard, node, only_check, since, to } => {
                // Below this level no pin exists, and the command would stop a member of an older build.
                let are_known = self.machine.read().feature_level() >= PINS_LEVEL;
                if !are_known && node.is_some() {
                    let why = "pins count once every metadata member runs a build that knows them: upgrade the others";
                    return drop(to.send(Err(AdminError::Refused(why.to_owned()))));
                }
                let pinning = term.planner.pin(&self.machine.read(), (&ty, shard), node);
                let pinning =
                    unless_changed(pinning, since, |pinning| pin_changed(&self.machine.read(), pinning));
                match pinning {
                    Ok(pinning) if !only_check && are_known => {
                        tracing::info!(%ty, shard = shard.0, node = pinning.node, "an administrator pins a shard");
                        let command = Command::Pin(pinning.clone());
                        in_flight.push(self.carry_out(term, command, PendingAdmin::Pinned(pinning, to)));
                    }
                    checked => drop(to.send(checked.map(|_| ()))),
                }
            }
            AdminCommand::Label { labelling, only_check, since, to } => {
                let checked = self.machine.read().may_label(&labelling);
                let checked =
                    unless_changed(checked, since, |()| labels_changed(&self.machine.read(), &labelling));
                if only_check || checked.is_err() {
                    return drop(to.send(checked));
                }
                tracing::info!(node = labelling.node, "an administrator labels a node");
                in_flight.push(self.carry_out(term, Command::Label(labelling), PendingAdmin::Labelled(to)));
            }
            AdminCommand::Reshard { change, only_check, since, to } => {
                let is_new = self.machine.read().may_reshard(change);
                let changed =
                    |is_new: &bool| if *is_new { shards_changed(&self.machine.read(), change.ty) } else { 0 };
                let is_new = unless_changed(is_new, since, changed);
                if only_check || !matches!(is_new, Ok(true)) {
                    return drop(to.send(is_new.map(|is_new| !is_new)));
                }
                tracing::info!(?change, "an administrator changes a number of shards");
                in_flight.push(self.carry_out(term, Command::Reshard(change), PendingAdmin::Resharding(to)));
            }
            AdminCommand::Rebalance { to, .. } if self.machine.read().is_quiet() => {
                let why = "after a recovery nothing is granted for one time to live; repeat in a moment";
                drop(to.send(Err(AdminError::Refused(why.to_owned()))));
            }
            AdminCommand::Rebalance { bound, only_check, to } => {
                let plan = term.planner.rebalance(&self.machine.read(), bound, self.clock.boottime());
                if only_check || plan.is_empty() {
                    drop(to.send(Ok(plan)));
                    return;
                }
                tracing::info!(shards = plan.len(), "an administrator evens out shards");
                let command = Command::ShardDecisions(plan.clone());
                in_flight.push(self.carry_out(term, command, PendingAdmin::Rebalanced(plan, to)));
            }
        }
    }

    fn carry_out(&self, term: &mut Term, command: Command, steered: PendingAdmin) -> Proposed {
        term.gate = Gate::Proposing;
        self.propose(term.number, command, |applied| Outcome::PendingAdmin(steered, applied))
    }
}

impl PendingAdmin {
    /// Replies to the administrator.
    pub(super) fn finished(self, term: &mut Term, applied: Applied, now: BootTime) {
        match self {
            Self::Moved(wish, to) => {
                let answer = moved(applied);
                if answer.is_ok() {
                    term.planner.steered(&wish, now);
                }
                drop(to.send(answer));
            }
            Self::Pinned(pinning, to) => {
                let answer = done(applied);
                if answer.is_ok() {
                    term.planner.pinned(&pinning);
                    // A pin produces no watch event, so schedule a plan here.
                    term.plan_at = term.ticks;
                }
                drop(to.send(answer));
            }
            Self::Resharding(to) => {
                // As after a pin.
                term.plan_at = term.ticks;
                drop(to.send(done(applied).map(|()| true)));
            }
            Self::Labelled(to) => drop(to.send(done(applied))),
            Self::Rebalanced(plan, to) => drop(to.send(begun(plan, applied))),
        }
    }
}

/// Refuses a valid command whose target has `changed` after `since`.
fn unless_changed<T>(
    checked: Result<T, String>,
    since: u64,
    changed: impl FnOnce(&T) -> u64,
) -> Result<T, AdminError> {
    let checked = checked.map_err(AdminError::Refused)?;
    if since != 0 && changed(&checked) > since { Err(AdminError::Outdated(since)) } else { Ok(checked) }
}

/// When a shard last changed hands. One that is being handed over is changing now.
fn shard_changed(decision: &Decision) -> u64 {
    match decision.expect {
        ShardState::Free => 0,
        ShardState::Assigned { grant, .. } => grant.index,
        ShardState::Revoking { .. } => u64::MAX,
    }
}

/// When a shard of the type was last granted.
fn shards_changed(machine: &Machine, ty: u64) -> u64 {
    let rows = machine.type_entry(ty).into_iter().flat_map(|entry| entry.shards());
    rows.filter_map(|row| Some(row.holder()?.1.index)).max().unwrap_or(0)
}

/// When a shard's pin last changed; 0 if the command changes nothing, so that a retry succeeds.
fn pin_changed(machine: &Machine, pinning: &Pinning) -> u64 {
    let pin = machine.pins_of(pinning.ty).find(|(shard, _)| *shard == pinning.shard).map(|(_, pin)| pin);
    let is_new = pin.map(|pin| &pin.node) != pinning.node.as_ref();
    if is_new { pin.map_or(machine.unpinned(), |pin| pin.since).0 } else { 0 }
}

/// The same for the labels of a node.
fn labels_changed(machine: &Machine, Labelling { node, changes }: &Labelling) -> u64 {
    let before = machine.labels().nodes.get(node);
    let is_new =
        changes.iter().any(|(key, value)| before.and_then(|of| of.values.get(key)) != value.as_ref());
    if is_new { before.map_or(machine.labels().cleared, |of| of.since).0 } else { 0 }
}

/// The result of a shard move.
fn moved(applied: Applied) -> Result<(), AdminError> {
    match applied {
        Ok(Reply::Decided(applied)) if applied.first() == Some(&true) => Ok(()),
        Ok(_) => Err(AdminError::Refused("its row has just changed; look, and repeat".to_owned())),
        Err(e) => Err(AdminError::Proposed(e)),
    }
}

/// The result of a command that answers `Done`.
fn done(applied: Applied) -> Result<(), AdminError> {
    match applied {
        Ok(Reply::Done) => Ok(()),
        Ok(Reply::Refused(why)) => Err(AdminError::Refused(why)),
        Ok(other) => Err(AdminError::Refused(format!("the state machine answered {other:?}"))),
        Err(e) => Err(AdminError::Proposed(e)),
    }
}

/// The moves of a plan that were applied. A move is skipped if its row changed meanwhile.
fn begun(plan: Vec<Decision>, applied: Applied) -> Result<Vec<Decision>, AdminError> {
    match applied {
        Ok(Reply::Decided(applied)) => {
            let begun = plan.into_iter().zip(applied).filter(|(_, is_applied)| *is_applied);
            Ok(begun.map(|(decision, _)| decision).collect())
        }
        Ok(_) => Err(AdminError::Refused("the table has just changed; repeat".to_owned())),
        Err(e) => Err(AdminError::Proposed(e)),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// A caller takes a refusal to mean that nothing was changed.
    #[test]
    fn a_move_whose_outcome_is_not_known_is_no_refusal() {
        assert!(moved(Ok(Reply::Decided(vec![true]))).is_ok());
        assert_matches!(moved(Ok(Reply::Decided(vec![false]))), Err(AdminError::Refused(_)));
        let late = || Err(ProposeError::Unknown("not committed in time".into()));
        let told = [moved(late()), done(late()), begun(Vec::new(), late()).map(|_| ())];
        for told in told {
            let status = crate::service::admin_status(told.expect_err("not known"));
            assert_eq!(status.code(), tonic::Code::Unavailable, "{status}");
            assert!(status.message().contains("repeat"), "{status}");
        }
    }
}
