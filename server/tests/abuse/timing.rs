//! Time limits. No row measures a speed, but the node's ports have fixed timers (docs/config.md), which a stalled
//! machine can run into. An attempt that ends before such a timer could fire is final. A later failure is retried.

use std::time::{Duration, Instant};

use millet_testkit::SLOWDOWN;

/// Ends a wait for something that never comes.
pub const LIMIT: Duration = Duration::from_secs(20).saturating_mul(SLOWDOWN);
/// How long the node waits for a TLS handshake, a preface, a lane's hello or a pong, and before it sends a ping.
pub const SILENCE: Duration = Duration::from_secs(5);
/// The node closes an HTTP/2 connection that has sent no request and no pong for this long.
pub const KEEPALIVE: Duration = SILENCE.saturating_mul(2);
/// The longest deadline that the node accepts, for calls that are not about deadlines.
pub const LONG_DEADLINE: (&str, &str) = ("grpc-timeout", "60S");

/// Retries a failure that the node's `timer` may have caused, until [`LIMIT`].
pub async fn despite<T, F>(timer: Duration, attempt: impl Fn() -> F) -> Result<T, String>
where
    F: Future<Output = Result<T, String>>,
{
    let first = Instant::now();
    loop {
        let start = Instant::now();
        match attempt().await {
            Err(why) if start.elapsed() >= timer && first.elapsed() < LIMIT => {
                eprintln!("retrying after {:.1?}: {why}", start.elapsed());
            }
            result => return result,
        }
    }
}

/// As [`despite`], for an outcome that `timer` would bring too: one attempt must succeed before it can fire.
pub async fn before<F>(timer: Duration, attempt: impl Fn() -> F) -> Result<String, String>
where
    F: Future<Output = Result<String, String>>,
{
    despite(timer, || async {
        let start = Instant::now();
        let seen = attempt().await?;
        if start.elapsed() < timer {
            Ok(seen)
        } else {
            Err(format!("not before the timer of {timer:?}: {seen}"))
        }
    })
    .await
}
