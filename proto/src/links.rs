//! Conversions of what nodes say about their links. Lists from the wire are cut to their limit.

use std::time::Duration;

use millet_core::links::{DatabaseLink, LinkReport, MemberView, PROBED_PEERS, Standing};

use crate::wire;

/// The members are probed beside the other peers.
const NAMED_PEERS: usize = 2 * PROBED_PEERS;

fn bounded(mut peers: Vec<String>) -> Vec<String> {
    peers.retain(|addr| addr.len() <= millet_core::limits::NODE_TEXT_BYTES);
    peers.truncate(NAMED_PEERS);
    peers
}

impl From<LinkReport> for wire::LinkReport {
    fn from(report: LinkReport) -> Self {
        Self {
            failing: report.failing,
            database_works: match report.database {
                DatabaseLink::Unknown => None,
                DatabaseLink::Works => Some(true),
                DatabaseLink::Fails => Some(false),
            },
            set_aside: report.is_set_aside,
            was_set_aside: report.was_set_aside,
            holds_grains: report.holds_grains,
            gateway: report.is_gateway,
        }
    }
}

impl From<wire::LinkReport> for LinkReport {
    fn from(report: wire::LinkReport) -> Self {
        Self {
            failing: bounded(report.failing),
            database: match report.database_works {
                None => DatabaseLink::Unknown,
                Some(true) => DatabaseLink::Works,
                Some(false) => DatabaseLink::Fails,
            },
            is_set_aside: report.set_aside,
            was_set_aside: report.was_set_aside,
            holds_grains: report.holds_grains,
            is_gateway: report.gateway,
        }
    }
}

impl From<Standing> for wire::Standing {
    fn from(standing: Standing) -> Self {
        match standing {
            Standing::Clear => Self::Clear,
            Standing::SetAside => Self::SetAside,
            Standing::Needed => Self::Needed,
        }
    }
}

impl From<wire::Standing> for Option<Standing> {
    fn from(standing: wire::Standing) -> Self {
        match standing {
            wire::Standing::Unspecified => None,
            wire::Standing::Clear => Some(Standing::Clear),
            wire::Standing::SetAside => Some(Standing::SetAside),
            wire::Standing::Needed => Some(Standing::Needed),
        }
    }
}

impl From<MemberView> for wire::MemberView {
    fn from(view: MemberView) -> Self {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        Self {
            failing: view.failing,
            doubtful: view.doubtful_count,
            round_trips_us: view.round_trips.into_iter().map(|(addr, time)| (addr, micros(time))).collect(),
            preferred: view.is_preferred,
        }
    }
}

impl From<wire::MemberView> for MemberView {
    fn from(view: wire::MemberView) -> Self {
        let round_trips = view.round_trips_us.into_iter().take(NAMED_PEERS);
        Self {
            failing: bounded(view.failing),
            doubtful_count: view.doubtful,
            round_trips: round_trips.map(|(addr, us)| (addr, Duration::from_micros(us))).collect(),
            is_preferred: view.preferred,
        }
    }
}
