//! Ties a node to the program that started it, such as `milletctl dev`, through its standard streams.
//!
//! A supervised node prints a line when it is ready, and leaves when its standard input ends. Unlike a signal, that
//! works on every system, and also when the supervisor is killed.

use std::{
    io::{self, Write as _},
    sync::LazyLock,
    thread,
    time::Duration,
};

use tokio::sync::watch;

use crate::signals::Ending;

/// The supervisor sets this variable to `1`.
pub const VARIABLE: &str = "MILLET_SUPERVISED";
/// `milletctl dev` sets this variable to the address of its test player, to which the console then links.
pub const PLAYER_VARIABLE: &str = "MILLET_DEV_PLAYER";
/// The line that a ready node prints on standard output.
pub const READY: &str = "millet: the node is ready";
/// The process exits this long after its input has ended, even if it hangs. Above the default drain limit.
pub const EXIT_WITHIN: Duration = Duration::from_secs(30);

/// Static, because a process has one standard input.
static HAS_INPUT_ENDED: LazyLock<watch::Receiver<bool>> = LazyLock::new(|| {
    let (ended, has_ended) = watch::channel(false);
    let reader = thread::Builder::new().name("millet-stdin".into()).spawn(move || {
        let _an_error_ends_it_too = io::copy(&mut io::stdin(), &mut io::sink());
        ended.send_replace(true);
        thread::sleep(EXIT_WITHIN);
        let _may_be_closed = writeln!(io::stderr(), "the node has not left within {EXIT_WITHIN:?}; exiting");
        std::process::exit(1);
    });
    if let Err(error) = reader {
        tracing::error!(%error, "cannot watch standard input, so the node leaves");
    }
    has_ended
});

/// Whether this process has a supervisor.
pub fn is_supervised() -> bool {
    std::env::var_os(VARIABLE).is_some_and(|value| value == "1")
}

/// The address of the supervisor's test player, if it has one.
pub fn player_page() -> Option<String> {
    std::env::var(PLAYER_VARIABLE).ok().filter(|_| is_supervised())
}

/// Tells the supervisor, if there is one, that the node answers calls.
pub fn report_ready() {
    if is_supervised() {
        let _supervisor_may_be_gone = writeln!(io::stdout(), "{READY}");
    }
}

/// Waits for `signal`. In a supervised process, the end of standard input counts as SIGTERM.
///
/// Cancel safety: that of `signal`.
pub async fn or_end_of_input(signal: impl Future<Output = Ending>) -> Ending {
    let input = async {
        let mut has_ended = HAS_INPUT_ENDED.clone();
        let _has_reader = has_ended.wait_for(|has_ended| *has_ended).await.is_ok();
    };
    tokio::select! {
        signal = signal => signal,
        () = input, if is_supervised() => Ending::Sigterm,
    }
}
