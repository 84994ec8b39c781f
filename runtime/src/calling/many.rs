//! One call to many grains: a list of them, all of a type, or those on nodes with certain labels.

use std::{collections::BTreeSet, marker::PhantomData, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream};
use millet_core::{
    BootTime, BoxFuture, CallError, ErrorKind, GrainId, Key, NodeId, PlatformError, labels, limits, pool,
};
use millet_directory::NodeCall;

use super::{any_ref::AnyRef, binding::Binding, origin::Origin};
use crate::{GrainRef, Hosted};

/// Which grains of a type a call goes to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct To(Targets);

#[derive(Clone, PartialEq, Eq, Debug)]
enum Targets {
    Keys(Vec<Key>),
    /// A selector of nodes.
    ActiveOn(String),
}

impl To {
    /// The grains with these keys, in this order. Those that are not active are activated.
    pub fn keys(keys: impl IntoIterator<Item: Into<Key>>) -> Self {
        Self(Targets::Keys(keys.into_iter().take(limits::TARGETS + 1).map(Into::into).collect()))
    }

    /// Every grain that is active, in the order of their keys. For a per-node type, that is the grain of every host.
    /// For a pool it is every worker of every host, active or not.
    pub fn all() -> Self {
        Self::labelled("")
    }

    /// As [`all`](Self::all), on the nodes that have all of these labels: `zone=a,gpu`.
    pub fn labelled(selector: impl Into<String>) -> Self {
        Self(Targets::ActiveOn(selector.into()))
    }

    /// As [`all`](Self::all), on the nodes with the label `role=NAME`.
    pub fn role(name: &str) -> Self {
        Self::labelled(format!("role={name}"))
    }
}

/// What a call to many grains has brought.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Replies<T> {
    /// Each grain's key and result.
    pub each: Vec<(Key, T)>,
    /// The nodes that did not say which grains they have. Those grains were not called.
    pub unasked: Vec<(NodeId, PlatformError)>,
}

/// Many grains of service `S`; see [`Ctx::many`](crate::Ctx::many).
#[must_use = "nothing is called before `each`"]
pub struct Many<S: Hosted> {
    any: AnyMany,
    _service: PhantomData<fn() -> S>,
}

impl<S: Hosted> Many<S> {
    /// `binding` is that of `S`.
    pub(crate) fn new(binding: Arc<Binding>, to: To, origin: Option<Arc<Origin>>) -> Self {
        Self { any: AnyMany { binding, origin, to, limit: limits::DEFAULT_DEADLINE }, _service: PhantomData }
    }

    /// All calls together end after `limit`; as [`GrainRef::with_deadline`].
    pub fn with_deadline(mut self, limit: Duration) -> Self {
        self.any.limit = self.any.binding.deps.deadlines.allow(self.any.binding.service.name, limit);
        self
    }

    /// Runs `call` with a reference to each grain, [`limits::TARGETS_AT_ONCE`] at a time, and collects the results.
    ///
    /// # Errors
    /// Nothing was called: `TooLarge` for more than [`limits::TARGETS`] grains, `BadArgument` for a wrong selector,
    /// `Unavailable` if no node hosts the type.
    ///
    /// Cancel safety: dropping the future abandons the replies; grains that were not called yet are not called.
    pub async fn each<F: Future>(
        self,
        call: impl Fn(S::Ref) -> F,
    ) -> Result<Replies<F::Output>, PlatformError> {
        let Listed { keys, unasked, until, are_workers } = self.any.list().await?;
        let one = |(at, key): (usize, Key)| {
            let result = call(GrainRef::of(self.any.reference(&key, until, are_workers)).into());
            async move { (at, (key, result.await)) }
        };
        let calls = stream::iter(keys.into_iter().enumerate()).map(one);
        let mut each: Vec<_> = calls.buffer_unordered(limits::TARGETS_AT_ONCE).collect().await;
        each.sort_unstable_by_key(|(at, _)| *at);
        Ok(Replies { each: each.into_iter().map(|(_, reply)| reply).collect(), unasked })
    }
}

