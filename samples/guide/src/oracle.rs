//! A grain that waits for a slow service, and can be read and cancelled meanwhile.

use std::time::Duration;

use millet::{Later, all::*};
use tokio::sync::oneshot;

/// Stands for a language model.
async fn think(question: String) -> String {
    tokio::time::sleep(Duration::from_secs(30)).await;
    format!("{question} Perhaps.")
}

/// Answers one question at a time.
#[derive(Grain)]
#[grain(options = GrainOptions::default().cancellable().turn_limit(Duration::from_secs(10)))]
pub struct Oracle {
    #[state("answers")]
    answers: Persistent<Vec<String>>,
    /// Dropping it ends the wait.
    asking: Option<oneshot::Sender<()>>,
}

#[millet::grain(name = "guide.Oracle", key = text)]
impl Oracle {
    async fn ask(&mut self, ctx: &Ctx<Self>, question: String) -> Later<Option<String>> {
        let ((asking, stopped), gone) = (oneshot::channel(), ctx.cancelled());
        self.asking = Some(asking);
        let wait = async move {
            tokio::select! {
                answer = think(question) => Some(answer),
                _ = stopped => None,
                () = gone => None,
            }
        };
        ctx.later(wait, |oracle, _ctx, answer| {
            oracle.answers.extend(answer.clone());
            answer
        })
    }

    async fn cancel(&mut self) {
        self.asking = None;
    }

    async fn answers(&self) -> Vec<String> {
        self.answers.clone()
    }
}
