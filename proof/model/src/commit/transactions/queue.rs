//! What fills and empties a node's queue, as in the product's `save/queued.rs`, `transaction/handing.rs` and
//! `save/queue_driver.rs`.

use std::sync::Arc;

use millet_commit::rules::{
    Verdict,
    queue::{Added, Queue, Stage, Ticket},
    route::Handed,
};
use millet_core::{sabotage, store::Part};

use super::{Activation, Claim, Flight, HandOver, Hold, Late, Offer, Op, Phase, Sent, State, Transactions};
use crate::commit::grain;

impl Transactions {
    /// A plain turn of a hot grain. Its answer waits for all that is staged.
    pub(super) fn turn(&self, s: &mut State, number: usize) {
        let (key, op) = self.calls(number)[0];
        s.run_method(key, number, op);
        if op != Op::Read {
            let memory = s.grains[key].memory();
            let (released, parts) = ([(key, memory.token.epoch)], [memory.part(true)]);
            let added = s.add(self.nodes[key], &released, &parts, s.transactions[number].claim(number));
            s.grains[key].staged = added.ticket;
            s.grains[key].memory().version = added.changes(&parts).next().expect("it is a change").1;
        }
        let own = &mut s.grains[key];
        let is_ahead = own.is_ahead();
        sabotage!(Gate, let is_ahead = false);
        if !is_ahead {
            return s.answer(number, Verdict::Committed);
        }
        own.outputs.push((own.staged, number));
        s.transactions[number].phase = Phase::Waiting;
    }

    pub(super) fn store_stage(&self, s: &mut State, at: usize) {
        let flight = s.flights.remove(at);
        if !flight.is_stored {
            if self.land(s, &flight.sent).is_err() {
                return self.fail(s, flight, &Handed::Refused(String::new()));
            } else if !self.is_prompt {
                return s.flights.insert(at, Flight { is_stored: true, ..flight });
            }
        }
        self.tell(s, &flight.sent.claims, &Handed::Stored);
        s.note_stored(&flight.released);
        let (node, stage) = flight.stage;
        let next = s.queue(node).finish(stage);
        s.due.extend(next.into_iter().map(|next| (node, next)));
    }

    pub(super) fn time_out_stage(&self, s: &mut State, at: usize) {
        let flight = s.flights.remove(at);
        s.late.extend((!flight.is_stored).then(|| Late::Commit(flight.sent.clone())));
        self.fail(s, flight, &Handed::Unknown(String::new()));
    }

    fn fail(&self, s: &mut State, flight: Flight, handed: &Handed) {
        let Flight { stage: (node, stage), released, sent, .. } = flight;
        sabotage!(Q2, let released = {
            s.note_stored(&released);
            Vec::new()
        });
        let behind = s.queue(node).fail(stage);
        for &(activation, _) in released.iter().chain(behind.iter().flat_map(|stage| &stage.released)) {
            if s.is_active(activation) {
                s.note_failed(activation.0);
            }
        }
        self.tell(s, &sent.claims, handed);
        behind.iter().for_each(|stage| self.tell(s, &stage.transactions, &Handed::Dropped(String::new())));
    }

    fn tell(&self, s: &mut State, claims: &[Claim], handed: &Handed) {
        for claim in claims {
            if s.transactions[claim.transaction].attempt == claim.attempt {
                self.end_handed(s, claim.transaction, handed);
            }
        }
    }
}

impl State {
    /// False unless all these holds still have their offer open (Q5).
    pub(super) fn take(&mut self, HandOver { node, holds, commit, claim }: HandOver) -> bool {
        let attempt = claim.attempt;
        let is_open = |&(activation, number): &(Activation, u64)| {
            let own = &self.grains[activation.0];
            let offers =
                |hold: &Hold| (hold.attempt, hold.number, hold.offer) == (attempt, number, Some(Offer::Open));
            let is_offered = own.holds.iter().any(offers);
            sabotage!(Q5, let is_offered = true);
            self.is_active(activation) && !own.has_failed && is_offered
        };
        if !holds.iter().all(is_open) {
            return false;
        }
        let released = Vec::from_iter(holds.into_iter().map(|(activation, _)| activation));
        let added = self.add(node, &released, commit.parts(), claim);
        for (key, _) in released {
            let change = added.changes(commit.parts()).find(|(part, _)| *part.write().grain == grain(key));
            if let Some(hold) = self.grains[key].hold(attempt) {
                hold.offer = Some(Offer::Taken(added.ticket, change.map(|(_, version)| version)));
            }
            self.decide(key, attempt, Verdict::Committed);
        }
        true
    }

    pub(super) fn start(&mut self, node: usize, stage: Ticket) {
        self.due.remove(&(node, stage));
        let Some(Stage { group, released, transactions }) = self.queue(node).start(stage) else { return };
        let sent =
            Sent { commit: group.into_commit().expect("each grain is in it once"), claims: transactions };
        self.flights.push(Flight { stage: (node, stage), released, sent, is_stored: false });
        self.flights.sort_by_key(|flight| flight.stage);
    }

    /// The activation ends once nobody holds it.
    pub(super) fn note_failed(&mut self, key: usize) {
        self.grains[key].has_failed = true;
        for (_, number) in std::mem::take(&mut self.grains[key].outputs) {
            self.answer(number, Verdict::Unknown);
        }
    }

    fn note_stored(&mut self, released: &[(Activation, Ticket)]) {
        for &(activation, ticket) in released {
            if self.is_active(activation) {
                let own = &mut self.grains[activation.0];
                own.stored = ticket;
                let due = Vec::from_iter(own.outputs.extract_if(.., |(awaited, _)| *awaited <= ticket));
                due.into_iter().for_each(|(_, number)| self.answer(number, Verdict::Committed));
            }
        }
    }

    /// Unlike the product, it lists plain turns among a stage's transactions, because the properties need their order.
    fn add(&mut self, node: usize, released: &[Activation], parts: &[Part], claim: Claim) -> Added {
        let added = self.queue(node).add(released, parts, Some(claim));
        self.due.extend(added.is_due.then_some((node, added.stage)));
        added
    }

    fn is_active(&self, (key, epoch): Activation) -> bool {
        self.grains[key].memory.as_ref().is_some_and(|memory| memory.token.epoch == epoch)
    }

    fn queue(&mut self, node: usize) -> &mut Queue<Activation, Claim> {
        Arc::make_mut(&mut self.queues[node])
    }
}
