//! A transaction from its first call to its answer, as in the product's `transaction/{coordinator,committing}.rs`.

use millet_commit::rules::{
    Attempt, Verdict, ending,
    lock::Access,
    members::Abort,
    route::{self, Handed},
};
use millet_core::{
    ErrorKind, SessionId, sabotage,
    store::{Commit, StoreError},
};

use super::{Call, Claim, GRAINS, HandOver, Late, Op, Phase, SPINS, Sent, State, Transaction, Transactions};
use crate::commit::grain;

/// More than the faults and the older transactions of any search can cause.
const RETRIES: u32 = 10;

impl Transactions {
    pub(super) fn advance(&self, s: &mut State, number: usize) {
        let own = &mut s.transactions[number];
        if own.phase == Phase::Committing {
            let sent = own.sent(number);
            let stored = self.land(s, &sent);
            self.end_stored(s, number, &stored);
        } else if let Phase::Handing(queue) = own.phase {
            own.phase = Phase::Queued(queue);
            if !s.take(self.hand_over(s, number, queue)) {
                self.end_handed(s, number, &Handed::Declined);
            }
        } else if let Some((key, access)) = self.next_call(own, number) {
            if own.is_calling {
                s.note_call(self.calls(number)[0].0, number);
            }
            s.ask(key, Call { transaction: number, access });
        } else {
            if std::mem::take(&mut own.is_calling) {
                self.end_first_call(s, number);
            }
            self.finish(s, number);
        }
    }

    /// Only a grain that the attempt still holds can say that all is stored.
    pub(super) fn note_settled(&self, s: &mut State, number: usize, key: usize) {
        let own = &s.transactions[number];
        let Phase::Settling(mut keys, queue) = own.phase.clone() else { unreachable!("it has asked") };
        if s.grains[key].has_failed || !s.grains[key].lock.is_held_by(own.attempt) {
            return self.end(s, number, Verdict::Aborted, true);
        }
        keys.retain(|other| *other != key);
        self.send_after(s, number, keys, queue);
    }

    pub(super) fn time_out(&self, s: &mut State, number: usize) {
        let own = &s.transactions[number];
        if own.phase == Phase::Committing {
            s.late.push(Late::Commit(own.sent(number)));
            return self.end_stored(s, number, &Err(StoreError::Unknown(String::new())));
        }
        if let Phase::Handing(queue) = own.phase {
            s.late.push(Late::HandOver(self.hand_over(s, number, queue)));
        }
        self.end_handed(s, number, &Handed::of(&ErrorKind::DeadlineExceeded { blocker: None }.into()));
    }

    pub(super) fn decline(&self, s: &mut State, number: usize) {
        self.end_handed(s, number, &Handed::of(&ErrorKind::Fenced.into()));
    }

    /// Does nothing for a plain turn, or for a transaction that has stopped waiting.
    pub(super) fn end_handed(&self, s: &mut State, number: usize, handed: &Handed) {
        let own = &mut s.transactions[number];
        let (Phase::Handing(queue) | Phase::Queued(queue)) = own.phase else { return };
        let Some(verdict) = handed.verdict(own.has_changes()) else { return self.settle(s, number, None) };
        if !matches!(handed, Handed::Unknown(_)) {
            own.members.held.retain(|member| !route::is_released(member, Some(queue)));
        }
        own.was_refused |= matches!(handed, Handed::Refused(_));
        self.end(s, number, verdict, matches!(verdict, Verdict::Aborted | Verdict::Stale));
    }

    /// Tells the verdict, and answers or retries the transaction.
    pub(super) fn end(&self, s: &mut State, number: usize, verdict: Verdict, retries: bool) {
        let &Transaction { attempt, ref members, effects, was_refused, .. } = &s.transactions[number];
        let told = if self.has_op(number, Op::Fail) { Verdict::Aborted } else { verdict };
        let met = members.held.iter().map(|member| &member.grain).chain(&members.unanswered);
        s.verdicts.extend(met.map(|grain| (self.key_of(grain), attempt, told)));
        let root = self.is_nested.then(|| self.calls(number)[0].0);
        let contested = self.keys().find(|key| members.abort == Some(Abort::Conflict(grain(*key))));
        let contested = contested.filter(|key| Some(*key) != root).map(|key| (key, members.wanted));
        if let Some(root) = root
            && s.verdicts.remove(&(root, attempt, told))
        {
            s.decide(root, attempt, told);
        }
        if !retries {
            return s.answer(number, verdict);
        } else if attempt.count == RETRIES {
            s.violated.get_or_insert(SPINS);
            return s.answer(number, Verdict::Unknown);
        }
        s.transactions[number] =
            Transaction { contested, effects, was_refused, ..Transaction::of(attempt.next(1)) };
    }

