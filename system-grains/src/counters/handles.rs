//! Counters and sequences as grains and programs use them.

use std::{sync::Arc, time::Duration};

use millet_core::{CallError, ErrorKind, PlatformError, limits};
use millet_runtime::{Ctx, Grain, Runtime};

use crate::counters::{
    blocks::Blocks,
    bucket::{
        BucketRef, BucketService, Overflow,
        bucket::{TakeBlock, TakeBlockArgs},
        key_of,
    },
};

/// A longer name is `TooLarge`. Any name of this length fits into a row's key.
const NAME_BYTES: usize = 256;

/// Gives a grain or a program the cluster's counters and sequences. Its node must be built with `.counters()`.
pub trait CounterCtx {
    /// The counter of this name, which has at most 256 bytes. Each begins at 0.
    fn named_counter(&self, name: &str) -> NamedCounter;

    /// The sequence of this name. It is independent of the counter of the same name.
    fn id_sequence(&self, name: &str) -> IdSequence {
        IdSequence(self.named_counter(name).0)
    }
}

impl<G: Grain> CounterCtx for Ctx<G> {
    fn named_counter(&self, name: &str) -> NamedCounter {
        let bucket = self.get::<BucketService>(key_of(name));
        NamedCounter(Named {
            name: name.into(),
            bucket,
            blocks: self.resource().ok(),
            patience: self.deadline_left(),
        })
    }
}

impl CounterCtx for Runtime {
    fn named_counter(&self, name: &str) -> NamedCounter {
        let bucket = self.get::<BucketService>(key_of(name));
        NamedCounter(Named {
            name: name.into(),
            bucket,
            blocks: self.resource(),
            patience: limits::DEFAULT_DEADLINE,
        })
    }
}

/// A stored number that all nodes share. A handle from a `Ctx` is for that turn.
pub struct NamedCounter(Named);

impl NamedCounter {
    /// Adds `amount`, which may be negative, and returns the sum once it is stored.
    ///
    /// # Errors
    /// [`Overflow`]; else as any call. After `Unknown` the amount may have been added.
    ///
    /// Cancel safety: the amount may be added or not.
    pub async fn add(&self, amount: i64) -> Result<i64, CallError<Overflow>> {
        self.0.checked()?;
        self.0.bucket.add(self.0.name.clone(), amount).await
    }

    /// Its value.
    ///
    /// # Errors
    /// As any call.
    pub async fn get(&self) -> Result<i64, PlatformError> {
        self.0.checked()?;
        Ok(self.0.bucket.value(self.0.name.clone()).await?)
    }
}

/// Small ids from 1 on, each given out once in the cluster. A handle from a `Ctx` is for that turn.
pub struct IdSequence(Named);

impl IdSequence {
    /// The next id of this node's block. One call in 1,000 takes a new block from the store.
    ///
    /// # Errors
    /// As any call. A repeat is always safe.
    ///
    /// Cancel safety: may be dropped at any time; that may leave a gap.
    pub async fn next(&self) -> Result<u64, PlatformError> {
        let Named { name, bucket, patience, .. } = &self.0;
        let block = self.0.checked()?.of(name);
        let late = |_| ErrorKind::Unavailable {
            what: format!("this node still waits for a block of the ids {name:?}"),
        };
        let mut ids = tokio::time::timeout(*patience, block.lock()).await.map_err(late)?;
        loop {
            match ids.next() {
                Some(id) => return Ok(id),
                // The block is the node's: it is not one of the turn's calls, and no transaction rolls it back.
                None => {
                    *ids = bucket.call_for_node::<TakeBlock>(TakeBlockArgs { name: name.clone() }).await?
                }
            }
        }
    }
}

struct Named {
    name: String,
    bucket: BucketRef,
    blocks: Option<Arc<Blocks>>,
    /// How long to wait for a block that another caller fetches.
    patience: Duration,
}

impl Named {
    fn checked(&self) -> Result<&Blocks, PlatformError> {
        if self.name.len() > NAME_BYTES {
            let what = format!("a counter's or sequence's name of {} bytes", self.name.len());
            return Err(ErrorKind::TooLarge { what, limit: NAME_BYTES }.into());
        }
        let what = "this node has no counters; build it with `.counters()`";
        self.blocks.as_deref().ok_or_else(|| ErrorKind::Unavailable { what: what.into() }.into())
    }
}
