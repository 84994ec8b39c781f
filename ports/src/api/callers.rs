//! Which tokens may call a method that has no `outside` mark, and which methods learn who calls. Pure.

use std::{collections::BTreeSet, sync::Arc};

use millet_core::{Call, RequestId};

use crate::grpc::Authenticated;

/// The entry of the request context with the caller's token: `REQUEST ROLE NAME`.
pub const TOKEN_ENTRY: &str = "millet.token";

/// The role and the name in that entry, if it was written for this request. Further calls inherit the context, and a
/// kept reference carries it into other callers' turns. They have request ids of their own.
pub fn token_in(entry: &str, request: RequestId) -> Option<(&str, &str)> {
    entry.strip_prefix(&format!("{:x} ", request.0))?.split_once(' ')
}

/// What a program has said about the callers of one method.
#[derive(Clone, Debug, Default)]
pub(crate) struct Callers {
    /// The names of the tokens that it is open to, beside the role `destroy`. `None`: its `outside` mark decides.
    pub(crate) names: Option<BTreeSet<String>>,
    pub(crate) is_identified: bool,
}

impl Callers {
    pub(crate) fn admits(&self, caller: Option<&Authenticated>) -> bool {
        self.names.as_ref().zip(caller).is_some_and(|(names, Authenticated { name, role, .. })| {
            // This role can erase any state through the admin port.
            *role == "destroy" || (!name.is_empty() && names.contains(name))
        })
    }

    /// Adds the caller to a call's context, if the method wants that.
    pub(crate) fn identify(&self, caller: Option<&Authenticated>, call: &mut Call) {
        if let Some(Authenticated { name, role, .. }) = caller.filter(|_| self.is_identified) {
            let entry = format!("{:x} {role} {name}", call.request.0);
            Arc::make_mut(&mut call.context).push((TOKEN_ENTRY.to_owned(), entry));
        }
    }
}
