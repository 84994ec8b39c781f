//! A guild: members and a treasury. Sharded by its id. A transfer between guilds is one transaction, so it loses and
//! doubles no gold, whatever fails. Only an upgrade from a build without transactions needs `debts`.

mod debts;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use millet::all::*;
use serde::{Deserialize, Serialize};

use crate::pb::{
    CreditRequest, FoundRequest, JoinRequest, Org, OrgGrain, OrgReply, ReceiveRequest, SettleRequest,
    TransferRequest, TreasuryRequest,
};

/// Shards of the type.
const SHARDS: u32 = 32;
/// Members of one guild.
const MEMBERS: usize = 1000;

#[derive(Default, Serialize, Deserialize)]
struct State {
    founded: bool,
    gold: u64,
    members: BTreeSet<u64>,
    /// Gold that has left and may not have arrived, oldest first.
    debts: VecDeque<debts::Debt>,
    /// How many debts were ever made, by receiver.
    sent: BTreeMap<u64, u64>,
    /// The number of the last debt taken, by sender.
    taken: BTreeMap<u64, u64>,
    /// The ids of the last transfers that became debts.
    done: VecDeque<u64>,
}

/// The grain.
#[derive(Grain)]
#[grain(service = Org, options = GrainOptions::sharded(SHARDS), activate = Self::resume_paying)]
pub struct Guild {
    #[state("guild")]
    state: Persistent<State>,
    paying: bool,
}

impl OrgGrain for Guild {
    async fn join(&mut self, ctx: &Ctx<Self>, request: JoinRequest) -> Result<OrgReply, Refusal> {
        if !self.state.members.contains(&request.player) {
            if self.state.members.len() >= MEMBERS {
                return Err(Refusal::failed_precondition(format!("the guild is full: {MEMBERS} members")));
            }
            self.state.members.insert(request.player);
        }
        Ok(self.show(ctx))
    }

    async fn found(&mut self, ctx: &Ctx<Self>, request: FoundRequest) -> Result<OrgReply, Refusal> {
        if !self.state.founded {
            self.state.founded = true;
            self.state.gold += request.gold;
        }
        Ok(self.show(ctx))
    }

    async fn transfer(&mut self, ctx: &Ctx<Self>, request: TransferRequest) -> CallResult<OrgReply, Refusal> {
        let TransferRequest { id, to, gold } = request;
        if self.state.done.contains(&id) {
            return Ok(self.show(ctx));
        }
        if *ctx.key() == Key::Int(to) {
            return Err(CallError::App(Refusal::invalid("a guild cannot pay itself")));
        }
        if self.state.gold < gold {
            return Err(CallError::App(Refusal::failed_precondition(format!(
                "the treasury holds {} gold",
                self.state.gold
            ))));
        }
        if ctx.in_transaction() {
            self.state.gold -= gold;
            ctx.get::<Org>(to).receive(ReceiveRequest { gold }).await?;
        } else {
            self.owe(ctx, request).await.map_err(CallError::App)?;
        }
        Ok(self.show(ctx))
    }

    async fn receive(&mut self, ctx: &Ctx<Self>, request: ReceiveRequest) -> Result<OrgReply, Refusal> {
        let sum = self.state.gold.checked_add(request.gold);
        self.state.gold =
            sum.ok_or_else(|| Refusal::failed_precondition("the receiver's treasury is full"))?;
        Ok(self.show(ctx))
    }

    async fn credit(&mut self, ctx: &Ctx<Self>, request: CreditRequest) -> Result<OrgReply, Refusal> {
        self.take(request)?;
        Ok(self.show(ctx))
    }

    async fn settle(&mut self, ctx: &Ctx<Self>, _: SettleRequest) -> Result<OrgReply, Refusal> {
        self.pay(ctx);
        Ok(self.show(ctx))
    }

    async fn treasury(&self, ctx: &Ctx<Self>, _: TreasuryRequest) -> Result<OrgReply, Refusal> {
        Ok(self.show(ctx))
    }
}

impl Guild {
    async fn resume_paying(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        self.pay(ctx);
        Ok(())
    }

    fn show(&self, ctx: &Ctx<Self>) -> OrgReply {
        OrgReply {
            gold: self.state.gold,
            members: self.state.members.len() as u32,
            pending: self.state.debts.len() as u32,
            host_session: ctx.session().0,
        }
    }
}
