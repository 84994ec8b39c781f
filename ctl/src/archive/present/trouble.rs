//! The exit code and the next step for each error of an archive.

use millet_archive::Error;

use crate::exit::{Exit, Trouble};

/// `at` is the archive or the file.
pub(super) fn of(error: &Error, at: &str) -> Trouble {
    let (exit, next) = match error {
        Error::Usage(_) => (Exit::Usage, "milletctl archive --help"),
        Error::Storage(_) => (
            Exit::Unreachable,
            "check the URL and the variables AWS_…; for plain HTTP set AWS_ALLOW_HTTP=true",
        ),
        Error::Key(_) => (Exit::NotAllowed, "name the private key of one of the recipients with --identity"),
        Error::NotAllowed(_) => (Exit::NotAllowed, "give the archiver a token with the permission operate"),
        Error::Unusable { .. } | Error::Refused(_) => {
            (Exit::Failed, "nothing was overwritten; milletctl archive status shows the good moments")
        }
    };
    // A URL that is refused may have a password in it.
    let at = if at.contains("://") && at.contains('@') { "" } else { at };
    Trouble::new(exit, error.to_string(), next).at(at)
}
