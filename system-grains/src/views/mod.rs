//! Computes watched views on their grains' nodes (C7). `millet_edge::view` has the protocol, and the gateway's side.
//!
//! A view is a method whose result clients watch. The grain does not say what has changed. Instead, this module calls the
//! method again after the grain's exclusive turns, compares the result with the last one, and makes a patch. Each watched
//! view of an activation has one task for that, a `source`, whatever the number of gateways and clients. A view that nobody
//! watches has none.
//!
//! Invariants:
//!
//! - The view is computed by an ordinary call, whose answer waits for commits. So it shows no commit that may still fail.
//! - Each answer to a gateway passes the activation's exit check, so a fenced activation shows nothing.
//! - Computations are at least 10 ms apart, and further for large values. The turns in between make one patch.
//! - A gateway is notified once after each read. While no gateway waits for one, turns cause no computation.
//!
//! For example, a gateway reads a player's view, and gets a snapshot. A turn changes the player's gold. The source calls the
//! method, keeps the patch, and notifies the gateway. The gateway reads again, and gets that patch.
//!
//! `shown` is a view's value with its newest patches. `frames` is the same for a view with parts, and builds each user's
//! patch. Both are pure.

mod frames;
mod shown;
mod source;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
pub use millet_commit::watch::call_of;
use millet_commit::watch::{Viewer, Watched};
use millet_core::{
    Clock, ErrorKind, MethodId,
    marks::Audience,
    world::{Entropy, Spawner},
};
use millet_directory::Owners;
use millet_edge::{
    budget::Budget,
    protocol::Request as _,
    routes::Codec,
    view::{by_user::FullRead, draft::Drafts},
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use self::source::{Job, Source};

/// Reads that wait for one view. A gateway has one at a time. More are `Overloaded`.
const READS: usize = 1024;

/// A view that the program has declared.
pub struct Declared {
    /// The name of its grain type.
    pub service: &'static str,
    /// The method that computes it.
    pub method: &'static str,
    /// Who may watch it.
    pub audience: Audience,
    /// Gives the method's result as JSON.
    pub codec: Box<dyn Codec>,
}

/// What views need of their node.
pub struct Deps {
    /// Carries calls.
    pub owners: Arc<dyn Owners>,
    /// The node's clocks.
    pub clock: Arc<dyn Clock>,
    /// Names requests and series of patches.
    pub entropy: Arc<dyn Entropy>,
    /// The grains' threads.
    pub spawner: Arc<dyn Spawner>,
    /// For the values and patches of all watched views.
    pub budget: Arc<Budget>,
}

/// As [`viewer_with_parts`], for a runtime without [`Drafts`].
pub fn viewer(deps: Deps, declared: Vec<Declared>) -> Viewer {
    viewer_with_parts(deps, Arc::default(), declared)
}

/// What answers gateways on a node with these views. Their methods leave parts in `drafts`, a resource of the runtime.
pub fn viewer_with_parts(deps: Deps, drafts: Arc<Drafts>, declared: Vec<Declared>) -> Viewer {
    let declared = declared.into_iter().map(|view| (MethodId::of(view.method).0, Arc::new(view))).collect();
    let views = Arc::new(Views { deps: Arc::new(deps), drafts, declared, sources: Mutex::default() });
    Box::new(move |watched, request| Box::pin(views.clone().answer(watched, request)))
}

/// Boxed, because a channel allocates room for 32 at a time.
type Jobs = mpsc::Sender<Box<Job>>;

struct Views {
    deps: Arc<Deps>,
    drafts: Arc<Drafts>,
    declared: Vec<(u32, Arc<Declared>)>,
    /// By activation and method.
    sources: Mutex<BTreeMap<(usize, u32), Jobs>>,
}

impl Views {
    async fn answer(self: Arc<Self>, watched: Watched, request: Bytes) -> Result<Bytes, ErrorKind> {
        let (asked, (reply, answer)) = (FullRead::decode(&request)?, oneshot::channel());
        self.enqueue(watched, Job { asked, reply })?;
        answer.await.unwrap_or(Err(ErrorKind::Fenced))
    }

    fn enqueue(self: &Arc<Self>, watched: Watched, job: Job) -> Result<(), ErrorKind> {
        let (key, mut sources) = ((watched.number(), job.asked.read.method), self.sources.lock());
        let send = |source: &Jobs| {
            source.try_send(Box::new(job)).map_err(|_| ErrorKind::Overloaded {
                retry_after: Duration::from_millis(100),
                what: format!("{READS} reads wait for a view"),
            })
        };
        if let Some(source) = sources.get(&key).filter(|source| !source.is_closed()) {
            return send(source);
        }
        let ty = watched.grain().ty;
        let found = self.declared.iter().find(|(id, view)| *id == key.1 && view.service == ty.as_str());
        let (_, view) =
            found.ok_or_else(|| ErrorKind::NoSuchMethod { method: format!("{ty}.#{:08x}", key.1) })?;
        let (sender, jobs) = mpsc::channel(READS);
        send(&sender)?;
        sources.insert(key, sender);
        drop(sources);
        let mut source = Source::new(self.deps.clone(), self.drafts.clone(), view.clone(), watched, jobs);
        let views = self.clone();
        let task = async move {
            let Err(why) = source.serve().await;
            views.sources.lock().remove(&key);
            source.end(&why);
        };
        self.deps.spawner.spawn("view", Box::pin(task));
        Ok(())
    }
}
