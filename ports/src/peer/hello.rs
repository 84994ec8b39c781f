//! The listener's checks of a hello, the first frame of every lane. Pure.

use millet_core::{NodeId, SessionId};
use millet_proto::peer::{Hello, PROTOCOL};

/// The listener's identity.
#[derive(Clone, Copy, Debug)]
pub struct LocalNode<'a> {
    pub cluster: &'a str,
    pub node: NodeId,
    /// Its session; `None` before the first one is renewed.
    pub session: Option<SessionId>,
}

/// The highest number of a call lane.
pub const LANES: u32 = 64;

/// Why a hello is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// It is addressed to another cluster.
    Cluster,
    /// Its protocol versions do not overlap with ours.
    Protocol,
    /// It is addressed to another node.
    Node,
    /// It is addressed to a session that is not here any more, or comes from one that has ended.
    Session,
    /// There is no such lane, or not yet.
    Lane,
    /// This node is starting or leaving.
    Away,
}

impl Refusal {
    /// All reasons, in the order of their counters.
    pub const ALL: [Self; 6] =
        [Self::Cluster, Self::Protocol, Self::Node, Self::Session, Self::Lane, Self::Away];

    /// The label value in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Protocol => "protocol",
            Self::Node => "node",
            Self::Session => "session",
            Self::Lane => "lane",
            Self::Away => "away",
        }
    }
}

/// Why a hello is refused: for metrics, and for the connector's log.
pub type Refused = (Refusal, String);

/// Refuses a hello that is not for us.
pub fn check(us: LocalNode<'_>, hello: &Hello) -> Result<(), Refused> {
    if hello.cluster != us.cluster {
        let why = format!("this is cluster {:?}, not {:?}; check the seeds", us.cluster, hello.cluster);
        return Err((Refusal::Cluster, why));
    }
    if hello.protocol.0 > PROTOCOL.1 || hello.protocol.1 < PROTOCOL.0 {
        let ((a, b), (c, d)) = (hello.protocol, PROTOCOL);
        let why = format!("peer speaks protocol v{a}..{b}, need v{c}..{d}; upgrade the older one");
        return Err((Refusal::Protocol, why));
    }
    if hello.target_node != us.node {
        let why = format!("expected {}, got {}; the address is somebody else's", hello.target_node, us.node);
        return Err((Refusal::Node, why));
    }
    match us.session {
        Some(s) if s == hello.target_session => {}
        Some(s) => {
            let why = format!("session {} is not here any more, this is {s}", hello.target_session);
            return Err((Refusal::Session, why));
        }
        None => return Err((Refusal::Away, "this node has no session yet; retry".into())),
    }
    if hello.lane > LANES {
        return Err((Refusal::Lane, format!("lane {} is over the limit of {LANES}", hello.lane)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const US: LocalNode<'_> = LocalNode { cluster: "c1", node: NodeId(2), session: Some(SessionId(20)) };

    fn hello() -> Hello {
        Hello {
            cluster: "c1".into(),
            protocol: PROTOCOL,
            node: NodeId(1),
            session: SessionId(10),
            target_node: NodeId(2),
            target_session: SessionId(20),
            lane: 1,
            features: vec![],
            credit: 1,
            link: 0,
        }
    }

    #[test]
    fn only_a_hello_that_means_us_is_taken() {
        assert_eq!(check(US, &hello()), Ok(()));
        let refused = |h: Hello| check(US, &h).expect_err("refused").1;
        assert!(refused(Hello { cluster: "c2".into(), ..hello() }).contains("\"c1\", not \"c2\""));
        assert!(refused(Hello { protocol: (3, 4), ..hello() }).contains("v3..4, need v1..1"));
        assert!(refused(Hello { target_node: NodeId(5), ..hello() }).contains("expected n5, got n2"));
        assert!(refused(Hello { lane: 65, ..hello() }).contains("limit of 64"));
    }

    #[test]
    fn r12_another_incarnation_is_never_reached() {
        let h = Hello { target_session: SessionId(19), ..hello() };
        assert!(check(US, &h).expect_err("refused").1.contains("s19"));
        assert!(check(LocalNode { session: None, ..US }, &hello()).is_err());
    }
}
