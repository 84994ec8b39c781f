//! Loads the states and tables of an activation, and decides whether it must open them (R2, R3).

use std::sync::Arc;

pub(crate) use millet_commit::fields::loading::open;
use millet_commit::{
    REQUESTS_SLOT,
    fields::{
        field::Fields,
        loading,
        starting::{EarlyOpen, Plan},
    },
};
use millet_core::{ErrorKind, limits, model::Ownership};

use super::fields::fields;
use crate::activation::{Activation, any_grain::AnyGrain, host::Host, slots::Slot};

/// Opens (or, where a shard's floor guards it, loads) every state, in the order of `slots`.
pub(crate) async fn load(
    act: &Arc<Activation>,
    g: &mut dyn AnyGrain,
    slots: &[Arc<Slot>],
    early: Option<Box<EarlyOpen>>,
) -> Result<(), ErrorKind> {
    let reopen = matches!(act.host.options.ownership, Ownership::Leased) || act.host.is_unsettled(&act.key);
    let now = act.host.deps.clock.boottime();
    act.note_since(now);
    let (fields, until) = (&mut fields(g), now.after(limits::DEFAULT_DEADLINE));
    let mut brought = Vec::new();
    if let Some(plan) =
        act.host.plan.get_or_init(|| plan(&act.host, fields)).as_ref().filter(|it| it.fits(slots))
    {
        brought = Box::pin(plan.start(&**act, early, reopen, until)).await?;
        brought
            .drain(slots.len().min(brought.len())..)
            .for_each(|own| act.active().note_opened_requests(own));
    }
    if let Some(pages) = loading::load(&**act, fields, slots, brought, reopen, until).await? {
        loading::load_tables(act.clone(), fields, pages).await?;
    }
    if reopen {
        act.host.mark_settled(&act.key);
    }
    Ok(())
}

/// A leased grain opens its states in any case. If it has `#[once]` methods, it opens their table in the same request.
fn plan(host: &Host, fields: Fields<'_>) -> Option<Plan> {
    let has_once = host.grain.service.marks.iter().any(|(_, marks)| marks.once.is_some());
    let store = host.deps.commits.store().ok().filter(|_| has_once && host.options.has_leases());
    Plan::of(fields, store.map(|store| (REQUESTS_SLOT, store)))
}
