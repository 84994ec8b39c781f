//! Errors, and their classification by SQLSTATE: why the database cannot be used, and whether a failed statement may
//! have taken effect (P8).

use millet_core::store::StoreError;
use tokio_postgres::error::DbError;

/// Why the database cannot be used. No text has a password.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The URL is malformed, or names a database that does not exist.
    #[error("wrong PostgreSQL URL: {0}")]
    Url(String),
    /// The password is wrong or missing, or the server does not let the user in.
    #[error("cannot log in to PostgreSQL: {0}; check the user, the password and the server's pg_hba.conf")]
    Login(String),
    /// TLS cannot be had as the URL demands.
    #[error(
        "no TLS with PostgreSQL: {0}; check `sslmode`, `sslrootcert` and the server's certificate, which must be X.509 version 3"
    )]
    Certificate(String),
    /// The user lacks a privilege.
    #[error("missing rights in PostgreSQL: {0}; make the user the owner of the database or of the schema")]
    Rights(String),
    /// Schema, encoding or version of the server do not fit this build.
    #[error("unusable PostgreSQL schema: {0}")]
    Schema(String),
    /// No server of the URL takes writes.
    #[error("PostgreSQL at {0} is a replica or read-only; name the primary in the URL, or all servers")]
    Replica(String),
    /// The data belongs to the cluster of this name (P5).
    #[error(
        "the database belongs to the cluster {0}; choose another `schema`, or, if that cluster is gone, take its data \
         with `milletctl store adopt {0}`"
    )]
    OtherCluster(String),
    /// The cluster's state is in the database of this name.
    #[error(
        "the cluster's state is in {0}, but the URL leads to another or an emptied one; correct the URL, or restore that database"
    )]
    OtherDatabase(String),
    /// The data of the database and that of the built-in store do not belong together.
    #[error("the database does not fit the built-in store: {0}")]
    Mixed(String),
    /// The server has no room.
    #[error("the disk of PostgreSQL is full: {0}; give it more room")]
    DiskFull(String),
    /// It may work later.
    #[error("PostgreSQL cannot be used now: {0}")]
    Down(String),
    /// Server, database or role has no room for another connection. It may work later.
    #[error("PostgreSQL cannot be used now: {0}")]
    ConnectionLimit(String),
}

impl Error {
    /// Whether a node should refuse to start. With another cluster's database it starts, so that it can adopt it.
    pub fn is_fatal(&self) -> bool {
        !matches!(self, Self::Down(_) | Self::ConnectionLimit(_) | Self::DiskFull(_) | Self::OtherCluster(_))
    }

    /// Whether no server takes this node's writes now, though one may later.
    pub(crate) fn is_outage(&self) -> bool {
        matches!(self, Self::Down(_) | Self::ConnectionLimit(_) | Self::Replica(_))
    }
}

impl From<Error> for StoreError {
    fn from(error: Error) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// The error for a statement that did nothing because owner, phase or server have changed. The store refreshes its link
/// and retries, as when the built-in store says `Moved`, so callers never see this.
pub(crate) fn outdated() -> StoreError {
    StoreError::Moved("another link".into())
}

/// A statement that has failed.
#[derive(Clone, Debug)]
pub(crate) enum Failure {
    /// It has written nothing.
    Unsent(Error),
    /// An error of the server, with its SQLSTATE.
    Refused { code: String, text: String },
    /// No answer, or one that cannot be trusted.
    Broken(String),
}

/// Whether a failed statement may have taken effect, and if not, why.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    /// See [`outdated`].
    Outdated,
    /// Not done, because of another transaction.
    Contended,
    /// Not done, because of one of its values.
    Invalid,
    /// Not done, because of the server.
    NotDone,
    Unknown,
}

impl Failure {
    pub(crate) fn code(&self) -> &str {
        if let Self::Refused { code, .. } = self { code } else { "" }
    }

    /// Procedures commit before they answer, so an error that can come at any time, such as a cancel, proves nothing.
    pub(crate) fn verdict(&self) -> Verdict {
        match (self.code(), self.code().get(..2).unwrap_or_default()) {
            _ if matches!(self, Self::Unsent(_)) => Verdict::NotDone,
            ("MI001", _) => Verdict::Outdated,
            ("40001" | "40P01" | "55P03", _) => Verdict::Contended,
            (_, "22" | "23" | "54" | "P0") => Verdict::Invalid,
            ("25006" | "53100", _) | (_, "3F" | "42") => Verdict::NotDone,
            _ => Verdict::Unknown,
        }
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.code() == "25006"
    }

    /// Whether the server has a function, but does not run it. Aurora answers so for those of the log.
    pub(crate) fn is_unsupported(&self) -> bool {
        matches!(self.code(), "55000" | "0A000")
    }

    /// The error of a statement that writes nothing.
    pub(crate) fn of_read(self) -> StoreError {
        if self.verdict() == Verdict::Outdated { outdated() } else { Error::from(self).into() }
    }
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        match (error.as_db_error(), std::error::Error::source(&error)) {
            // A server that panics may have written the commit's record.
            (Some(said), _) if said.parsed_severity() == Some(tokio_postgres::error::Severity::Panic) => {
                Self::Broken(said.message().into())
            }
            (Some(said), _) if is_wraparound(said) => Error::Down(said.message().into()).into(),
            (Some(said), _) => Self::Refused { code: said.code().code().into(), text: said.message().into() },
            (None, Some(cause)) => Self::Broken(format!("{error}: {cause}")),
            (None, None) => Self::Broken(error.to_string()),
        }
    }
}

/// A server that is out of transaction ids refuses with the SQLSTATE of a value that is too large.
fn is_wraparound(error: &DbError) -> bool {
    error.code().code() == "54000" && matches!(error.file(), Some("varsup.c" | "multixact.c"))
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Unsent(error) => error,
            Failure::Broken(text) => Self::Down(text),
            Failure::Refused { code, text } => match &*code {
                "28000" | "28P01" => Self::Login(text),
                "3D000" => Self::Url(format!("{text}; create it, or correct its name")),
                "42501" => Self::Rights(text),
                "53100" => Self::DiskFull(text),
                "53300" => Self::ConnectionLimit(format!("{text} (SQLSTATE {code})")),
                "3F000" | "42P01" | "42P07" | "42703" | "42883" => Self::Schema(format!(
                    "{text}; restore the schema, or choose an unused one with `schema=`"
                )),
                _ => Self::Down(format!("{text} (SQLSTATE {code})")),
            },
        }
    }
}

impl From<Failure> for StoreError {
    fn from(failure: Failure) -> Self {
        match (failure.verdict(), Error::from(failure)) {
            (Verdict::Outdated, _) => outdated(),
            (Verdict::Unknown, error) => Self::Unknown(error.to_string()),
            (Verdict::Invalid, Error::Down(text)) => Self::Invalid(format!(
                "PostgreSQL says: {text}; check the indexes and triggers that were added"
            )),
            (_, error @ Error::DiskFull(_)) => Self::Full(error.to_string()),
            (_, error) => error.into(),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Unsent(error)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn the_limit_of_connections_is_known_by_its_sqlstate() {
        let refused =
            |code: &str, text: &str| Error::from(Failure::Refused { code: code.into(), text: text.into() });
        let limit = refused("53300", "too many");
        assert!(matches!(limit, Error::ConnectionLimit(_)) && limit.is_outage() && !limit.is_fatal());
        assert_eq!(limit.to_string(), "PostgreSQL cannot be used now: too many (SQLSTATE 53300)");
        assert_matches!(refused("P0001", "a trigger says (SQLSTATE 53300)"), Error::Down(_));
    }
}
