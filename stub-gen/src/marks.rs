//! The marks `transaction` and `once`, as both fronts fill them in, and which marks exclude each other.

use proc_macro2::Ident;

/// The marks of one method.
#[derive(Clone, Default)]
pub(crate) struct Marks {
    pub(crate) transaction: Option<Transaction>,
    pub(crate) once: Option<Once>,
    /// For the fingerprint of a protobuf request: its fields that hold messages, at any depth.
    pub(crate) nested: Vec<Nested>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transaction {
    BeginOrJoin,
    Join,
    /// As `BeginOrJoin`. Until the cluster has transactions, the method runs as if it had no marks.
    AfterUpgrade,
}

/// What names a request.
#[derive(Clone)]
pub(crate) enum Once {
    /// The id that its caller gives it.
    Request,
    /// An argument of a Rust method.
    Argument(Ident),
    /// A field of a protobuf request: its number, and the id of a request without it.
    #[cfg_attr(not(feature = "proto"), expect(dead_code, reason = "only contracts have it"))]
    Field(u32, &'static str),
}

/// The fields of `millet_client::codec::fingerprint::Nested`: parent, field, child, and whether it is a map.
pub(crate) type Nested = (u32, u32, u32, bool);

/// What else is said of a method.
#[derive(Clone, Copy)]
pub(crate) struct Others {
    pub(crate) only_reads: bool,
    pub(crate) idempotent: bool,
    pub(crate) outside: bool,
    pub(crate) client: bool,
    pub(crate) streams: bool,
}

impl Marks {
    pub(crate) fn is_plain(&self) -> bool {
        self.transaction.is_none() && self.once.is_none()
    }

    /// Why a method cannot have all these marks, with the fix.
    pub(crate) fn conflict(&self, others: Others) -> Option<&'static str> {
        let (once, only_joins) = (self.once.is_some(), self.transaction == Some(Transaction::Join));
        let rules = [
            (
                others.streams && !self.is_plain(),
                "a stream is read in many turns, so it cannot be a `transaction` or `once`; remove that mark",
            ),
            (
                others.streams && others.client,
                "a gateway's clients cannot read a stream; remove the `client` mark, and push events to them",
            ),
            (
                once && others.only_reads && self.transaction.is_none(),
                "a method that only reads may be repeated anyway; remove `once`, or let it change the grain",
            ),
            (
                once && others.idempotent,
                "`once` already makes a repeat harmless; remove the mark `idempotent`",
            ),
            (
                only_joins && (others.client || others.outside),
                "a method that only joins is called by transactions alone; remove its `client` or `outside` mark, or \
                 let it begin a transaction too",
            ),
        ];
        rules.into_iter().find_map(|(is_broken, why)| is_broken.then_some(why))
    }
}
