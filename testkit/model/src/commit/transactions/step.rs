//! The drivers of the model: what the coordinator and a participant do with the rules' answers.

use millet_commit::rules::{
    Attempt, Verdict,
    ending::{self, Ending},
    lock::{Access, Asked, Step},
    members::{Abort, Member, Members, Standing},
};
use millet_core::{
    ErrorKind, sabotage,
    store::{Commit, StoreError},
};

use super::{Action, Grain, Op, PARTLY, Phase, STALE_READ, STARVES, Sent, State, Transaction, Transactions};
use crate::commit::{Memory, SESSION, grain, stored};

impl Transactions {
    pub(super) fn step(&self, s: &mut State, action: Action) {
        s.faults -= u8::from(!matches!(
            action,
            Action::Advance(_) | Action::Serve(_) | Action::Hear(..) | Action::Land(_)
        ));
        match action {
            Action::Advance(number) => self.advance(s, number),
            Action::Serve(key) => self.serve(s, key, false),
            Action::LoseAnswer(key) => self.serve(s, key, true),
            Action::Hear(key, attempt, verdict) => {
                s.verdicts.remove(&(key, attempt, verdict));
                s.decide(key, attempt, verdict);
            }
            Action::GiveUp(key) => {
                s.grains[key].give_ups += 1;
                let holder = s.grains[key].lock.holders().next().expect("it is held");
                s.decide(key, holder, Verdict::Unknown);
            }
            Action::Crash(key) => s.deactivate(key, true),
            Action::TimeOut(number) => {
                let Phase::Committing(sent) = s.transactions[number].phase.clone() else { return };
                let verdict = ending::verdict(&Err(StoreError::Unknown(String::new())), sent.has_changes());
                s.late.push(sent);
                s.end(number, verdict, verdict != Verdict::Unknown);
            }
            Action::Abandon(number) => s.end(number, Verdict::Unknown, false),
            Action::Land(at) => {
                let sent = s.late.remove(at);
                let has_effect = self.land(s, &sent).is_ok() && sent.has_changes();
                s.transactions[sent.transaction].effects += u8::from(has_effect);
            }
        }
    }

    fn advance(&self, s: &mut State, number: usize) {
        let own = &mut s.transactions[number];
        let key = own.contested.or(self.programs[number].get(own.next_call).map(|call| call.0));
        match (own.phase.clone(), own.members.abort.clone(), key) {
            (Phase::Committing(sent), ..) => {
                let verdict = ending::verdict(&self.land(s, &sent), sent.has_changes());
                s.transactions[number].effects += u8::from(verdict == Verdict::Committed);
                s.end(number, verdict, verdict != Verdict::Committed);
            }
            (_, Some(abort), _) => {
                s.end(number, Verdict::Aborted, matches!(abort, Abort::Conflict(_) | Abort::Retryable(_)))
            }
            (_, None, Some(key)) => {
                own.phase = Phase::Waiting;
                if let Asked::Dies(_) =
                    s.grains[key].lock.ask(own.attempt, Access::Write, !own.members.held.is_empty(), number)
                {
                    s.violated = s.violated.or((number == 0).then_some(STARVES));
                    s.turn_away(key, vec![number]);
                }
            }
            (_, None, None) => {
                let commit = Commit::new(own.members.take_parts(None)).expect("each grain is in it once");
                own.phase = Phase::Committing(Sent { transaction: number, commit, reads: own.reads.clone() });
            }
        }
    }

    fn land(&self, s: &mut State, sent: &Sent) -> Result<(), StoreError> {
        let before = [0, 1].map(|key| stored(&s.store, key));
        s.store.commit(&sent.commit)?;
        for (key, mut log) in before.into_iter().enumerate() {
            if sent.reads[key].as_ref().is_some_and(|read| *read != log) {
                s.violated.get_or_insert(STALE_READ);
            }
            let writes = self.programs[sent.transaction].iter().filter(|call| **call == (key, Op::Write));
            log.extend(writes.map(|_| sent.transaction as u8));
            if log != stored(&s.store, key) {
                s.violated.get_or_insert(PARTLY);
            }
        }
        Ok(())
    }

