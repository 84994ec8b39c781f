//! One user's assistant. The task `reply` is the whole process, and the methods are what the page calls.

use std::time::Duration;

use millet::{all::*, stream::Page, tasks::*};
use serde::{Deserialize, Serialize};

use crate::{model::write_answer, wallet::Wallet};

/// The coins that an answer costs.
pub const PRICE: u64 = 3;
/// The time that the user has to approve an answer.
pub const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// The page's field has the same limit.
const QUESTION_CHARS: usize = 500;

const APPROVAL: Signal<bool> = Signal::new("approval");

/// Answers one question at a time. Its key is the user's.
#[derive(Grain)]
pub struct Assistant {
    #[tasks]
    tasks: Tasks,
    #[state("last")]
    last: Persistent<Option<Question>>,
}

/// What a page needs to go on after a reload.
#[derive(Clone, Serialize, Deserialize)]
pub struct Question {
    text: String,
    id: TaskId,
}

#[millet::grain(name = "assistant.Assistant", key = int)]
impl Assistant {
    #[task]
    async fn reply(task: &mut Task, user: u64, question: String, price: u64) -> TaskResult<String> {
        task.step("pay", async |step| Ok(step.get::<Wallet>(user).pay(price).await?))
            .undo(async move |step, ()| Ok(step.get::<Wallet>(user).refund(price).await?))
            .await?;
        let answer = task.step("answer", async |step| write_answer(&step, &question).await).tries(5).await?;
        match task.wait_for(APPROVAL, DAY).await {
            Some(true) => Ok(answer),
            Some(false) => Err("the answer was rejected".into()),
            None => Err("nobody approved the answer within a day".into()),
        }
    }

    /// Starts a reply, unless the last one is still open.
    #[once]
    #[outside]
    async fn ask(&mut self, ctx: &Ctx<Self>, text: String) -> CallResult<TaskId> {
        if text.trim().is_empty() || text.chars().count() > QUESTION_CHARS {
            return Err(format!("a question has 1 to {QUESTION_CHARS} characters").into());
        }
        let id = self.tasks.start(ctx, "reply", Self::reply(ctx.int_key(), text.clone(), PRICE))?;
        *self.last = Some(Question { text, id });
        Ok(id)
    }

    /// Approves or rejects an answer. With the id, an outdated page cannot decide on a later one.
    #[once]
    #[outside]
    async fn decide(&mut self, ctx: &Ctx<Self>, id: TaskId, approve: bool) -> Result<(), PlatformError> {
        self.tasks.signal(ctx, id, APPROVAL, approve)
    }

    /// Stops a reply, and refunds it. Returns false if it has ended.
    #[outside]
    async fn cancel(&mut self, ctx: &Ctx<Self>, id: TaskId) -> Result<bool, PlatformError> {
        self.tasks.cancel(ctx, id)
    }

    /// Each change of a reply, with the answer so far as its progress.
    #[stream]
    #[outside]
    async fn follow(&self, id: TaskId, seen: u64) -> Page<TaskStatus, assistant::FollowArgs> {
        self.tasks.follow(id, seen, |seen| assistant::FollowArgs { id, seen })
    }

    /// The newest question.
    #[outside]
    async fn last(&self) -> Option<Question> {
        self.last.clone()
    }
}
