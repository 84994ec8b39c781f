//! What `system-grains/src/data` needs of a grain: the calls of a reserved method, its declared states, and a job that
//! runs between two activations.

use std::{any::TypeId, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt as _;
use millet_commit::fields::{field::Visitor, slots::Slot};
use millet_core::{BoxFuture, Envelope, ErrorKind, GrainId, MethodId, PlatformError, store::StateStore};
use tokio::sync::oneshot;

use crate::{
    Ctx, Detached, Grain, NotWritten, Placement, WireReply,
    activation::{
        any_ctx::AnyCtx,
        host::Host,
        orders::{Accepted, Holder, Job, Task},
    },
};

/// A method that every grain has. Its calls go to the node's [`Handler`], and activate nothing.
pub const METHOD: &str = "(data)";
pub(super) const METHOD_ID: MethodId = MethodId::of(METHOD);

/// The resource that answers [`METHOD`].
pub struct Handler(pub fn(HostedGrain, Bytes) -> BoxFuture<'static, Result<Bytes, ErrorKind>>);

/// A grain whose type this node hosts. It may be active here, elsewhere or nowhere.
#[derive(Clone)]
pub struct HostedGrain {
    /// Its name.
    pub id: GrainId,
    /// The node, outside of any grain.
    pub node: Detached,
    /// The retention of its type's history.
    pub history: Option<Duration>,
    host: Arc<Host>,
}

impl HostedGrain {
    /// The grain of a turn, and its activation.
    pub fn of<G: Grain>(ctx: &Ctx<G>) -> (Self, Holder) {
        Self::of_any(&ctx.any)
    }

    fn of_any(ctx: &AnyCtx) -> (Self, Holder) {
        let act = ctx.activation();
        (Self::new(act.host.clone(), act.id()), Holder { out: ctx.detached(), ..act.holder() })
    }

    fn new(host: Arc<Host>, id: GrainId) -> Self {
        Self {
            id,
            node: Detached { deps: host.deps.clone(), from: None },
            history: host.options.history,
            host,
        }
    }

    /// Visits the states that the grain declares. An error says why the grain cannot be made.
    pub fn visit(&self, see: Visitor<'_>) -> Result<(), String> {
        self.host.declared(&self.id.key, see)
    }

    /// Ends the activation after its turn, and has the next one run `job` before it loads anything. The receiver gets
    /// the reason if the job does not begin within `limit`.
    pub fn order(&self, job: Job, limit: Duration) -> Result<oneshot::Receiver<NotWritten>, NotWritten> {
        let (host, key) = (self.host.clone(), self.id.key.clone());
        let Accepted { number, mut heard } = host.order(&key, Task::Job(job))?;
        let ((guard, ended), (refuse, refused)) = (oneshot::channel(), oneshot::channel());
        host.end_one(&key, &Arc::new(guard), false);
        let watch = async move {
            let begun = async {
                let _dropped = ended.await;
                if let Some(outcome) = (&mut heard).now_or_never() {
                    return outcome;
                }
                host.wake(&key);
                heard.await
            };
            match tokio::time::timeout(limit, begun).await {
                Ok(Ok(Err(why))) => drop(refuse.send(why)),
                Err(_) if host.take_back(&key, number) => drop(refuse.send(NotWritten::Late(limit))),
                Ok(_) | Err(_) => {}
            }
        };
        self.spawn(Box::pin(watch));
        Ok(refused)
    }

    /// Starts a task that outlives the grain's activation.
    pub fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.node.deps.spawner.spawn("data-order", task);
    }
}

/// The node's stores, by name.
pub fn stores(node: &Detached) -> Vec<(String, Arc<dyn StateStore>)> {
    node.deps.stores.clone().into_iter().collect()
}

/// See [`Runtime::build_name`](crate::Runtime::build_name).
pub fn build_name(node: &Detached) -> &str {
    &node.deps.build_name
}

/// The states and tables that a grain declares, or why it is not made. `None` if this node does not host its type.
///
/// `create` and `Drop` may have effects. So they run only in a program that has opted in by a build name, or whose type
/// is known to have former names or versions. No program for 0.1.1 has either.
pub fn declared_slots(node: &Detached, grain: &GrainId) -> Option<Result<Vec<Arc<Slot>>, String>> {
    node.deps.declared_slots.get()?(grain)
}

#[cold]
pub(super) fn answer(host: &Host, envelope: &Envelope, reply: WireReply) {
    let id = envelope.target.clone();
    let has_data =
        id.key.kind() == host.grain.service.keys && !matches!(host.options.placement, Placement::Pool(_));
    let handler = host.deps.resources.get(&TypeId::of::<Handler>()).and_then(|any| any.downcast_ref());
    let (Some(Handler(handle)), Some(me)) = (handler.filter(|_| has_data), host.me.upgrade()) else {
        let why = format!("{id} is a pool's worker, or has the wrong kind of key");
        return reply.send(Err(PlatformError::new(ErrorKind::BadKey { why }).into()));
    };
    let answer = handle(HostedGrain::new(me, id.clone()), envelope.args.clone());
    let answer =
        answer.map(move |answer| reply.send(answer.map_err(|e| PlatformError::new(e).at(&id).into())));
    host.deps.spawner.spawn("data-call", Box::pin(answer));
}
