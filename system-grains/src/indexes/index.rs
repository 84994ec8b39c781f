//! The constant that `#[index]` declares, and who may query it.

use std::marker::PhantomData;

use millet_core::{ErrorKind, PlatformError};
use millet_runtime::{
    Ctx, Detached, Grain, Grains, Hosted, RowKey, RowValue, Runtime,
    commit::{
        fields::{
            encode_key,
            indexed::{Definition, IndexName, Indexable, KEY_BYTES},
        },
        indexes::{Verdict, Wanted},
    },
    indexes::{DeclaredIndex, transaction_of},
};

use super::{
    query::Query,
    unique::{self, ClaimsService},
};

/// An index over the grains of the service `S`, with the keys `K` and the projection `P`. `#[index]` declares it as a
/// constant of the grain's struct.
pub struct Index<S, K, P = ()> {
    declared: DeclaredIndex,
    types: PhantomData<fn(S, K) -> P>,
}

/// What an index's function returns.
#[diagnostic::on_unimplemented(
    message = "an index's function must return zero or more keys of type `{K}`, not `{Self}`",
    note = "return an array, an `Option` or a `Vec` of keys, as in `|order| [order.total]`"
)]
pub trait Keys<K>: IntoIterator<Item = K> + 'static {}

#[diagnostic::do_not_recommend]
impl<K, I: IntoIterator<Item = K> + 'static> Keys<K> for I {}

/// What can query an index: a turn's `Ctx`, a `Node`, or its `Grains`.
pub trait InCluster {
    #[doc(hidden)]
    fn node_for_queries(&self) -> Detached;
}

impl<S: Hosted, K: RowKey, P: RowValue> Index<S, K, P> {
    #[doc(hidden)]
    pub const fn new(name: IndexName, code: u64) -> Self {
        Self { declared: DeclaredIndex::new::<K, P>(name, code), types: PhantomData }
    }

    #[doc(hidden)]
    pub const fn declared(self) -> DeclaredIndex {
        self.declared
    }

    #[doc(hidden)]
    pub fn define<F: Indexable, I: Keys<K>>(
        self,
        keys: fn(&F::Value) -> I,
        show: fn(&F::Value) -> P,
    ) -> Definition {
        Definition::new(self.declared.name, keys, show)
    }

    /// Begins a query of all entries, in the order of their keys. It activates no grain.
    pub fn query(self, from: &impl InCluster) -> Query<S, K, P> {
        Query::new(from.node_for_queries(), self.declared.name)
    }

    /// Claims a key of a unique index for this turn's grain, in a `#[transaction]`. False if another grain has it.
    ///
    /// The grain may store the key in this transaction, and has it for as long as its value does. So there is nothing to
    /// release.
    ///
    /// # Errors
    /// `BadArgument` outside of a transaction, and for an index that is not unique. `TooLarge` for a long key.
    /// `Aborted`, with the reason, while a query would be refused.
    ///
    /// Cancel safety: as a call in a transaction.
    pub async fn claim<G: Grain<Service = S>>(self, ctx: &Ctx<G>, key: &K) -> Result<bool, PlatformError> {
        let (name, key) = (self.declared.name, encode_key(key));
        let Some(transaction) = transaction_of(ctx).filter(|_| name.is_unique) else {
            let why =
                format!("claim a key of {} in a #[transaction], and declare the index `unique`", name.name);
            return Err(ErrorKind::BadArgument { why }.into());
        };
        if key.len() > KEY_BYTES {
            return Err(ErrorKind::TooLarge {
                what: format!("a key of the index {}", name.name),
                limit: KEY_BYTES,
            }
            .into());
        }
        let wanted = Wanted::new(name, ctx.grain(), key.clone());
        match ctx.get::<ClaimsService>(unique::bucket(&wanted)).claim(wanted).await? {
            Verdict::Granted => transaction.note_claim((name.id(), key)),
            Verdict::Taken(_) => return Ok(false),
            Verdict::Unknown(why) => return Err(ErrorKind::Aborted { why }.into()),
        }
        Ok(true)
    }
}

impl<S, K, P> Clone for Index<S, K, P> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S, K, P> Copy for Index<S, K, P> {}

impl<G: Grain> InCluster for Ctx<G> {
    fn node_for_queries(&self) -> Detached {
        self.detached()
    }
}

impl InCluster for Runtime {
    fn node_for_queries(&self) -> Detached {
        self.detached()
    }
}

impl InCluster for Grains {
    fn node_for_queries(&self) -> Detached {
        self.detached()
    }
}

impl<T: InCluster + ?Sized> InCluster for &T {
    fn node_for_queries(&self) -> Detached {
        (**self).node_for_queries()
    }
}

impl<T: InCluster + ?Sized> InCluster for std::sync::Arc<T> {
    fn node_for_queries(&self) -> Detached {
        (**self).node_for_queries()
    }
}
