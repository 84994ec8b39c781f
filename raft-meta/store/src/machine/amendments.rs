//! Offers that a node changes during its session: its weight, and the types that prefer it.
//!
//! A session's declarations are fixed when it opens. So the node stores the changes as labels, under a name that is made
//! of its session's id. Members of every build since feature level 5 apply those alike, so the replicated state needs
//! nothing new. This build also lays them over the declarations wherever it plans shards, or tells watchers of a session.
//! Older builds go by the declarations alone, which costs balance but never safety.
//!
//! A label's key is a type's id, and its value `PREFERRED.NEWEST`: the two parts of an [`Offer`] that can change.

use millet_core::{
    SessionId,
    model::{Change, SessionInfo},
    offer::Offer,
};

use super::{Labelling, Machine, NodeLabels, Session, State};

/// With the session's id, the name under which its amendments are stored.
const PREFIX: &str = "millet.session/";

impl Labelling {
    /// Amends a session's offers, each given with its type's id. `None` goes back to what the session has declared.
    ///
    /// # Errors
    /// There are none, or too many.
    #[doc(hidden)]
    pub fn of_offers(session: SessionId, offers: &[(u64, Option<Offer>)]) -> Result<Self, String> {
        let value = |offer: Offer| format!("{}.{}", u8::from(offer.is_preferred), offer.versions.1);
        let changes = offers.iter().map(|(ty, offer)| (ty.to_string(), offer.map(value)));
        Self::new(format!("{PREFIX}{}", session.0), changes.collect())
    }
}

impl Machine {
    /// How a session hosts a type now.
    pub(crate) fn offer(&self, session: &Session, ty: u64) -> Offer {
        let declared = Offer::of(&session.node, ty);
        let value = self.state.amendments(session.id).and_then(|of| of.values.get(&ty.to_string()));
        value.and_then(|value| amended(declared, value)).unwrap_or(declared)
    }

    /// Removes the amendments of one session that has ended, if there is one.
    pub(crate) fn stale_amendments(&self) -> Option<Labelling> {
        let is_stale = |name: &str| session_of(name).is_some_and(|session| self.is_ended(session));
        let (node, of) = self.labels().nodes.iter().find(|(name, _)| is_stale(name))?;
        Some(Labelling {
            node: node.clone(),
            changes: of.values.keys().map(|key| (key.clone(), None)).collect(),
        })
    }
}

impl State {
    /// The change that watchers get when the labels under this name have changed.
    pub(super) fn relabelled(&self, name: &str) -> Option<Change> {
        Some(Change::Session(self.head.sessions.get(session_of(name)?)?.info()))
    }

    /// Replaces the declared offers that the session has amended.
    pub(super) fn amend(&self, info: &mut SessionInfo) {
        for (key, value) in self.amendments(info.id).into_iter().flat_map(|of| &of.values) {
            let Ok(ty) = key.parse() else { continue };
            let declared = Offer::of(&info.node, ty);
            let Some(offer) = amended(declared, value) else { continue };
            let replaced = declared.declaration_for(ty);
            info.node.types.retain(|decl| Some(decl) != replaced.as_ref());
            info.node.types.extend(offer.declaration_for(ty));
        }
    }

    fn amendments(&self, session: SessionId) -> Option<&NodeLabels> {
        let nodes = Some(&self.pins.labels.nodes).filter(|nodes| !nodes.is_empty())?;
        nodes.get(&format!("{PREFIX}{}", session.0))
    }
}

fn session_of(name: &str) -> Option<SessionId> {
    name.strip_prefix(PREFIX)?.parse().ok().map(SessionId)
}

fn amended(declared: Offer, value: &str) -> Option<Offer> {
    let (preferred, newest) = value.split_once('.')?;
    let versions = (declared.versions.0, newest.parse().ok()?);
    Some(Offer { is_preferred: preferred == "1", versions, ..declared })
}
