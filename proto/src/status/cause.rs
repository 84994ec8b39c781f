//! Why an operator's request has failed, where its gRPC code does not say enough. The cause travels as metadata.
//!
//! Released nodes send only a message: `sent_by_released_node` is the one place that reads it.

use tonic::{Code, Status, metadata::MetadataValue};

/// The key of the metadata.
const KEY: &str = "millet-error-cause";

/// A cause that `milletctl` or another node acts on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum StatusCause {
    /// The state or table is secret, so no role may see it.
    SecretState,
    /// The admin listener lacks this method of Millet's admin services, so its build is older than the caller's.
    UnknownAdminMethod,
    /// A grain call of the console has failed, and the code says whether it has run.
    GrainCallFailed,
}

impl StatusCause {
    const ALL: [Self; 3] = [Self::SecretState, Self::UnknownAdminMethod, Self::GrainCallFailed];

    /// The cause of a status. `None` if it has none, or one that only a newer build knows.
    pub fn of(status: &Status) -> Option<Self> {
        match status.metadata().get(KEY) {
            Some(name) => Self::ALL.into_iter().find(|cause| name.as_bytes() == cause.name().as_bytes()),
            None => sent_by_released_node(status),
        }
    }

    /// Adds this cause to a status.
    pub fn mark(self, mut status: Status) -> Status {
        status.metadata_mut().insert(KEY, MetadataValue::from_static(self.name()));
        status
    }

    fn name(self) -> &'static str {
        match self {
            Self::SecretState => "secret-state",
            Self::UnknownAdminMethod => "unknown-admin-method",
            Self::GrainCallFailed => "grain-call-failed",
        }
    }
}

/// Another node's status with a new message. It keeps its cause, unless that is about the other node's build.
pub fn passed_on(status: &Status, message: String) -> Status {
    let passed = Status::new(status.code(), message);
    match StatusCause::of(status) {
        Some(cause @ (StatusCause::SecretState | StatusCause::GrainCallFailed)) => cause.mark(passed),
        Some(StatusCause::UnknownAdminMethod) | None => passed,
    }
}

/// What released nodes send, up to 0.1.2. These texts are frozen, and do not follow today's messages.
fn sent_by_released_node(status: &Status) -> Option<StatusCause> {
    const SECRET: &str = " is secret: ";
    const ADMIN_PATH: &str = "/millet.admin.";
    const GRAIN_CALL: &str = "the call ";
    match (status.code(), status.message()) {
        (_, said) if said.starts_with(GRAIN_CALL) => Some(StatusCause::GrainCallFailed),
        (Code::PermissionDenied, said) if said.contains(SECRET) => Some(StatusCause::SecretState),
        (Code::Unimplemented, said) if said.starts_with(ADMIN_PATH) => Some(StatusCause::UnknownAdminMethod),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{StatusCause::*, *};

    #[test]
    fn a_marked_status_has_its_cause_whatever_its_message_says() {
        for cause in StatusCause::ALL {
            for message in ["reworded", "\"pin\" is secret: no"] {
                assert_eq!(StatusCause::of(&cause.mark(Status::permission_denied(message))), Some(cause));
            }
        }
        let passed =
            |cause: StatusCause| StatusCause::of(&passed_on(&cause.mark(Status::unknown("")), "n1".into()));
        assert_eq!(StatusCause::ALL.map(passed), [Some(SecretState), None, Some(GrainCallFailed)]);
    }

    #[test]
    fn the_messages_of_released_nodes_have_their_causes() {
        let sent = [
            Status::permission_denied("n1: \"pin\" is secret: only an export or a backup has it"),
            Status::unimplemented(
                "/millet.admin.v1.DataService/ListStored is no method of the admin listener",
            ),
            Status::aborted("the call has run and failed: no gold"),
        ];
        assert_eq!(sent.each_ref().map(StatusCause::of), StatusCause::ALL.map(Some));
        assert_eq!(StatusCause::of(&Status::unavailable("connection reset")), None);
    }
}
