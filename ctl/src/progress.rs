//! For long commands: a progress line, and patience with errors that pass.

use std::{
    sync::LazyLock,
    time::{Duration, Instant},
};

use indicatif::{ProgressBar, ProgressStyle};
use millet_core::{limits, wait::Backoff};
use tonic::{Code, Response, Status};

use crate::{
    exit::one_line,
    output::tell,
    text::{clean, size},
};

/// A log gets a line so often. A terminal gets every one, in the place of the last.
const LOG_EVERY: Duration = Duration::from_secs(5);
/// A command that is mostly short waits so much longer before it logs its first line.
const QUIET: Duration = Duration::from_secs(10);
/// Longer than the failover of a store.
const PATIENCE: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// A node ends a request earlier.
const ANSWER_WITHIN: Duration = limits::MAX_DEADLINE.saturating_add(Duration::from_secs(5));

/// The terminal's last line, cut to its width. It is hidden where standard error is no terminal.
static LINE: LazyLock<ProgressBar> = LazyLock::new(|| {
    ProgressBar::no_length().with_style(ProgressStyle::with_template("{wide_msg}").expect("a valid template"))
});

/// A line on standard error. A terminal loses it when this is dropped.
pub struct Progress {
    logged: Instant,
}

impl Progress {
    pub fn begin() -> Self {
        Self { logged: Instant::now() }
    }

    /// For a command that is short unless the store is large.
    pub fn begin_quietly() -> Self {
        Self { logged: Instant::now() + QUIET }
    }

    pub fn show(&mut self, line: &str) {
        if !LINE.is_hidden() {
            if LINE.is_finished() {
                LINE.reset();
            }
            LINE.set_message(clean(line));
        } else if self.logged.elapsed() >= LOG_EVERY {
            tell(&clean(line));
            self.logged = Instant::now();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        LINE.finish_and_clear();
    }
}

/// How much is copied. An estimate that is exceeded, or 0, is left out.
pub fn copied(bytes: u64, estimate: u64) -> String {
    if bytes < estimate { format!("{} of about {}", size(bytes), size(estimate)) } else { size(bytes) }
}

/// Runs `work`. Every two seconds, shows the line that `look` returns, if any.
pub async fn watching<T, F>(work: impl Future<Output = T>, look: impl Fn() -> F) -> T
where
    F: Future<Output = Option<String>>,
{
    let (mut work, mut progress) = (std::pin::pin!(work), Progress::begin_quietly());
    loop {
        let next = async {
            tokio::time::sleep(LOOK_EVERY).await;
            look().await
        };
        let line = tokio::select! {
            biased;
            done = &mut work => return done,
            line = next => line,
        };
        if let Some(line) = line {
            progress.show(&line);
        }
    }
}

/// The answer to one request.
pub async fn once<T>(answer: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    let answer = tokio::time::timeout(ANSWER_WITHIN, answer).await;
    answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer"))).map(Response::into_inner)
}

/// Repeats a request while a node or store does not answer, and says each new reason.
pub async fn patiently<T>(mut ask: impl AsyncFnMut() -> Result<Response<T>, Status>) -> Result<T, Status> {
    let (begun, mut backoff, mut told) = (Instant::now(), Backoff::from_millis(100, 2_000), None);
    loop {
        let why = match once(ask()).await {
            Err(status) if may_pass(&status) && begun.elapsed() < PATIENCE => one_line(status.message()),
            answer => return answer,
        };
        if told.as_ref() != Some(&why) {
            LINE.finish_and_clear();
            tell(&format!("trying again: {why}"));
            told = Some(why);
        }
        tokio::time::sleep(backoff.pause()).await;
    }
}

fn may_pass(status: &Status) -> bool {
    !millet_client::wants_tls(status)
        && matches!(
            status.code(),
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown
        )
}
