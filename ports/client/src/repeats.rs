//! Which routes a client may retry, and the request ids by which grains recognize a retry (docs/requests.md). Pure.

use millet_core::{
    MethodId, RequestId, ServiceInfo,
    marks::{Marks, OnceMark},
};
use sha2::{Digest as _, Sha256};

/// Why a method may be repeated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Repeat {
    Once(OnceMark),
    Idempotent,
    Read,
}

impl Repeat {
    /// `&self` in Rust allows no repeat: such a method may publish, or call others. `NO_SIDE_EFFECTS` in a contract does.
    pub(crate) fn of(service: &ServiceInfo, marks: &[(MethodId, Marks)], method: MethodId) -> Option<Self> {
        let info = service.methods.iter().find(|info| info.id == method)?;
        match marks.iter().find(|(id, _)| *id == method).and_then(|(_, marks)| marks.once) {
            Some(once) => Some(Self::Once(once)),
            None if info.shared => service.descriptors.map(|_| Self::Read),
            None => info.idempotent.then_some(Self::Idempotent),
        }
    }

    /// Its name in the protocol.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Once(_) => "once",
            Self::Idempotent => "idempotent",
            Self::Read => "read",
        }
    }

    /// The id of a user's request. Grains store answers under it, so every later build must compute the same.
    ///
    /// The ids of the turn's own calls and its effect keys follow from this one, so a client must not get the same for
    /// other arguments. A bare `#[once]` refuses those; for other methods they are part of the id.
    pub(crate) fn request(self, user: &str, method: u32, chosen: &[u8], args: impl AsRef<[u8]>) -> RequestId {
        let args = if self == Self::Once(OnceMark::ByRequest) { &[] } else { args.as_ref() };
        let mut hash = Sha256::new();
        for part in [&b"player"[..], user.as_bytes(), &method.to_be_bytes(), chosen, args] {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
        RequestId(hash.finalize()[..16].iter().fold(0, |id, byte| id << 8 | u128::from(*byte)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_belongs_to_one_user_and_runs_with_one_set_of_arguments() {
        let once = Repeat::Once(OnceMark::ByRequest);
        assert_eq!(once.request("ann", 1, b"a1", "{}"), RequestId(0xace0_c0d6_06fb_b052_a039_13de_206f_51f8));
        assert_ne!(once.request("ann", 1, b"a1", "{}"), once.request("bob", 1, b"a1", "{}"));
        for other in [Repeat::Once(OnceMark::ByArgument), Repeat::Idempotent, Repeat::Read] {
            assert_ne!(other.request("ann", 1, b"a", "1"), other.request("ann", 1, b"a", "2"));
        }
    }
}
