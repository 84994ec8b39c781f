//! Transfers of a cluster that has no transactions yet, and the payment of what such a cluster has left stored. The debit
//! and the debt are saved together, the debt is paid off the turn, and the receiver counts what it has taken.

use std::time::Duration;

use millet::prelude::*;
use serde::{Deserialize, Serialize};

use super::Guild;
use crate::pb::{CreditRequest, Org, OrgRef, TransferRequest};

/// Debts a guild may have open: a receiver that does not answer makes the sender feel it.
const DEBTS: usize = 256;
/// Transfer ids remembered, so that a repeated request is carried out once.
const REMEMBERED: usize = 1024;
/// The pause after a payment that has failed.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Debt {
    to: u64,
    number: u64,
    gold: u64,
}

impl Guild {
    /// Turns gold that the treasury has into a debt.
    pub(super) async fn owe(&mut self, ctx: &Ctx<Self>, request: TransferRequest) -> Result<(), Refusal> {
        let TransferRequest { id, to, gold } = request;
        if self.state.debts.len() >= DEBTS {
            return Err(Refusal::new(8, format!("{DEBTS} transfers are still under way")));
        }
        let state = &mut *self.state;
        state.gold -= gold;
        let number = state.sent.entry(to).or_default();
        *number += 1;
        state.debts.push_back(Debt { to, number: *number, gold });
        state.done.push_back(id);
        if state.done.len() > REMEMBERED {
            state.done.pop_front();
        }
        // The debt must be in the store before anybody is paid.
        self.state.save(ctx).await.map_err(|e| Refusal::new(14, e.to_string()))?;
        self.pay(ctx);
        Ok(())
    }

    /// Takes the payment of another guild's debt, once.
    pub(super) fn take(&mut self, request: CreditRequest) -> Result<(), Refusal> {
        let CreditRequest { from, number, gold } = request;
        let taken = self.state.taken.get(&from).copied().unwrap_or(0);
        if number > taken + 1 {
            return Err(Refusal::failed_precondition(format!(
                "transfer {number} of guild {from} came before {}",
                taken + 1
            )));
        }
        if number == taken + 1 {
            self.state.taken.insert(from, number);
            self.state.gold += gold;
        }
        Ok(())
    }

    /// Pays the oldest debt, then the next, one at a time and off the turn.
    pub(super) fn pay(&mut self, ctx: &Ctx<Self>) {
        let (Key::Int(from), Some(debt), false) =
            (ctx.key().clone(), self.state.debts.front().cloned(), self.paying)
        else {
            return;
        };
        // Detached: nobody waits for it, so it has a deadline of its own and no place in the call chain.
        let receiver = OrgRef::from((*ctx.get::<Org>(debt.to)).clone().detached());
        let request = CreditRequest { from, number: debt.number, gold: debt.gold };
        let payment = async move {
            // Also after an unknown outcome: the receiver takes each number once.
            while receiver.credit(request).await.is_err() {
                tokio::time::sleep(PAUSE).await;
            }
        };
        self.paying = ctx.spawn(payment, |guild, ctx, ()| {
            guild.paying = false;
            guild.state.debts.pop_front();
            guild.pay(ctx);
        });
    }
}
