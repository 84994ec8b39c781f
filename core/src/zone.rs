//! A node's zone: the label [`LABEL`].
//!
//! A host also declares a hash of the name, as an [`Offer`] for a reserved name. So every caller knows which hosts share its
//! zone, and older builds pass the declaration on unchanged.

use crate::{hash, model::TypeDecl, offer::Offer};

/// The key of the label that names a node's zone.
pub const LABEL: &str = "zone";

/// The type id for which zones are offered.
pub fn marker() -> u64 {
    hash::type_id("millet.Zone")
}

/// What the hosts in a zone offer for [`marker`]. Two names with the same hash only lose the preference for their own hosts.
pub fn offer(zone: &str) -> Offer {
    let number = u32::try_from(hash::type_id(zone) >> 32).expect("the upper half");
    Offer { is_preferred: true, versions: (1, number), ..Offer::default() }
}

/// What a host in this zone declares.
pub fn declaration(zone: &str) -> Option<TypeDecl> {
    offer(zone).declaration_for(marker())
}
