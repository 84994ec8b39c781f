//! Sends the users to `kit.Login.import_user`, several at a time, and reports them in the file's order.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use futures::{StreamExt as _, stream};
use millet_client::Client;
use millet_core::{CallError, ErrorKind, wait::Backoff};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    report::{Outcome, Report},
    row::{Row, Step, User},
};
use crate::{
    call::exit,
    exit::{Exit, Trouble},
    explain::problem,
    session::Session,
};

/// Enough for their transactions to share writes, and few enough to leave a live game its room.
const PARALLEL: usize = 32;
const DEADLINE: Duration = Duration::from_secs(20);
/// Longer than the failover of a store.
const PATIENCE: Duration = Duration::from_secs(120);

#[derive(Deserialize)]
struct Answer {
    outcome: Outcome,
    notes: Vec<String>,
}

struct Sender<'a> {
    client: &'a Client,
    dry_run: bool,
    /// Until then, a node that cannot be reached is most likely a wrong address.
    has_answered: Cell<bool>,
}

pub(super) async fn all(
    client: &Client,
    session: &Session,
    rows: &[Row],
    dry_run: bool,
    report: &mut Report,
) -> Result<(), Trouble> {
    let sender = &Sender { client, dry_run, has_answered: Cell::new(false) };
    let mut answers = stream::iter(rows).map(async |row| (row, sender.take(row).await)).buffered(PARALLEL);
    while let Some((row, answer)) = answers.next().await {
        let Answer { outcome, notes } = answer.map_err(|error| {
            let trouble = stopped(row, &error, sender.has_answered.get() && !dry_run);
            session.explain_call(trouble.at(&session.endpoint))
        })?;
        report.add(row, outcome, notes)?;
    }
    Ok(())
}

impl Sender<'_> {
    async fn take(&self, row: &Row) -> Result<Answer, CallError<String>> {
        match &row.step {
            Step::Send(user) => self.send(user).await,
            Step::Merge(_) => Ok(Answer { outcome: Outcome::Merged, notes: Vec::new() }),
            Step::Skip => Ok(Answer { outcome: Outcome::Skipped, notes: Vec::new() }),
            Step::Refuse(why) => Ok(refused(why.clone())),
        }
    }

    /// An import is safe to repeat, so it is also retried when its outcome is unknown.
    async fn send(&self, user: &User) -> Result<Answer, CallError<String>> {
        let args = json!({ "user": user, "dry_run": self.dry_run }).to_string();
        let (begun, mut backoff) = (Instant::now(), Backoff::from_millis(100, 2_000));
        let answer = loop {
            match self.client.call_json("kit.Login", "0", "import_user", &args, DEADLINE).await {
                Ok(json) => {
                    let unread = |e| ErrorKind::Unknown { why: format!("the answer is unreadable: {e}") };
                    break serde_json::from_str(&json).map_err(|e| CallError::Platform(unread(e).into()))?;
                }
                Err(CallError::App(said)) => break refused(message(said)),
                Err(CallError::Platform(error)) if matches!(error.kind(), ErrorKind::TooLarge { .. }) => {
                    break refused(error.to_string());
                }
                Err(error) if self.may_pass(&error) && begun.elapsed() < PATIENCE => {
                    tokio::time::sleep(backoff.pause()).await;
                }
                Err(error) => return Err(error),
            }
        };
        self.has_answered.set(true);
        Ok(answer)
    }

    fn may_pass(&self, error: &CallError<String>) -> bool {
        let exit = exit(error);
        matches!(exit, Exit::Unknown | Exit::Conflict)
            || (exit == Exit::Unreachable && self.has_answered.get())
    }
}

fn refused(why: String) -> Answer {
    Answer { outcome: Outcome::Refused, notes: vec![why] }
}

/// The text of a `KitError`.
fn message(said: String) -> String {
    let error: Value = serde_json::from_str(&said).unwrap_or_default();
    error["message"].as_str().map_or(said, str::to_owned)
}

fn stopped(row: &Row, error: &CallError<String>, may_have_stored: bool) -> Trouble {
    let (what, next) = problem(error);
    let next = match exit(error) {
        Exit::NotFound => "name a cluster of this version whose game has Kit::accounts",
        Exit::NotAllowed => "name a token that Kit::import_token lists, with --token-file",
        _ if may_have_stored => "run the same command again: it changes no user who is imported",
        _ => next,
    };
    let exit = if may_have_stored { Exit::Unknown } else { exit(error) };
    Trouble::new(exit, format!("stopped at row {}: {what}", row.number), next)
}