/// A [`Many`] without the type of its service.
struct AnyMany {
    binding: Arc<Binding>,
    origin: Option<Arc<Origin>>,
    to: To,
    limit: Duration,
}

/// The grains to call.
struct Listed {
    keys: Vec<Key>,
    unasked: Vec<(NodeId, PlatformError)>,
    /// The deadline of all calls.
    until: BootTime,
    /// The keys are those of a pool's workers.
    are_workers: bool,
}

impl AnyMany {
    fn list(&self) -> BoxFuture<'_, Result<Listed, PlatformError>> {
        Box::pin(async move {
            let own = self.binding.deps.clock.boottime().after(self.limit);
            let until = self.origin.as_ref().map_or(own, |origin| own.min(origin.deadline_now()));
            let (keys, unasked) = match &self.to.0 {
                Targets::Keys(keys) => (keys.clone(), Vec::new()),
                Targets::ActiveOn(selector) => self.active_on(selector, until).await?,
            };
            if keys.len() > limits::TARGETS {
                return Err(too_many());
            }
            let are_workers = matches!(self.to.0, Targets::ActiveOn(_))
                && self.binding.ty.as_ref().is_ok_and(|ty| self.binding.deps.owners.is_pool(ty));
            Ok(Listed { keys, unasked, until, are_workers })
        })
    }

    fn reference(&self, key: &Key, until: BootTime, is_worker: bool) -> AnyRef {
        let mut grain = AnyRef::new(self.binding.clone(), Ok(key.clone()), self.origin.clone()).apart();
        if let Some(ty) = self.binding.ty.as_ref().ok().filter(|_| is_worker) {
            let worker = GrainId::new(ty.clone(), key.clone());
            grain = grain.with_context(pool::WORKER_ENTRY.into(), worker.to_string());
        }
        grain.with_deadline(self.left(until))
    }

    /// Asks every host for its keys. They have half of the time, so that one that is silent leaves the others some.
    async fn active_on(
        &self,
        selector: &str,
        until: BootTime,
    ) -> Result<(Vec<Key>, Vec<(NodeId, PlatformError)>), PlatformError> {
        labels::matches(&labels::Labels::new(), selector).map_err(|why| ErrorKind::BadArgument { why })?;
        let (deps, ty) = (&self.binding.deps, self.binding.ty.clone()?);
        let (nodes, listed_by) =
            (deps.owners.declaring(&ty), deps.clock.boottime().after(self.left(until) / 2));
        if nodes.is_empty() {
            return Err(ErrorKind::Unavailable { what: format!("no node hosts {ty}") }.into());
        }
        let ask = |(node, session)| {
            let call = NodeCall::Keys { ty: ty.clone(), selector: selector.to_owned(), names_workers: true };
            let answer = deps.owners.ask_node(session, call, self.left(listed_by));
            async move { (node, answer.await) }
        };
        let mut answers = stream::iter(nodes).map(ask).buffer_unordered(limits::TARGETS_AT_ONCE);
        let (mut keys, mut unasked) = (BTreeSet::new(), Vec::new());
        while let Some((node, answer)) = answers.next().await {
            match answer {
                Ok(listed) => keys.extend(NodeCall::decode::<Vec<Key>>(&listed)?),
                Err(CallError::Platform(error)) => match error.kind() {
                    ErrorKind::TooLarge { .. } | ErrorKind::BadArgument { .. } => return Err(error),
                    _ => unasked.push((node, error)),
                },
                Err(CallError::App(error)) => {
                    return Err(ErrorKind::BadArgument { why: error.to_string() }.into());
                }
            }
            if keys.len() > limits::TARGETS {
                return Err(too_many());
            }
        }
        Ok((keys.into_iter().collect(), unasked))
    }

    fn left(&self, until: BootTime) -> Duration {
        until.since(self.binding.deps.clock.boottime())
    }
}

fn too_many() -> PlatformError {
    let (bytes, what) = (size_of::<Key>(), format!("a list of more than {} grains to call", limits::TARGETS));
    ErrorKind::TooLarge { what, limit: limits::TARGETS * bytes }.into()
}
