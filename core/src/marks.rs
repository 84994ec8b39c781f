//! The marks that change how a method's turn is committed: `#[transaction]` and `#[once]`.

/// The marks of one method. The default is a plain method.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Marks {
    /// Whether it runs in a transaction (G10).
    pub transaction: Option<TransactionMark>,
    /// Whether a repeat gets the first answer (G11).
    pub once: Option<OnceMark>,
    /// Whether transactions may share the grain in this method, which takes `&self`.
    #[doc(hidden)]
    pub is_shared: bool,
}

/// How a method comes into a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TransactionMark {
    /// It joins its caller's transaction, or begins one.
    BeginOrJoin,
    /// It joins its caller's transaction. Other calls are refused.
    Join,
}

/// What makes two calls the same request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnceMark {
    /// The request id of the caller.
    ByRequest,
    /// One of the arguments.
    ByArgument,
}

/// What a `#[once]` method's arguments say of a request. Both are stored, so later builds must compute the same.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fingerprint {
    /// The argument that names the request, for [`OnceMark::ByArgument`].
    pub id: Option<Vec<u8>>,
    /// A hash of all arguments.
    pub digest: u64,
}

impl Fingerprint {
    /// The hash that digests are made with.
    pub fn hash(bytes: &[u8]) -> u64 {
        xxhash_rust::xxh3::xxh3_64(bytes)
    }
}

impl Marks {
    /// For generated code.
    pub const fn new(transaction: Option<TransactionMark>, once: Option<OnceMark>) -> Self {
        Self { transaction, once, is_shared: false }
    }

    /// For generated code.
    #[doc(hidden)]
    #[must_use]
    pub const fn shared(self) -> Self {
        Self { is_shared: true, ..self }
    }
}

/// Who may watch a view.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Audience {
    /// The user whose id is the grain's key.
    Owner,
    /// The members of this room. `{key}` stands for the grain's key.
    Room(&'static str),
}
