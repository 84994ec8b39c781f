//! What surrounds the method of some turns while it is polled: a tracing span, the [`Try`] of a turn that may run again, and
//! the turn's origin, if the grain keeps references. Most turns have none of these, and pay only for that check.

use std::sync::Arc;

use millet_commit::{EnteredTry, Retry, Try};
use tracing::{Span, span::Entered};

use super::traced;
use crate::{activation::Activation, calling::header::Header};

pub(crate) struct Around {
    span: Option<Span>,
    running: Option<Arc<Try>>,
}

impl Around {
    /// For a turn that is about to start.
    #[inline(always)]
    pub(super) fn begin(act: &Activation, header: &mut Header, method: &'static str) -> Option<Box<Self>> {
        if header.trail.has_context() || act.has_kept_references() {
            Self::of_context(act, header, method)
        } else {
            None
        }
    }

    #[cold]
    fn of_context(act: &Activation, header: &mut Header, method: &'static str) -> Option<Box<Self>> {
        let begin = |retry: &Arc<Retry>| {
            act.host.deps.commits.begin_try(act.id(), header.request, Some(retry.clone()))
        };
        let running = header.trail.retry().map(begin);
        Self::of(act, header, method, running)
    }

    pub(super) fn of(
        act: &Activation,
        header: &mut Header,
        method: &'static str,
        running: Option<Arc<Try>>,
    ) -> Option<Box<Self>> {
        running.iter().for_each(|running| header.trail.set_running(running.clone()));
        let span = traced::begin(act, header, method);
        (span.is_some() || running.is_some() || act.has_kept_references())
            .then(|| Box::new(Self { span, running }))
    }

    /// For one poll of the method.
    #[inline(never)]
    pub(super) fn enter(&self) -> (Option<Entered<'_>>, Option<EnteredTry>) {
        (self.span.as_ref().map(Span::enter), self.running.as_ref().map(Try::enter))
    }
}

impl Drop for Around {
    fn drop(&mut self) {
        self.running.iter().for_each(|running| running.end());
    }
}
