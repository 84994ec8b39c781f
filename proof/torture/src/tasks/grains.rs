//! The grains: one order for each task, the accounts that it pays between, and the clerks who report its end.

use std::time::Duration;

use anyhow::Result;
use millet::{NodeBuilder, all::*, tasks::*, world::OsClock};
use millet_core::Clock as _;

use super::{
    plan::{BEFORE_THE_WAIT, CLOSED, Kind, Outcome, Payment, Plan, STEPS, undo_of},
    witness::{self, Report, Witness},
};
use crate::spec::NodeSpec;

/// A step goes on for so long after its payment. A kill in that time leaves an effect without a stored result.
const LINGER: Duration = Duration::from_millis(300);
const SLEEP: Duration = Duration::from_secs(1);
/// Longer than any run.
const SIGNAL_LIMIT: Duration = Duration::from_secs(20 * 60 * 60);
const GO: Signal<()> = Signal::new("go");
const CLERKS: u64 = 8;

/// Gives a node the build from before or after the deploy. They differ in their names.
pub fn install(node: NodeBuilder, is_new: bool, spec: &NodeSpec) -> Result<NodeBuilder> {
    let witness = Witness::open(&spec.dir.with_file_name(witness::FILE), &spec.name)?;
    let node = node.build_name(if is_new { "1.1" } else { "1.0" }).resource(witness);
    Ok(node.grain::<Order>().grain::<Account>().grain::<Clerk>())
}

/// Has one task, so that no call for another task can wake it. Its key is the task's number.
#[derive(Grain)]
pub struct Order {
    #[tasks]
    tasks: Tasks,
}

#[millet::grain(name = "tasks.Order", key = int)]
impl Order {
    #[task(then = settled)]
    async fn settle(task: &mut Task, plan: Plan) -> TaskResult<()> {
        for n in 0..STEPS {
            match plan.kind() {
                _ if n != BEFORE_THE_WAIT => {}
                Kind::Sleeps | Kind::Fails => task.sleep("sleep", SLEEP).await,
                Kind::IsSignalled | Kind::IsCancelled => {
                    task.wait_for(GO, SIGNAL_LIMIT).await.ok_or("no signal came")?;
                }
            }
            let payment = plan.payment(n);
            task.step(("pay", n), move |step| pay(step, plan, n, payment))
                .undo(move |step, ()| pay(step, plan, undo_of(n), payment.reversed()))
                .await?;
        }
        Ok(())
    }

    #[once(id)]
    async fn start(&mut self, ctx: &Ctx<Self>, id: u64, plan: Plan) -> Result<TaskId, PlatformError> {
        self.tasks.start(ctx, &id.to_string(), Self::settle(plan))
    }

    #[once(id)]
    async fn signal(&mut self, ctx: &Ctx<Self>, id: u64) -> Result<(), PlatformError> {
        self.tasks.signal(ctx, TaskId(id), GO, ())
    }

    #[once(id)]
    async fn cancel(&mut self, ctx: &Ctx<Self>, id: u64) -> Result<bool, PlatformError> {
        self.tasks.cancel(ctx, TaskId(id))
    }
}

impl Order {
    /// A kill may undo this turn, and it then runs again. So it reports by a send, which leaves only with its commit.
    async fn settled(&mut self, ctx: &Ctx<Self>, ended: Ended<()>) -> Result<(), PlatformError> {
        let outcome = match ended.outcome {
            TaskOutcome::Done(()) => Outcome::Done,
            TaskOutcome::Cancelled => Outcome::Cancelled,
            _ => Outcome::Failed,
        };
        let task = ctx.int_key();
        ctx.send::<ClerkService>(task % CLERKS).report(task, outcome, OsClock.boottime().0).map(drop)
    }
}

async fn pay(step: Step, plan: Plan, place: u8, payment: Payment) -> Result<(), StepError> {
    let witness = step.resource::<Witness>()?;
    let _attempt = witness.begin(plan.number, place);
    let Payment { from, to, amount } = payment;
    let paid = step.get::<AccountService>(from).pay(to, amount).await;
    if let Err(CallError::Platform(error)) = &paid {
        tracing::warn!(task = plan.number, place, from, to, %error, "an attempt has failed");
    }
    paid?;
    tokio::time::sleep(LINGER).await;
    Ok(())
}

/// It begins at 0 and may be overdrawn, so that no payment depends on another.
#[derive(Grain)]
pub struct Account {
    #[state("balance")]
    balance: Persistent<i64>,
}

#[millet::grain(name = "tasks.Account", key = int)]
impl Account {
    #[transaction]
    async fn pay(&mut self, ctx: &Ctx<Self>, to: u64, amount: i64) -> Result<(), CallError<String>> {
        *self.balance -= amount;
        ctx.get::<AccountService>(to).credit(amount).await
    }

    #[transaction(join)]
    async fn credit(&mut self, ctx: &Ctx<Self>, amount: i64) -> Result<(), String> {
        if ctx.int_key() == CLOSED {
            return Err("the account is closed".into());
        }
        *self.balance += amount;
        Ok(())
    }

    async fn balance(&self) -> i64 {
        *self.balance
    }
}

/// Tells the witness of outcomes.
#[derive(Grain)]
pub struct Clerk {
    #[state("reports")]
    report_count: Persistent<u64>,
}

#[millet::grain(name = "tasks.Clerk", key = int)]
impl Clerk {
    async fn report(
        &mut self,
        ctx: &Ctx<Self>,
        task: u64,
        outcome: Outcome,
        turn: u64,
    ) -> Result<(), PlatformError> {
        *self.report_count += 1;
        ctx.resource::<Witness>()?.tell(&Report::Ended { task, outcome, turn });
        Ok(())
    }
}