    fn next_call(&self, own: &Transaction, number: usize) -> Option<(usize, Access)> {
        let &(key, op) = self.calls(number).get(own.next_call).filter(|_| own.members.abort.is_none())?;
        Some(own.contested.unwrap_or((key, if op == Op::Read { Access::Read } else { Access::Write })))
    }

    fn finish(&self, s: &mut State, number: usize) {
        let own = &mut s.transactions[number];
        match own.members.abort {
            Some(Abort::Conflict(_) | Abort::Retryable(_)) => self.end(s, number, Verdict::Aborted, true),
            Some(Abort::Final(_) | Abort::Refused(_)) => self.settle(s, number, None),
            None => {
                // No stored answer is modelled, so no grain keeps a change after the transaction's own error.
                let only = self.has_op(number, Op::Fail).then(|| grain(GRAINS));
                let (parts, was_refused) = (own.members.take_parts(only.as_ref()), own.was_refused);
                sabotage!(Q9, let was_refused = false);
                let queue = route::queue_of(&own.members.held, self.session_of(self.calls(number)[0].0));
                let queue = queue.filter(|_| !was_refused && !parts.is_empty());
                own.commit = Some(Commit::new(parts).expect("each grain is in it once"));
                self.settle(s, number, queue);
            }
        }
    }

    fn settle(&self, s: &mut State, number: usize, queue: Option<SessionId>) {
        let ahead =
            s.transactions[number].members.held.iter().filter(|member| route::must_settle(member, queue));
        let keys = ahead.map(|member| self.key_of(&member.grain)).collect();
        self.send_after(s, number, keys, queue);
    }

    fn send_after(&self, s: &mut State, number: usize, unsettled: Vec<usize>, queue: Option<SessionId>) {
        let own = &mut s.transactions[number];
        if !unsettled.is_empty() {
            own.phase = Phase::Settling(unsettled, queue);
        } else if own.commit.is_some() {
            own.phase = queue.map_or(Phase::Committing, Phase::Handing);
        } else {
            self.end(s, number, Verdict::Aborted, false);
        }
    }

    fn hand_over(&self, s: &State, number: usize, queue: SessionId) -> HandOver {
        let own = &s.transactions[number];
        let released = own.members.held.iter().filter(|member| route::is_released(member, Some(queue)));
        let holds =
            released.map(|member| ((self.key_of(&member.grain), member.hold.0), member.hold.1)).collect();
        HandOver { node: queue.0 as usize, holds, commit: own.commit().clone(), claim: own.claim(number) }
    }

    fn end_stored(&self, s: &mut State, number: usize, stored: &Result<(), StoreError>) {
        let verdict = ending::verdict(stored, s.transactions[number].has_changes());
        let is_final = verdict == Verdict::Unknown || matches!(stored, Ok(()) | Err(StoreError::Full(_)));
        self.end(s, number, verdict, !is_final);
    }
}

impl Transaction {
    pub(super) fn of(attempt: Attempt) -> Self {
        Self {
            attempt,
            phase: Phase::Running,
            contested: None,
            next_call: 0,
            is_calling: false,
            members: Default::default(),
            commit: None,
            was_refused: false,
            reads: Default::default(),
            has_old_read: false,
            effects: 0,
        }
    }

    pub(super) fn claim(&self, transaction: usize) -> Claim {
        Claim { transaction, attempt: self.attempt, reads: self.reads.clone() }
    }

    fn sent(&self, number: usize) -> Sent {
        Sent { commit: self.commit().clone(), claims: vec![self.claim(number)] }
    }

    fn commit(&self) -> &Commit {
        self.commit.as_ref().expect("its calls have ended")
    }

    fn has_changes(&self) -> bool {
        self.commit().changes().next().is_some()
    }
}
