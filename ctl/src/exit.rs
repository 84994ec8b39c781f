//! How a command ends: exit codes, and errors that name the endpoint and the next step.
//! `output` prints them. What a failed grain call means is in `explain`.

use std::process::ExitCode;

use millet_proto::status::cause::StatusCause;
use tonic::{Code, Status};

use crate::text::clean;

/// The exit codes; [`EXITS`] is what `--help` says of them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Exit {
    Done = 0,
    Failed = 1,
    Usage = 2,
    NotFound = 3,
    Unreachable = 4,
    NotAllowed = 5,
    Conflict = 6,
    Unknown = 7,
    Interrupted = 130,
}

pub const EXITS: &str = "Exit codes:
    0  done; what was asked for is on standard output
    1  failed: refused, and why; for `grain call`: the grain ran and refused, or panicked
    2  wrong usage; nothing was asked of anybody, or the arguments were refused
    3  not found: no such node, type, method or grain
    4  unreachable, or no answer in time; nothing was done
    5  not allowed
    6  conflict: changed meanwhile, fenced, or a transaction was taken back; nothing was done
    7  partly done, an answer without some nodes, or the outcome is unknown: read back before repeating
  130  interrupted
`check` exits as monitoring wants it: 0 ok, 1 warning, 2 critical, 3 unknown,
and 3 for whatever else goes wrong with it.";

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        (exit as u8).into()
    }
}

/// What went wrong: the exit code, what happened, where it was asked (empty: nowhere), what to do next.
#[derive(Debug)]
pub struct Trouble {
    pub exit: Exit,
    pub what: String,
    pub at: String,
    pub next: String,
}

impl Trouble {
    pub fn new(exit: Exit, what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { exit, what: what.into(), at: String::new(), next: next.into() }
    }

    /// Wrong arguments, that the parser cannot see.
    pub fn usage(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Exit::Usage, what, next)
    }

    pub fn at(mut self, endpoint: impl Into<String>) -> Self {
        self.at = endpoint.into();
        self
    }

    /// What a node's answer to a question means.
    pub fn of_read(status: &Status, at: &str) -> Self {
        if millet_client::wants_tls(status) {
            let next = "name the authority that signed its certificate: --ca";
            return Self::new(Exit::Unreachable, "this port speaks TLS", next).at(at);
        }
        let code = match status.code() {
            // No node has said this: the connection broke.
            Code::Unknown if std::error::Error::source(status).is_some() => Code::Unavailable,
            code => code,
        };
        let cause = StatusCause::of(status);
        let (exit, next) = match code {
            Code::NotFound => {
                (Exit::NotFound, "see what there is: milletctl node list, milletctl grain kinds")
            }
            Code::InvalidArgument | Code::OutOfRange => (Exit::Usage, "correct the argument that it names"),
            Code::Unauthenticated => (Exit::NotAllowed, "name a file with a good token: --token-file"),
            Code::PermissionDenied if cause == Some(StatusCause::SecretState) => {
                (Exit::NotAllowed, "no role may see it here; use milletctl data export")
            }
            Code::PermissionDenied => (Exit::NotAllowed, "ask for the right to do it"),
            Code::Aborted | Code::AlreadyExists => {
                (Exit::Conflict, "nothing was done: read again, then decide again")
            }
            Code::Unimplemented => {
                let what = match status.message() {
                    "" => "this address does not serve that",
                    _ if cause == Some(StatusCause::UnknownAdminMethod) => {
                        "this node runs an older build, which cannot do that"
                    }
                    said => said,
                };
                let next = "name the admin listener (node.admin_listen) of a node of this version";
                return Self::new(Exit::Unreachable, what, next).at(at);
            }
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => {
                (Exit::Unreachable, "see milletctl status, or name another node with --admin")
            }
            Code::FailedPrecondition | Code::ResourceExhausted => (Exit::Failed, "nothing was changed"),
            _ => (Exit::Failed, "see that node's log"),
        };
        Self::new(exit, message(status), next).at(at)
    }

    /// What a node's answer to a write means: without one, it may have happened. `again` repeats it safely.
    pub fn of_write(status: &Status, at: &str, again: &str) -> Self {
        match status.code() {
            Code::Unavailable
            | Code::DeadlineExceeded
            | Code::Cancelled
            | Code::Unknown
            | Code::Internal
            | Code::DataLoss => {
                let what = format!("the outcome is unknown: {}", message(status));
                Self::new(Exit::Unknown, what, again).at(at)
            }
            _ => Self::of_read(status, at),
        }
    }
}

fn message(status: &Status) -> String {
    match status.message() {
        "" => format!("{:?}", status.code()),
        text => text.to_owned(),
    }
}

/// Without line breaks or other control characters: an error has three lines, whatever it quotes.
pub fn one_line(text: &str) -> String {
    let words = text.split_whitespace().map(clean);
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_exit_code_is_in_the_help() {
        use Exit::*;
        for exit in [Done, Failed, Usage, NotFound, Unreachable, NotAllowed, Conflict, Unknown, Interrupted] {
            let code = format!("\n{:>5}  ", exit as u8);
            assert!(EXITS.contains(&code), "{exit:?}");
        }
    }

    #[test]
    fn a_lost_answer_is_unknown_for_a_write_and_unreachable_for_a_read() {
        let lost = Status::unavailable("connection reset");
        assert_eq!(Trouble::of_read(&lost, "a").exit, Exit::Unreachable);
        let broken = Status::from_error(Box::new(std::io::Error::other("transport error")));
        assert_eq!((broken.code(), Trouble::of_read(&broken, "a").exit), (Code::Unknown, Exit::Unreachable));
        assert_eq!(Trouble::of_read(&Status::unknown("a node said so"), "a").exit, Exit::Failed);
        let write = Trouble::of_write(&lost, "a", "again");
        assert_eq!((write.exit, write.next.as_str()), (Exit::Unknown, "again"));
        let refused = Status::failed_precondition("the last node");
        assert_eq!(Trouble::of_write(&refused, "a", "again").exit, Exit::Failed);
        assert_eq!(Trouble::of_write(&Status::aborted("moved"), "a", "again").exit, Exit::Conflict);
    }

    #[test]
    fn what_a_server_says_stays_on_one_line_and_moves_no_cursor() {
        assert_eq!(one_line("no:\n  not\ttoday\r\n\u{1b}[2J"), "no: not today \\u{1b}[2J");
    }

    #[test]
    fn the_advice_follows_the_cause_whatever_the_message_says() {
        let secret = StatusCause::SecretState.mark(Status::permission_denied("reworded"));
        assert!(Trouble::of_read(&secret, "a").next.contains("data export"));
        let old = StatusCause::UnknownAdminMethod.mark(Status::unimplemented("reworded"));
        assert!(Trouble::of_read(&old, "a").what.contains("older build"));
    }
}
