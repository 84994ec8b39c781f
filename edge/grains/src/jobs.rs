//! What `millet.User` does off its turns: one future for each [`Job`]. One that fails takes a while, since it is
//! started again at once.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt as _;
use millet_core::{BoxFuture, CallError, ErrorKind, GrainId, Key, MethodId, Ran};
use millet_edge::{
    limits,
    login::{Done, Hook, Job, Session},
    protocol::{ConnectionId, Order, Stage, ToConnection, context},
};
use millet_runtime::{Ctx, Detached};
use tokio::time::sleep;

use crate::{
    RETRY, ask_gateway,
    user::{
        User, reminder,
        user::{Wake, WakeArgs},
    },
};

/// A resume waits this long for the old gateway to confirm the end.
const PATIENCE: Duration = Duration::from_millis(250);
/// A gateway that takes longer to say whether a newcomer still waits loses its turn; it repeats the login.
const ASK: Duration = Duration::from_secs(2);
/// A call's deadline, and what the rates of two clocks may differ by (R9).
const SETTLE: Duration = limits::CALL_DEADLINE.saturating_add(Duration::from_millis(1250));
/// No arguments in MessagePack: an empty map.
const NO_FIELDS: &[u8] = &[0x80];

pub(crate) fn work(
    ctx: &Ctx<User>,
    job: &Job,
    session: &Session,
    grace: Duration,
) -> BoxFuture<'static, Done> {
    let out = ctx.detached();
    let wait = |span| async move { sleep(span).await }.map(|()| Done::Yes).boxed();
    match job {
        Job::Ask(to) => tell(out, *to, Order::Ask, ASK).boxed(),
        Job::End(to, farewell) => tell(out, *to, Order::End(farewell.clone()), SETTLE).boxed(),
        Job::Admit(to, _) => {
            tell(out, *to, session.admit().map_or(Order::Ask, Order::Admit), limits::CALL_DEADLINE).boxed()
        }
        Job::Watch(of) => out.session_ended(of.gateway).map(|()| Done::Stage(Stage::Ended)).boxed(),
        Job::Patience(_) => wait(PATIENCE),
        Job::Grace(_) => wait(grace),
        Job::Settle => wait(SETTLE),
        &Job::Remind(session) => {
            let reminder = reminder(ctx, session);
            Box::pin(async move {
                match reminder.set::<Wake>(WakeArgs { session }, limits::REFRESH, Some(limits::REFRESH)).await
                {
                    Ok(()) => Done::Yes,
                    Err(_) => sleep(RETRY).map(|()| Done::Silence).await,
                }
            })
        }
        Job::Joined(number) | Job::Left(number) => {
            let hooks =
                session.record().hooks.iter().filter(|hook| hook.is_left == matches!(job, Job::Left(_)));
            announce(out, ctx.key().to_string(), *number, hooks.cloned().collect()).boxed()
        }
    }
}

async fn tell(out: Detached, to: ConnectionId, order: Order, within: Duration) -> Done {
    let answer = ask_gateway(&out, to.gateway, &ToConnection { number: to.number, order }, within).await;
    answer.map_or(Done::Silence, |stage| Done::Stage(stage.unwrap_or(Stage::Ended)))
}

/// Calls JOINED or LEFT on the user's grains. `Silence` as soon as one call's outcome is unknown (E21).
async fn announce(out: Detached, user: String, session: u64, hooks: Vec<Hook>) -> Done {
    let context = Arc::new(vec![
        (context::USER.to_owned(), user.clone()),
        (context::SESSION.to_owned(), session.to_string()),
    ]);
    for Hook { ty, keys, method, is_protobuf, .. } in hooks {
        // The gateway has checked the id.
        let Ok(key) = Key::parse(keys, &user) else { continue };
        let to = (GrainId::new(ty, key), MethodId::of(&method));
        let (args, mut pause) = (Bytes::from_static(if is_protobuf { &[] } else { NO_FIELDS }), RETRY);
        while let Err(error) =
            out.call(to.clone(), args.clone(), context.clone(), limits::CALL_DEADLINE).await
        {
            let is_transient =
                |kind: &ErrorKind| kind.is_retryable() || matches!(kind, ErrorKind::DeadlineExceeded { .. });
            let is_repeated = error.ran() == Ran::Unknown
                || matches!(&error, CallError::Platform(e) if is_transient(e.kind()));
            tracing::warn!(grain = %to.0, %method, session, %error, is_repeated, "a user's coming or going was not taken");
            match error.ran() {
                Ran::Unknown => return sleep(pause).map(|()| Done::Silence).await,
                Ran::No if is_repeated => sleep(pause).await,
                Ran::No | Ran::Yes => break,
            }
            pause = (pause * 2).min(limits::CALL_DEADLINE);
        }
    }
    Done::Yes
}
