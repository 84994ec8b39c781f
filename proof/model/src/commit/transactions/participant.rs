//! A grain with its lock, holds and offers, as in the product's `transaction/{participant,holding}.rs`.

use std::sync::Arc;

use millet_commit::rules::{
    Attempt, Verdict,
    ending::{self, Ending},
    lock::{Access, Asked, Step},
    members::{Abort, Member, Members, Standing},
};
use millet_core::{ErrorKind, sabotage};

use super::{Call, Grain, Hold, OVERTAKES, Offer, Op, Phase, STARVES, State, Transactions};
use crate::commit::{Memory, grain};

impl Transactions {
    pub(super) fn serve(&self, s: &mut State, key: usize, is_lost: bool) {
        let own = &mut s.grains[key];
        if own.memory.is_none() {
            return s.activate(key);
        } else if own.must_end() {
            return s.deactivate(key, true);
        }
        match own.lock.step() {
            Step::Wait => {}
            Step::End(attempt, verdict) => s.end_hold(key, attempt, verdict),
            Step::Run(call) => self.run(s, key, call.transaction, is_lost),
        }
    }

    /// The call that has made the others returns.
    pub(super) fn end_first_call(&self, s: &mut State, number: usize) {
        let (key, op) = self.calls(number)[0];
        let (own, caller) = (&mut s.grains[key], &mut s.transactions[number]);
        match own.running.take_if(|running| *running == number) {
            Some(_) => caller.members.merge(self.answer_of(own, caller.attempt, Some(op))),
            None => note_lost(&mut caller.members, key),
        }
        s.give_up_if_failed(key);
    }

    fn run(&self, s: &mut State, key: usize, number: usize, is_lost: bool) {
        let (own, caller) = (&mut s.grains[key], &mut s.transactions[number]);
        let op = caller.contested.take().is_none().then(|| self.calls(number)[caller.next_call].1);
        let attempt = caller.attempt;
        caller.phase = Phase::Running;
        if own.hold(attempt).is_none() {
            let before = own.memory().log.clone();
            own.holds.push(Hold { attempt, number: own.give_ups, before, call_count: 0, offer: None });
            own.holds.sort_by_key(|hold| hold.attempt);
        }
        if own.has_failed {
            note_lost(&mut caller.members, key);
            return s.give_up_if_failed(key);
        }
        if let Some(op) = op {
            caller.next_call += 1;
            s.run_method(key, number, op);
        }
        let (own, caller) = (&mut s.grains[key], &mut s.transactions[number]);
        if self.is_nested && caller.next_call == 1 && !is_lost {
            (own.running, caller.is_calling) = (Some(number), true);
            return;
        }
        let answer = self.answer_of(own, attempt, op);
        match is_lost {
            true => note_lost(&mut caller.members, key),
            false => caller.members.merge(answer),
        }
        sabotage!(T7, s.release(key, attempt));
    }

    /// Also makes the offer. Without `op`, the grain is only held.
    fn answer_of(&self, own: &mut Grain, attempt: Attempt, op: Option<Op>) -> Members {
        let memory = own.memory().clone();
        let standing = own.standing(self.has_offers, self.wanted.contains(&memory.key));
        let hold = own.hold(attempt).expect("its call has run");
        hold.call_count += 1;
        hold.offer = standing.is_offered.then_some(Offer::Open);
        let mut answer = Members { has_changed: op.is_some_and(|op| op != Op::Read), ..Members::default() };
        if op == Some(Op::Refuse) {
            answer.note_refusal(&grain(memory.key));
        }
        answer.add(Member {
            grain: grain(memory.key),
            session: self.session_of(memory.key),
            hold: (memory.token.epoch, hold.number),
            call_count: hold.call_count,
            parts: Vec::from_iter(op.map(|_| memory.part(memory.log != hold.before))),
            standing,
        });
        answer
    }
}

impl State {
    pub(super) fn activate(&mut self, key: usize) {
        let (own, store) = (&mut self.grains[key], Arc::make_mut(&mut self.store));
        own.births += 1;
        own.memory = Some(Memory::load(store, key, own.births, std::mem::take(&mut own.next_opens)));
    }

    /// The calls that wait follow the grain.
    pub(super) fn deactivate(&mut self, key: usize, next_opens: bool) {
        self.note_failed(key);
        let own = &mut self.grains[key];
        own.lock
            .close()
            .into_iter()
            .for_each(|call| self.transactions[call.transaction].phase = Phase::Running);
        *own = Grain { births: own.births, next_opens, ..Grain::default() };
    }

