//! Loads the states and tables of an activation, and decides whether it must open them (R2, R3).

use std::sync::Arc;

use millet_commit::fields::loading;
pub(crate) use millet_commit::fields::loading::open;
use millet_core::{ErrorKind, limits, model::Ownership};

use super::fields::fields;
use crate::activation::{Activation, any_grain::AnyGrain, slots::Slot};

/// Opens (or, where a shard's floor guards it, loads) every state, in the order of `slots`.
pub(crate) async fn load(
    act: &Arc<Activation>,
    g: &mut dyn AnyGrain,
    slots: &[Arc<Slot>],
) -> Result<(), ErrorKind> {
    let reopen = matches!(act.host.options.ownership, Ownership::Leased) || act.host.is_unsettled(&act.key);
    let now = act.host.deps.clock.boottime();
    act.note_since(now);
    let (fields, until) = (&mut fields(g), now.after(limits::DEFAULT_DEADLINE));
    let has_tables = loading::load(&**act, fields, slots, reopen, until).await?;
    if has_tables {
        loading::load_tables(act.clone(), fields).await?;
    }
    if reopen {
        act.host.mark_settled(&act.key);
    }
    Ok(())
}
