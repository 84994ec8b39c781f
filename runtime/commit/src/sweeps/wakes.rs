//! Wakes the receivers that sweeps find, a bounded number at a time. A slow wake gives its place to the next.

use std::{collections::BTreeMap, time::Duration};

use futures::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use millet_core::{BoxFuture, ErrorKind, GrainId, PlatformError, Ran, wait::Backoff};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

/// Wakes that have begun within the last [`PLACE_FOR`].
const PLACES: usize = 256;
const PLACE_FOR: Duration = Duration::from_millis(200);
/// Slower ones that go on. Any more are left to the next sweep.
const SLOW_WAKES: usize = 2048;
/// How long a receiver is retried. That lasts until the next sweep has found it again.
const RETRY_FOR: Duration = Duration::from_secs(15);
/// While a receiver cannot be reached.
const BACKOFF: Backoff = Backoff::from_millis(20, 400);

/// One try.
type Wake<'a> = &'a (dyn Fn(&GrainId) -> BoxFuture<'static, Result<(), PlatformError>> + Sync);

/// Runs until `found` is closed and every wake has ended. `missed` gets each receiver that was given up, and why.
pub(crate) async fn wake_all(
    mut found: mpsc::Receiver<GrainId>,
    wake: Wake<'_>,
    missed: &(dyn Fn(&GrainId, &str) + Sync),
) {
    let (mut fresh, mut slow) = (FuturesUnordered::new(), FuturesUnordered::<BoxFuture<'_, _>>::new());
    // True if the grain was found again after its wake began. That wake may have come before the new message.
    let mut under_way = BTreeMap::new();
    loop {
        let (grain, outcome) = tokio::select! {
            biased;
            Some(ended) = slow.next() => ended,
            Some((grain, begun)) = fresh.next() => match begun {
                Begun::Ended(outcome) => (grain, outcome),
                Begun::Slow(_) if slow.len() >= SLOW_WAKES => (grain, Err("too many receivers are slow".into())),
                Begun::Slow(rest) => {
                    slow.push(rest.map(move |outcome| (grain, outcome)).boxed());
                    continue;
                }
            },
            Some(grain) = found.recv(), if fresh.len() < PLACES => {
                if !*under_way.entry(grain.clone()).and_modify(|again| *again = true).or_insert(false) {
                    fresh.push(begin(grain, wake));
                }
                continue;
            }
            else => return,
        };
        if let Err(why) = outcome {
            missed(&grain, &why);
        }
        if under_way.remove(&grain) == Some(true) {
            under_way.insert(grain.clone(), false);
            fresh.push(begin(grain, wake));
        }
    }
}

/// A wake after [`PLACE_FOR`].
enum Begun<'a> {
    Ended(Result<(), String>),
    Slow(BoxFuture<'a, Result<(), String>>),
}

async fn begin(grain: GrainId, wake: Wake<'_>) -> (GrainId, Begun<'_>) {
    let mut tries = keep_trying(grain.clone(), wake).boxed();
    let in_time = timeout(PLACE_FOR, &mut tries).await;
    (grain, in_time.map_or(Begun::Slow(tries), Begun::Ended))
}

async fn keep_trying(grain: GrainId, wake: Wake<'_>) -> Result<(), String> {
    let (mut backoff, mut last) = (BACKOFF, None);
    let tries = async {
        while let Err(error) = wake(&grain).await {
            if !is_transient(last.insert(error).kind()) {
                return false;
            }
            sleep(backoff.pause()).await;
        }
        true
    };
    if timeout(RETRY_FOR, tries).await == Ok(true) {
        return Ok(());
    }
    Err(match last.as_ref().map(PlatformError::kind) {
        None => "it does not answer".into(),
        Some(ErrorKind::NoSuchMethod { .. }) => {
            "its node runs a build without sends; finish the upgrade".into()
        }
        Some(kind) => kind.to_string(),
    })
}

fn is_transient(error: &ErrorKind) -> bool {
    match error {
        ErrorKind::ActivateFailed { .. } | ErrorKind::Quarantined { .. } | ErrorKind::NoSuchMethod { .. } => {
            false
        }
        ErrorKind::DeadlineExceeded { .. } => true,
        _ => error.is_retryable() || error.ran() == Ran::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use millet_core::{GrainType, Key};
    use parking_lot::Mutex;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn t11_stuck_receivers_hold_up_no_others_and_unavailable_ones_are_tried_again() {
        const STUCK: u64 = 2 * PLACES as u64;
        const UNAVAILABLE: u64 = STUCK + 1;
        const OLD: u64 = STUCK + 2;
        let (found, to_wake) = mpsc::channel(1024);
        for key in 1..=OLD {
            found.try_send(GrainId::new(GrainType::new("a.Grain").unwrap(), key)).unwrap();
        }
        drop(found);
        let (tries, reasons) = (Mutex::new(Vec::new()), Mutex::new(Vec::new()));
        let tries_of = |key| tries.lock().iter().filter(|tried| **tried == Key::Int(key)).count();
        let wake = |grain: &GrainId| {
            tries.lock().push(grain.key.clone());
            let error = match grain.key {
                Key::Int(UNAVAILABLE) if tries_of(UNAVAILABLE) == 3 => return ready(Ok(())).boxed(),
                Key::Int(UNAVAILABLE) => ErrorKind::Unavailable { what: "no owner".into() },
                Key::Int(OLD) => ErrorKind::NoSuchMethod { method: String::new() },
                _ => return pending().boxed(),
            };
            ready(Err(error.into())).boxed()
        };
        let missed = |_: &GrainId, why: &str| reasons.lock().push(why.to_owned());
        let mut waking = Box::pin(wake_all(to_wake, &wake, &missed));
        assert!(timeout(PLACE_FOR / 2, &mut waking).await.is_err());
        assert_eq!(tries.lock().len(), PLACES);
        assert!(timeout(Duration::from_secs(1), &mut waking).await.is_err());
        assert_eq!((tries_of(UNAVAILABLE), tries_of(OLD)), (3, 1));
        assert_eq!(*reasons.lock(), ["its node runs a build without sends; finish the upgrade"]);
        waking.await;
        assert_eq!(reasons.lock().len() as u64, STUCK + 1);
    }
}
