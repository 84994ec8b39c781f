//! Tracing spans of turns. A call whose request context has a sampled `traceparent` runs in its own span, which is the
//! parent of the turn's calls.

use millet_core::trace::{TRACEPARENT, TRACESTATE, TraceParent};
use tracing::Span;

use crate::{activation::Activation, calling::header::Header};

/// The `tracing` target of turn spans. Enable it to record them.
pub const TARGET: &str = "millet::turn";

/// The span of a turn that is about to start, if its caller traces and a subscriber records.
pub(super) fn begin(act: &Activation, header: &mut Header, method: &'static str) -> Option<Span> {
    let caller = TraceParent::of(header.trail.context()?).filter(TraceParent::is_sampled)?;
    if !tracing::enabled!(target: TARGET, tracing::Level::INFO) {
        return None;
    }
    let state =
        header.trail.context()?.iter().find(|(name, _)| name == TRACESTATE).map(|(_, state)| &**state);
    let own = caller.at(act.host.deps.entropy.next_u64().max(1));
    let span = tracing::info_span!(
        target: TARGET,
        parent: None,
        "turn",
        grain = %act.id(),
        method,
        session = act.session().map(|s| s.0),
        trace_id = %format_args!("{:032x}", own.trace),
        span_id = %format_args!("{:016x}", own.span),
        parent_id = %format_args!("{:016x}", caller.span),
        trace_state = state,
    );
    header
        .trail
        .context_mut()?
        .iter_mut()
        .filter(|(name, _)| name == TRACEPARENT)
        .for_each(|(_, value)| *value = own.to_string());
    Some(span)
}
