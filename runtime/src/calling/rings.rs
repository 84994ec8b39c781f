//! Finds calls of separate chains that wait for each other's grains.
//!
//! The chain of a waiting call names the grains that wait for this one. Asking those who waits for them, and so on, either
//! ends or comes back. Of the grains in whose mailboxes the ring is stuck, only the one with the lowest name finds it, so
//! one call fails and the others go on.

use std::{collections::HashSet, time::Duration};

use futures::future::join_all;
use millet_core::{Chain, Envelope, GrainId, RequestId, envelope::no_context};
use millet_directory::{NodeCall, owners::WHO_WAITS};
use serde::{Deserialize, Serialize};

use crate::deps::Deps;

/// Searches that a node has under way at a time.
pub(crate) const SEARCHES: usize = 16;
/// The waiting calls that a grain names, and the grains that one search asks.
pub(crate) const WIDTH: usize = 64;
const ASK_WITHIN: Duration = Duration::from_secs(1);
/// Both times are rounded to milliseconds.
const ROUNDING_MS: u64 = 2;

/// Who waits for a grain.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Waits {
    /// How long its turn has run.
    pub(crate) busy_ms: u64,
    pub(crate) calls: Vec<WaitingCall>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WaitingCall {
    #[serde(skip)]
    pub(crate) request: RequestId,
    /// Outermost first.
    pub(crate) chain: Vec<GrainId>,
    pub(crate) waited_ms: u64,
}

/// Grains of which each waits for the next. The last is the one that searches.
struct Path {
    grains: Vec<GrainId>,
    /// The call that waits in the last one's mailbox.
    request: RequestId,
    /// How long the first one's call has waited. A turn that began later did not make it.
    waited_ms: u64,
}

impl Path {
    fn is_made_by_a_turn_of(&self, busy_ms: u64) -> bool {
        busy_ms + ROUNDING_MS >= self.waited_ms
    }
}

/// The paths that begin at each grain in the chain of `call`, and go on with `behind`.
fn paths<'a>(
    call: &'a WaitingCall,
    behind: &'a [GrainId],
    request: RequestId,
) -> impl Iterator<Item = Path> + 'a {
    let path =
        move |at| Path { grains: [&call.chain[at..], behind].concat(), request, waited_ms: call.waited_ms };
    (0..call.chain.len()).map(path)
}

/// The call in the mailbox of `me` that closes a ring, and the ring as text.
pub(crate) async fn search(deps: &Deps, me: GrainId, own: Waits) -> Option<(RequestId, String)> {
    let (began, end) = (deps.clock.boottime(), [me.clone()]);
    let mut open: Vec<_> = own.calls.iter().flat_map(|call| paths(call, &end, call.request)).collect();
    let mut asked = HashSet::new();
    loop {
        open.retain(|path| {
            let first = &path.grains[0];
            *first > me
                && asked.len() < WIDTH
                && !deps.owners.is_pool(&first.ty)
                && asked.insert(first.clone())
        });
        if open.is_empty() {
            return None;
        }
        let answers = join_all(open.iter().map(|path| ask(deps, path.grains[0].clone()))).await;
        let mut longer = Vec::new();
        for (path, waits) in
            open.iter().zip(answers).filter(|(path, waits)| path.is_made_by_a_turn_of(waits.busy_ms))
        {
            longer.extend(waits.calls.iter().flat_map(|call| paths(call, &path.grains, path.request)));
        }
        let busy_ms = own.busy_ms + millis(deps.clock.boottime().since(began));
        if let Some(ring) =
            longer.iter().find(|path| path.grains[0] == me && path.is_made_by_a_turn_of(busy_ms))
        {
            let names: Vec<_> = ring.grains.iter().map(GrainId::to_string).collect();
            return Some((ring.request, names.join(" -> ")));
        }
        open = longer;
    }
}

/// Nobody waits for a grain that does not answer.
async fn ask(deps: &Deps, target: GrainId) -> Waits {
    let answer = deps.owners.call(Envelope {
        target,
        method: WHO_WAITS,
        args: Default::default(),
        request: RequestId(0),
        deadline: deps.clock.boottime().after(ASK_WITHIN),
        chain: Chain(None),
        sender: None,
        grant: None,
        one_way: false,
        context: no_context(),
    });
    answer.await.ok().and_then(|bytes| NodeCall::decode(&bytes).ok()).unwrap_or_default()
}

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
