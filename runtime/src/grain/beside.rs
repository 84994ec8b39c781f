//! What stored tasks need of a grain, without its type: a turn, a way to queue turns from spawned work, and calls whose ids
//! are the same in every attempt. `system-grains/src/tasks` is the only user.

use std::{
    any::Any,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use millet_codec::manifest::signature::TaskSignature;
use millet_commit::{Retry, Try};
use millet_core::{BootTime, BoxFuture, ErrorKind, GrainId, Key, PlatformError, RequestId, SessionId};
use tokio::sync::{OwnedMutexGuard, oneshot};

use crate::{
    Address, Addressee, Create, Ctx, Grain, GrainRef, Hosted,
    activation::{
        Activation, any_ctx::AnyCtx, any_grain::Work, cold::System, host::Host, source::find_resource,
    },
    calling::{
        any_ref::AnyRef,
        header::Trail,
        origin::{Ids, Origin},
        service::ServiceTable,
    },
};

/// Tells the program's manifest of a grain's tasks.
pub fn note_tasks<G: Grain>(create: &Create<'_, G>, tasks: fn() -> Vec<TaskSignature>) {
    create.source.note_tasks(tasks);
}

/// An exclusive turn.
#[derive(Clone, Copy)]
pub struct AnyTurn<'a>(&'a AnyCtx);

impl<'a> AnyTurn<'a> {
    /// The turn with this context.
    pub fn of<G: Grain>(ctx: &'a Ctx<G>) -> Self {
        Self(&ctx.any)
    }

    /// See [`Ctx::grain`].
    pub fn grain(self) -> GrainId {
        self.0.act.id()
    }

    /// See [`Ctx::now`].
    pub fn now_ms(self) -> u64 {
        self.0.act.host.deps.clock.wall_ms()
    }

    /// See [`Ctx::session`].
    pub fn session(self) -> SessionId {
        self.0.lease().session.id()
    }

    /// Random bits that do not use up the grains' own sequence.
    pub fn random_u64(self) -> u64 {
        self.0.act.host.deps.entropy.next_u64()
    }

    /// See [`Ctx::is_draining`].
    pub fn is_draining(self) -> bool {
        self.0.act.is_draining()
    }

    /// Sends to the turn's own grain, without a request context. A `due_ms` of 0 means at once.
    ///
    /// # Errors
    /// As [`Sending::send`](crate::Sending::send).
    pub fn send_to_self(self, method: &str, args: Bytes, due_ms: u64) -> Result<(), PlatformError> {
        self.0
            .add_message(self.grain(), due_ms, &self.0.message(method, args))
            .map_err(|why| self.refuse(why))
    }

    /// An error after which the turn stores nothing if it fails, as after a refused send.
    pub fn refuse(self, why: ErrorKind) -> PlatformError {
        self.0.refused(why)
    }

    /// A handle for work that the turn spawns.
    pub fn beside(self) -> Beside {
        Beside { act: Arc::downgrade(&self.0.act), host: self.0.act.host.clone(), grain: self.grain() }
    }
}

/// An activation, as its spawned work sees it. It does not keep the activation alive.
#[derive(Clone)]
pub struct Beside {
    act: Weak<Activation>,
    host: Arc<Host>,
    grain: GrainId,
}

impl Beside {
    /// See [`Ctx::grain`].
    pub fn grain(&self) -> &GrainId {
        &self.grain
    }

    /// See [`Ctx::now`].
    pub fn now_ms(&self) -> u64 {
        self.host.deps.clock.wall_ms()
    }

    /// See [`Ctx::is_draining`].
    pub fn is_draining(&self) -> bool {
        self.act.upgrade().is_none_or(|act| act.is_draining())
    }

    /// See [`millet_commit::Node::alone`].
    pub async fn alone(&self) -> OwnedMutexGuard<()> {
        self.host.deps.commits.alone().await
    }

    /// Runs `work` as an exclusive turn. Returns its result once its commit is stored, under a valid lease. After `None`
    /// the activation has ended, and the commit may or may not be stored.
    ///
    /// Cancel safety: the turn runs also if the future is dropped.
    pub async fn turn<R: Send + 'static>(
        &self,
        work: impl FnOnce(&mut dyn Any, AnyTurn<'_>) -> R + Send + 'static,
    ) -> Option<R> {
        let (done, ended) = oneshot::channel();
        let work: Work = Box::new(move |grain, ctx| {
            let result = work(grain, AnyTurn(ctx));
            // The next turn starts when this one's commit is stored, or on a hot grain when it is staged.
            let answer: Work = Box::new(move |_, ctx| {
                let _work_has_ended = done.send((result, ctx.act.commits().map(|commits| commits.stored())));
                nothing()
            });
            ctx.act.push_system(System::Continue(answer, None));
            nothing()
        });
        self.act.upgrade()?.push_system(System::Continue(work, None));
        let (result, commits) = ended.await.ok()?;
        if let Some(stored) = commits {
            stored.await.ok()?;
        }
        self.act.upgrade()?.may_leave(BootTime::NEVER).await.then_some(result)
    }

    /// Begins an attempt of the work with this id. `None` if the activation has ended.
    pub fn attempt(&self, request: RequestId, has_failed_before: bool) -> Option<Attempt> {
        let act = self.act.upgrade()?;
        let (lease, retry) =
            (act.lease.get()?, Retry::of_step(request, self.grain.clone()).after_panic(has_failed_before));
        let running = self.host.deps.commits.begin_try(self.grain.clone(), request, Some(Arc::new(retry)));
        let origin = Origin {
            grain: self.grain.clone(),
            deadline: BootTime::NEVER,
            request,
            trail: Trail::default(),
            session: lease.session.id(),
            epoch: lease.epoch(),
            fence: self.act.clone(),
            calls: 0.into(),
            refused: 0.into(),
            ids: Ids::OfTry(running.clone()),
            escape: Default::default(),
        };
        Some(Attempt { host: self.host.clone(), origin: Arc::new(origin), running })
    }
}

fn nothing() -> BoxFuture<'static, ()> {
    Box::pin(std::future::ready(()))
}

/// One attempt of work that may run again. Its calls are fenced by the activation, and have no frame of it.
pub struct Attempt {
    host: Arc<Host>,
    origin: Arc<Origin>,
    running: Arc<Try>,
}

impl Attempt {
    /// A reference whose calls have the same ids in every attempt (T14).
    pub fn reference<S: Hosted>(&self, key: Result<Key, ErrorKind>) -> GrainRef<S> {
        GrainRef::of(self.any_reference(ServiceTable::of::<S>(), key))
    }

    /// As [`reference`](Self::reference), for an address.
    pub fn at<S: Addressee>(&self, address: &Address<S>) -> S::Ref {
        address.bind(&|service, key| self.any_reference(service, key))
    }

    fn any_reference(&self, service: &'static ServiceTable, key: Result<Key, ErrorKind>) -> AnyRef {
        AnyRef::new(self.host.deps.binding(service), key, Some(self.origin.clone()))
    }

    /// See [`Ctx::resource`].
    ///
    /// # Errors
    /// The same.
    pub fn resource<T: Send + Sync + 'static>(&self) -> Result<Arc<T>, PlatformError> {
        find_resource(&*self.host).map_err(|what| ErrorKind::Unavailable { what }.into())
    }

    /// What its calls have done.
    pub fn running(&self) -> &Arc<Try> {
        &self.running
    }
}
