//! The verified token behind a call from outside the cluster (docs/calling.md).
//!
//! The port writes it into the request context, to which outside callers and clients can add nothing of this name.

use millet_ports::{
    api::{TOKEN_ENTRY, token_in},
    security::{Bearer, Role},
};
use millet_runtime::{Ctx, Grain};

/// Tells a grain who calls.
pub trait CallerCtx {
    /// The name and role of the token that has made this call. The name is empty if the token has none.
    /// On a [`ConsolePage`](crate::ConsolePage), the role `support` appears as [`Role::Call`].
    ///
    /// `None` for calls of grains, clients and the program, and without tokens.
    /// Also `None` unless the node that took the call has
    /// [`open_to`](crate::NodeBuilder::open_to) or [`identify_callers`](crate::NodeBuilder::identify_callers) for
    /// it. So give `None` no rights in an `#[outside]` method.
    fn caller(&self) -> Option<Bearer>;
}

impl<G: Grain> CallerCtx for Ctx<G> {
    fn caller(&self) -> Option<Bearer> {
        let (_, entry) = self.context().iter().find(|(name, _)| name == TOKEN_ENTRY)?;
        let (role, name) = token_in(entry, self.call_id())?;
        Some(Bearer { role: Role::parse(role)?, name: name.to_owned() })
    }
}
