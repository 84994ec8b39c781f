//! The work of `millet.User` off its turns: one future for each [`Job`], except those of `hooks` and `watches`.
//!
//! A job that fails is started again at once, so it pauses before it reports the failure.

use std::time::Duration;

use futures::FutureExt as _;
use millet_core::BoxFuture;
use millet_edge::{
    Reason, limits,
    login::{Done, Job},
    protocol::{ConnectionId, Order, Ordered, Stage},
};
use millet_runtime::{Ctx, Detached};
use tokio::time::sleep;

use super::{
    User, reminder,
    user::{Wake, WakeArgs, WakeDevice, WakeDeviceArgs},
};
use crate::players::{RETRY, ask_gateway};

/// A resume waits this long for the old gateway to confirm the end.
const RESUME_WAIT: Duration = Duration::from_millis(250);
/// The timeout for asking a gateway about a connection. A login that times out leaves the queue; its gateway retries.
const ASK: Duration = Duration::from_secs(2);

/// `index` names the session. `grace` is what is left of the grace period.
pub(crate) fn work(
    ctx: &Ctx<User>,
    job: &Job,
    user: &User,
    index: usize,
    grace: Duration,
) -> BoxFuture<'static, Done> {
    let (out, class) = (ctx.detached(), user.devices().class(index).cloned());
    let wait = |span| async move { sleep(span).await }.map(|()| Done::Yes).boxed();
    match job {
        Job::Ask(to) => tell(out, *to, Ordered::new(*to, Order::Ask), ASK).boxed(),
        Job::End(to, farewell) => {
            let mut end = Ordered::new(*to, Order::End(farewell.clone()));
            if farewell.reason == Reason::Kicked {
                end.last = user.kick_positions.to_vec();
                end.banned_until_ms = user.devices().ban(out.clock().wall_ms()).map(|ban| ban.until_ms);
            }
            tell(out, *to, end, limits::CALL_SETTLED).boxed()
        }
        Job::Admit(to, _) => {
            let mut admit =
                Ordered::new(*to, user.devices().session(index).admit().map_or(Order::Ask, Order::Admit));
            (admit.device, admit.values) = (class, user.devices().values(index).cloned());
            admit.grace_ms = user.shared.grace.as_millis().try_into().ok();
            tell(out, *to, admit, limits::CALL_DEADLINE).boxed()
        }
        Job::Patience(_) => wait(RESUME_WAIT),
        Job::Grace(_) => wait(grace),
        Job::Settle => wait(limits::CALL_SETTLED),
        &Job::Remind(session) => {
            let (reminder, every) = (reminder(ctx, class.as_deref(), session), limits::REFRESH);
            let may_be_set = user.devices().session(index).may_have_announced();
            Box::pin(async move {
                // After a crash, all sessions are announced again, and setting each reminder again would save its whole
                // page. One that is found stays, because it is cancelled only when its session is over.
                if may_be_set && matches!(reminder.get().await, Ok(Some(_))) {
                    return Done::Yes;
                }
                let set = match class.map(|class| WakeDeviceArgs { device: class.to_string(), session }) {
                    Some(args) => reminder.set::<WakeDevice>(args, every, Some(every)).await,
                    None => reminder.set::<Wake>(WakeArgs { session }, every, Some(every)).await,
                };
                match set {
                    Ok(()) => Done::Yes,
                    Err(_) => sleep(RETRY).map(|()| Done::Silence).await,
                }
            })
        }
        Job::Watch(_) => unreachable!("`Watches` does this"),
        Job::Joined(_) | Job::Left(_) => unreachable!("these are `HookCalls`"),
    }
}

async fn tell(out: Detached, to: ConnectionId, order: Ordered, within: Duration) -> Done {
    let answer = ask_gateway(&out, to.gateway, &order, within).await;
    answer.map_or(Done::Silence, |stage| Done::Stage(stage.unwrap_or(Stage::Ended)))
}
