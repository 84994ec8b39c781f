//! What a node's weight and labels mean for placement, and how the metadata store learns of a change.
//!
//! A session declares its offers when it opens, by the settings of the node's start. After a reload the node amends them,
//! and does so again for each later session. The metadata machine's `amendments` says how they are stored.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use millet_core::{
    GrainType, SessionId,
    labels::{self, Labels},
    model::NodeInfo,
    offer::Offer,
    weight,
};
use millet_directory::{Directory, labels_marker};
use millet_raft_meta::machine::Labelling;
use millet_runtime::RuntimeBuilder;
use millet_world::config::NodeSettings;
use tokio::sync::watch;

use super::stores::Labeller;

/// Between two looks for a new session, and two attempts.
const EVERY: Duration = Duration::from_secs(1);

/// Offers by their types' ids. `None` stands for the offer that the session has declared.
pub(super) type Amendments = Vec<(u64, Option<Offer>)>;

/// The parts of a program that depend on its node's labels.
#[derive(Clone)]
pub(super) struct Selectors {
    /// These have decided which modules and types the node has.
    deciding: Vec<String>,
    /// The hosted types that prefer labels, by id.
    preferring: Vec<(u64, &'static str)>,
    declared: Arc<NodeInfo>,
}

impl Selectors {
    pub(super) fn new(mut deciding: Vec<String>, builder: &RuntimeBuilder, declared: &NodeInfo) -> Self {
        let mut preferring = Vec::new();
        for (name, requires, prefers) in builder.selectors() {
            deciding.push(requires.to_owned());
            let is_hosted = |ty: &GrainType| declared.types.iter().any(|decl| decl.ty == *ty);
            let ty = GrainType::of_service(name).ok().filter(|ty| !prefers.is_empty() && is_hosted(ty));
            preferring.extend(ty.map(|ty| (ty.id(), prefers)));
        }
        Self { deciding, preferring, declared: Arc::new(declared.clone()) }
    }

    /// Refuses labels with which the node would have other modules or types.
    pub(super) fn check(&self, before: &Labels, after: &Labels) -> Result<(), String> {
        match self.deciding.iter().find(|it| labels::matches(before, it) != labels::matches(after, it)) {
            Some(selector) => Err(format!("a module or a grain type requires {selector:?}")),
            None => Ok(()),
        }
    }

    /// What the node offers with these settings, whose labels have changed so many times. Empty if it hosts nothing.
    pub(super) fn amendments(&self, node: &NodeSettings, relabel_count: u32) -> Amendments {
        if self.declared.types.is_empty() {
            return Vec::new();
        }
        let numbered = |number| Offer { is_preferred: true, versions: (1, number), ..Offer::default() };
        let (own, weight) = (node.all_labels(), u32::try_from(node.weight).unwrap_or(weight::MAX));
        let preferences = self.preferring.iter().map(|&(ty, selector)| {
            let declared = Offer::of(&self.declared, ty);
            let is_preferred = labels::matches(&own, selector) == Ok(true);
            (ty, (is_preferred != declared.is_preferred).then_some(Offer { is_preferred, ..declared }))
        });
        let markers = [
            (weight::marker(), (weight != weight::of(&self.declared)).then(|| numbered(weight))),
            (labels_marker(), (relabel_count > 0).then(|| numbered(relabel_count))),
        ];
        markers.into_iter().chain(preferences).collect()
    }
}

/// Tells the metadata store of the newest amendments, under each session of the node. Ends with the node.
pub(super) async fn publish(
    directory: Weak<Directory>,
    mut wanted: watch::Receiver<Amendments>,
    label: Labeller,
) -> Option<()> {
    let (mut told, mut has_failed): (Option<(SessionId, Amendments)>, _) = (None, false);
    // Until then the declarations are right.
    wanted.wait_for(|all| all.iter().any(|(_, offer)| offer.is_some())).await.ok()?;
    loop {
        let amendments = wanted.borrow().clone();
        let next = directory.upgrade()?.living_session().map(|session| (session, amendments));
        if let Some((session, amendments)) = next.filter(|next| Some(next) != told.as_ref()) {
            let answer = match Labelling::of_offers(session, &amendments) {
                Ok(labelling) => label(labelling).await,
                Err(why) => Err(why),
            };
            match &answer {
                Ok(()) => tracing::info!("the metadata store has this node's weight and labels"),
                Err(error) if !has_failed => {
                    tracing::warn!(error, "placement still goes by the old weight and labels; trying again");
                }
                Err(_) => {}
            }
            has_failed = answer.is_err();
            // After a failure the store may have either these or the earlier ones.
            told = answer.ok().map(|()| (session, amendments));
        }
        tokio::time::sleep(EVERY).await;
    }
}