    pub(super) fn ask(&mut self, key: usize, call: Call) {
        let (own, caller) = (&mut self.grains[key], &mut self.transactions[call.transaction]);
        // The product's grain has found nothing to do since its last call, which the lock notes.
        if own.running.is_none() && own.next_step() == Step::Wait {
            own.lock.step();
        }
        let (lock, holds_others) = (&mut own.lock, caller.is_calling || !caller.members.held.is_empty());
        let is_older_writer =
            |other: &Call| other.access == Access::Write && other.transaction < call.transaction;
        let must_wait = lock.waiting().any(is_older_writer) && !lock.is_held_by(caller.attempt);
        caller.phase = Phase::Waiting;
        let dead = match lock.ask(caller.attempt, call.access, holds_others, call) {
            Asked::Granted | Asked::Queued => Vec::new(),
            Asked::Holds(dead) => dead,
            Asked::Dies(call) => vec![call],
        };
        if must_wait && lock.is_held_by(caller.attempt) {
            self.violated.get_or_insert(OVERTAKES);
        }
        self.give_way(key, dead);
    }

    pub(super) fn note_call(&mut self, key: usize, number: usize) {
        let own = &mut self.grains[key];
        if own.running == Some(number) {
            let dead = own.lock.note_call(self.transactions[number].attempt);
            self.give_way(key, dead);
        }
    }

    pub(super) fn decide(&mut self, key: usize, attempt: Attempt, verdict: Verdict) {
        let late = self.grains[key].lock.decide(attempt, verdict);
        self.turn_away(key, late);
    }

    fn give_up_if_failed(&mut self, key: usize) {
        let own = &mut self.grains[key];
        if own.has_failed {
            own.lock.drain();
            own.holds.clone().iter().for_each(|hold| self.decide(key, hold.attempt, Verdict::Unknown));
        }
    }

    /// What the queue has taken counts, whatever the verdict says.
    fn end_hold(&mut self, key: usize, attempt: Attempt, verdict: Verdict) {
        let own = &mut self.grains[key];
        if let (Some(Hold { before, offer, .. }), Some(memory)) =
            (own.hold(attempt).cloned(), &mut own.memory)
        {
            let has_handed = memory.log != before;
            sabotage!(T9, let before = memory.log.clone());
            if let Some(Offer::Taken(ticket, _)) = offer {
                own.staged = own.staged.max(ticket);
            }
            match (offer, ending::of(verdict, has_handed)) {
                (Some(Offer::Taken(_, Some(version))), _) => memory.version = version,
                (Some(Offer::Taken(_, None)), _) | (_, Ending::Restore | Ending::RestoreAndCheck) => {
                    memory.log = before
                }
                (_, Ending::Keep) => memory.version.0 += u64::from(has_handed),
                (_, Ending::End { next_opens }) => return self.deactivate(key, next_opens),
            }
        }
        self.release(key, attempt);
    }

    fn release(&mut self, key: usize, attempt: Attempt) {
        self.grains[key].holds.retain(|hold| hold.attempt != attempt);
        let dead = self.grains[key].lock.release(attempt);
        self.turn_away(key, dead);
    }

    fn give_way(&mut self, key: usize, calls: Vec<Call>) {
        if calls.iter().any(|call| call.transaction == 0) {
            self.violated.get_or_insert(STARVES);
        }
        self.turn_away(key, calls);
    }

    fn turn_away(&mut self, key: usize, calls: Vec<Call>) {
        for Call { transaction, access } in calls {
            let caller = &mut self.transactions[transaction];
            caller.phase = Phase::Running;
            caller.members.merge(Members { wanted: access, ..Members::aborted(Abort::Conflict(grain(key))) });
        }
    }
}

impl Grain {
    pub(super) fn has_work(&self) -> bool {
        self.memory.is_none() || self.must_end() || self.next_step() != Step::Wait
    }

    pub(super) fn has_call(&self) -> bool {
        matches!(self.next_step(), Step::Run(_))
    }

    /// Whether a plain turn may run. That includes the time between two holds.
    pub(super) fn is_free(&self) -> bool {
        self.memory.is_some() && self.holds.is_empty() && !self.has_failed
    }

    pub(super) fn is_ahead(&self) -> bool {
        self.stored < self.staged || self.has_failed
    }

    pub(super) fn memory(&mut self) -> &mut Memory {
        self.memory.as_mut().expect("it is active")
    }

    pub(super) fn hold(&mut self, attempt: Attempt) -> Option<&mut Hold> {
        self.holds.iter_mut().find(|hold| hold.attempt == attempt)
    }

    fn must_end(&self) -> bool {
        self.has_failed && self.holds.is_empty()
    }

    fn next_step(&self) -> Step<Call> {
        if self.running.is_some() { Step::Wait } else { self.lock.clone().step() }
    }

    fn standing(&mut self, has_offers: bool, is_wanted: bool) -> Standing {
        if is_wanted {
            self.lock.drain();
        }
        let (is_ahead, is_alone) = (self.is_ahead(), !self.lock.is_shared());
        let is_offered = has_offers && (is_alone || is_ahead);
        let waiting = self.lock.waiting_count() as u32 + u32::from(is_ahead) + u32::from(is_wanted);
        Standing { is_ahead, is_offered, contention: if is_offered && is_alone { waiting } else { 0 } }
    }
}

fn note_lost(members: &mut Members, key: usize) {
    members.note_failure(&grain(key), &ErrorKind::Unknown { why: String::new() }.into());
}
