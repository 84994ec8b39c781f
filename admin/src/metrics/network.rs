//! Reads the figures of a node's links. Only probed peers have any, which bounds the labels.

use std::sync::atomic::{AtomicU64, Ordering};

use millet_directory::Directory;
use millet_ports::peer::Transport;
use millet_raft_meta::Member;

use super::{Exposition, Metric};

pub(super) fn peers(out: &mut Exposition, transport: &Transport, directory: &Directory) {
    out.number(Metric::NodeSetAside, directory.is_set_aside().into());
    let (view, read) = (directory.view(), |counter: &AtomicU64| counter.load(Ordering::Relaxed));
    let mut names = std::collections::BTreeSet::new();
    for link in transport.prober().figures() {
        let session = view.sessions().filter(|session| session.node.peer_addr == link.addr).last();
        // Two nodes may have one name, and a scrape must not have a series twice.
        let name = session.map(|session| &session.node.name).filter(|name| names.insert(*name));
        let (peer, traffic) = (&[name.unwrap_or(&link.addr).as_str()], transport.traffic(&link.addr));
        out.labelled(Metric::PeerReachable, peer, (!link.is_failing).into());
        if let Some(round_trip) = link.round_trip {
            out.labelled_seconds(Metric::PeerRoundTrip, peer, round_trip.as_secs_f64());
        }
        out.labelled(Metric::PeerFailedDials, peer, link.failed_count);
        out.labelled(Metric::PeerRedials, peer, read(&traffic.redials));
        out.labelled(Metric::PeerStalls, peer, read(&traffic.stalls));
        out.labelled(Metric::PeerBytesSent, peer, read(&traffic.sent_bytes));
        out.labelled(Metric::PeerBytesTaken, peer, read(&traffic.received_bytes));
    }
}

pub(super) fn member(out: &mut Exposition, member: &Member) {
    for (group, id, lag) in member.follower_lags() {
        out.labelled(Metric::RaftFollowerLag, &[group, &id.to_string()], lag);
    }
    for (reason, count) in member.hand_overs() {
        out.labelled(Metric::RaftHandovers, &[reason], count);
    }
}
