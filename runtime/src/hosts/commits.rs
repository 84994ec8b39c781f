//! Hands a request of `millet-commit` to its grain's activation.

use std::sync::Arc;

use futures::FutureExt as _;
use millet_commit::{Active, InboxUser, wire::Request};
use millet_core::{Envelope, ErrorKind, PlatformError};

use crate::{
    Placement, WireReply,
    activation::{Activation, flags::Flag, host::Host},
    deps::Deps,
};

#[inline(never)]
pub(super) fn answer(host: &Host, envelope: &Envelope, reply: WireReply) {
    let found =
        Request::decode(&envelope.args).and_then(|request| Ok((find(host, envelope, &request)?, request)));
    match found {
        Ok((Some(active), request)) => start(&host.deps, request, active, envelope, reply),
        Ok((None, _)) => reply.send(Ok(Default::default())),
        Err(kind) => reply.send(Err(PlatformError::new(kind).at(&envelope.target).into())),
    }
}

/// An activation, and what keeps it if it is dormant.
type Found = (Active, Option<InboxUser>);

fn find(host: &Host, envelope: &Envelope, request: &Request) -> Result<Option<Found>, ErrorKind> {
    let key = &envelope.target.key;
    if !request.activates() {
        return Ok(host.catalog.find(key).map(|act| (act.active(), None)));
    }
    if let Placement::Pool(_) = host.options.placement {
        return Err(ErrorKind::BadKey {
            why: "the workers of a pool have no transactions and no inbox".into(),
        });
    }
    host.may_activate(key)?;
    let mut found = None;
    host.begin_with(key, &mut |act: &Arc<Activation>, is_new| {
        let active = (!act.flags.has(Flag::Lost)).then(|| act.active());
        let user = active.as_ref().filter(|_| request.is_for_inbox()).map(|active| active.use_inbox(is_new));
        found = active.map(|active| (active, user));
    });
    found.map(Some).ok_or(ErrorKind::Fenced)
}

fn start(deps: &Deps, request: Request, (active, user): Found, envelope: &Envelope, reply: WireReply) {
    let (grain, may_wait) = (envelope.target.clone(), request.activates());
    let answer = request.answer(active, envelope.clone());
    let mut answer = answer.map(move |answer| {
        drop(user);
        reply.send(answer.map_err(|kind| PlatformError::new(kind).at(&grain).into()));
    });
    if may_wait || (&mut answer).now_or_never().is_none() {
        deps.spawner.spawn("commit-request", Box::pin(answer));
    }
}
