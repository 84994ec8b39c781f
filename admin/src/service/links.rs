//! Who cannot reach whom, for the status. The leader has every node's report, also of nodes that this one cannot reach.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use millet_proto::{
    admin::FailingLink,
    wire::{LinkTableRequest, SessionLinks, link_table_client::LinkTableClient},
};

use super::Admin;

/// A member that has not answered by then cannot reach the leader, or this node cannot reach it.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Stands for the database in a [`FailingLink`].
const DATABASE: &str = "database";
/// The peers that one warning names.
const NAMED: usize = 5;

/// The nodes whose sessions the leader renews. It is empty if the leader is not reached, or runs an older build.
#[derive(Default)]
pub(super) struct Links(pub(super) Vec<SessionLinks>);

impl Admin {
    /// Asks all members at once, and takes the first table.
    pub(super) async fn links(&self) -> Links {
        let cluster = self.cluster().unwrap_or_default();
        let ask = async |addr: String| {
            let request = LinkTableRequest { cluster: cluster.to_owned(), forwarded: false };
            tokio::time::timeout(TIMEOUT, LinkTableClient::new(self.dial.channel(&addr)).get(request)).await
        };
        let mut answers = FuturesUnordered::from_iter(self.dial.members(&self.members).into_iter().map(ask));
        while let Some(answer) = answers.next().await {
            if let Ok(Ok(table)) = answer {
                return Links(table.into_inner().sessions);
            }
        }
        Links::default()
    }
}

impl Links {
    /// Whether the node at this address runs, and has a failing link. A session alone would not do, because it outlives a crash.
    pub(super) fn is_cut_off(&self, addr: &str) -> bool {
        let is_named =
            |node: &SessionLinks| node.report.as_ref().is_some_and(|r| r.failing.iter().any(|to| to == addr));
        self.0.iter().any(|node| node.addr == addr) && self.0.iter().any(is_named)
    }

    pub(super) fn is_set_aside(&self, session: u64) -> bool {
        self.0.iter().any(|node| node.session == session && node.report.as_ref().is_some_and(|r| r.set_aside))
    }

    /// The failing links between running nodes. A node that is down has other warnings.
    pub(super) fn failing(&self) -> Vec<FailingLink> {
        let names = BTreeMap::from_iter(self.0.iter().map(|node| (&node.addr, node.name.as_str())));
        let mut links = Vec::new();
        for (node, report) in self.0.iter().filter_map(|node| Some((node, node.report.as_ref()?))) {
            let peers = report.failing.iter().filter_map(|addr| names.get(addr).copied());
            let database = (report.database_works == Some(false)).then_some(DATABASE);
            links.extend(
                peers.chain(database).map(|to| FailingLink { from: node.name.clone(), to: to.into() }),
            );
        }
        links.sort_by(|a, b| (&a.from, &a.to).cmp(&(&b.from, &b.to)));
        links
    }

    /// One line for each node that cannot reach others.
    pub(super) fn warnings(&self) -> Vec<String> {
        let links = self.failing();
        let line = |links: &[FailingLink]| {
            let mut peers = Vec::from_iter(links.iter().take(NAMED).map(|link| link.to.clone()));
            peers.extend((links.len() > NAMED).then(|| format!("{} more", links.len() - NAMED)));
            let (from, peers) = (&links[0].from, peers.join(", "));
            format!("{from} cannot reach {peers}: look at the network between them (docs/operate/network.md)")
        };
        links.chunk_by(|a, b| a.from == b.from).map(line).collect()
    }
}
