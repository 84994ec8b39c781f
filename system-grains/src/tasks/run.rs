//! One run of a task: it replays the function until the task waits or ends, and then runs the compensations that are due.

use std::{panic::AssertUnwindSafe, pin::pin};

use futures::FutureExt as _;
use millet_core::{limits, sabotage};
use tokio::sync::oneshot;

use super::{
    entry::{Role, Stop},
    error::panic_text,
    kind::Kind,
    link::Link,
    rows::Part,
    task::Task,
};

/// `kind` is `None` if this build lacks the task. A task that `is_suspect` of killing nodes first waits for the others
/// (T17).
pub(super) async fn run(link: Link, kind: Option<&'static Kind>, is_suspect: bool) {
    let alone = if is_suspect { Some(link.beside.alone().await) } else { None };
    let mut run = pin!(resume(link, kind));
    if alone.is_some() && tokio::time::timeout(limits::MAX_DEADLINE, &mut run).await.is_ok() {
        return;
    }
    drop(alone);
    run.await;
}

async fn resume(link: Link, kind: Option<&'static Kind>) {
    let Ok((journal, standing)) = link.turn(|entry| entry.begin()).await else { return };
    let (stop, stopped) = oneshot::channel();
    let mut task = Task::new(link, journal, standing, stop);
    let Err(stop) = finish(&mut task, kind, stopped).await;
    if let Stop::Stuck(why) = stop {
        let _suspended = task.turn(move |entry| Err::<(), _>(entry.stick(why))).await;
    }
}

/// Every way through it ends the run.
async fn finish(
    task: &mut Task,
    kind: Option<&'static Kind>,
    stopped: oneshot::Receiver<Stop>,
) -> Result<std::convert::Infallible, Stop> {
    let is_over = task.standing.is_cancelled && task.journal.ahead.is_empty();
    let returned = match is_over {
        true => None,
        false => match replay(task, kind, stopped).await {
            Ok(returned) => Some(returned),
            Err(Stop::Failed(why)) => Some(Err(why)),
            Err(Stop::Unwind) => None,
            // What this build cannot do comes after the last compensation.
            Err(Stop::Stuck(_)) if task.standing.is_unwinding() && task.journal.ahead.is_empty() => None,
            Err(stop @ (Stop::Suspended | Stop::Stuck(_))) => return Err(stop),
        },
    };
    let reached =
        Vec::from_iter(task.undos.iter().map(|(name, ..)| name).chain(&task.journal.undone).cloned());
    let receives = kind.is_none_or(|kind| kind.has_then);
    task.turn(move |entry| entry.close(returned, &reached, receives)).await?;
    while let Some((name, terms, code)) = task.undos.pop() {
        if !task.journal.undone.contains(&name) {
            task.attempt((Part::Undo, &name), terms, code, Role::default()).await?;
        }
    }
    task.turn(move |entry| Err(entry.conclude(receives))).await
}

/// Calls the function, and returns its result as JSON or its error.
async fn replay(
    task: &mut Task,
    kind: Option<&'static Kind>,
    stopped: oneshot::Receiver<Stop>,
) -> Result<Result<String, String>, Stop> {
    let Some(function) = kind.and_then(|kind| kind.function) else {
        sabotage!(W11, return Err(Stop::Unwind));
        return Err(Stop::Stuck(
            "this build lacks its function; deploy one that has it, or cancel the task with force".into(),
        ));
    };
    let arguments = std::mem::take(&mut task.journal.arguments);
    let (whereabouts, cancelled) = (task.whereabouts.clone(), task.link.cancelled.clone());
    let hangs = whereabouts.hangs(task.standing.is_unwinding(), &cancelled);
    let called = async {
        let unreadable = |why| Stop::Stuck(format!("this build cannot read its arguments: {why}"));
        match function(task, &arguments).map_err(unreadable)?.await {
            Ok(json) => json.map(Ok).map_err(|why| Stop::Stuck(format!("its result {why}"))),
            Err(error) => Ok(Err(error.why)),
        }
    };
    tokio::select! {
        biased;
        ended = AssertUnwindSafe(called).catch_unwind() => {
            ended.unwrap_or_else(|panic| Err(Stop::Stuck(format!("outside of a step, it has {}", panic_text(&*panic)))))
        }
        stop = stopped => Err(stop.unwrap_or(Stop::Suspended)),
        () = hangs => Err(Stop::Unwind),
    }
}