    fn serve(&self, s: &mut State, key: usize, is_lost: bool) {
        let own = &mut s.grains[key];
        if own.memory.is_none() {
            own.births += 1;
            own.memory =
                Some(Memory::load(&mut s.store, key, own.births, std::mem::take(&mut own.next_opens)));
            return;
        }
        match own.lock.step() {
            Step::Wait => {}
            Step::End(_, verdict) => s.apply(key, verdict),
            Step::Run(number) => {
                let caller = &mut s.transactions[number];
                let op = caller.contested.take().is_none().then(|| self.programs[number][caller.next_call].1);
                let answer = own.run(number, op, &mut caller.reads[key]);
                (caller.phase, caller.next_call) =
                    (Phase::Running, caller.next_call + usize::from(op.is_some()));
                match is_lost {
                    true => caller
                        .members
                        .note_failure(&grain(key), &ErrorKind::Unknown { why: String::new() }.into()),
                    false => caller.members.merge(answer),
                }
                sabotage!(T7, s.release(key));
            }
        }
    }
}

impl State {
    /// Tells the verdict, and answers or repeats the transaction.
    fn end(&mut self, number: usize, verdict: Verdict, repeats: bool) {
        let Transaction { attempt, members, effects, .. } = self.transactions[number].clone();
        let met: Vec<_> =
            members.held.into_iter().map(|member| member.grain).chain(members.unanswered).collect();
        self.verdicts
            .extend((0..2).filter(|key| met.contains(&grain(*key))).map(|key| (key, attempt, verdict)));
        let contested = (0..2).find(|key| members.abort == Some(Abort::Conflict(grain(*key))));
        self.transactions[number] = match repeats {
            true => Transaction { contested, effects, ..Transaction::of(attempt.next(1)) },
            false => Transaction { phase: Phase::Answered(verdict), effects, ..Transaction::of(attempt) },
        };
    }

    fn decide(&mut self, key: usize, attempt: Attempt, verdict: Verdict) {
        let late = self.grains[key].lock.decide(attempt, verdict);
        self.turn_away(key, late);
    }

    fn apply(&mut self, key: usize, verdict: Verdict) {
        if let Grain { memory: Some(memory), held: Some((before, _)), .. } = &mut self.grains[key] {
            let has_handed = memory.log != *before;
            sabotage!(T9, before.clone_from(&memory.log));
            match ending::of(verdict, has_handed) {
                Ending::Keep => memory.version.0 += u64::from(has_handed),
                Ending::Restore | Ending::RestoreAndCheck => memory.log.clone_from(before),
                Ending::End { next_opens } => return self.deactivate(key, next_opens),
            }
        }
        self.release(key);
    }

    fn release(&mut self, key: usize) {
        self.grains[key].held = None;
        let holder = self.grains[key].lock.holders().next().expect("it is held");
        let dead = self.grains[key].lock.release(holder);
        self.turn_away(key, dead);
    }

    /// The calls that wait follow the grain.
    fn deactivate(&mut self, key: usize, next_opens: bool) {
        let own = &mut self.grains[key];
        own.lock.close().into_iter().for_each(|number| self.transactions[number].phase = Phase::Running);
        *own = Grain { births: own.births, next_opens, ..Grain::default() };
    }

    fn turn_away(&mut self, key: usize, calls: Vec<usize>) {
        for number in calls {
            self.transactions[number].phase = Phase::Running;
            self.transactions[number].members.abort(Abort::Conflict(grain(key)));
        }
    }
}

impl Grain {
    pub(super) fn has_call(&self) -> bool {
        matches!(self.lock.clone().step(), Step::Run(_))
    }

    /// Without `op`, the grain is only held.
    fn run(&mut self, transaction: usize, op: Option<Op>, read: &mut Option<Vec<u8>>) -> Members {
        let memory = self.memory.as_mut().expect("it is active");
        let (before, call_count) = self.held.get_or_insert_with(|| (memory.log.clone(), 0));
        let mut answer =
            Members { has_changed: matches!(op, Some(Op::Write | Op::Refuse)), ..Members::default() };
        *read = read.take().or(op.map(|_| memory.log.clone()));
        memory.log.extend(answer.has_changed.then_some(transaction as u8));
        if op == Some(Op::Refuse) {
            answer.note_refusal(&grain(memory.key));
        }
        *call_count += 1;
        let (hold, parts) = (
            (memory.token.epoch, self.give_ups),
            Vec::from_iter(op.map(|_| memory.part(memory.log != *before))),
        );
        answer.add(Member {
            grain: grain(memory.key),
            session: SESSION,
            hold,
            call_count: *call_count,
            parts,
            standing: Standing::default(),
        });
        answer
    }
}

impl Transaction {
    pub(super) fn of(attempt: Attempt) -> Self {
        let (contested, next_call, members, reads, effects) = Default::default();
        Self { attempt, phase: Phase::Running, contested, next_call, members, reads, effects }
    }
}

impl Sent {
    fn has_changes(&self) -> bool {
        self.commit.changes().next().is_some()
    }
}
