//! The CPU time that a room's message costs for each member.

use anyhow::Result;

use super::{ages_ms, costs, pace, sides};
use crate::{
    edge::{Kind, Work, crowd::MESSAGE_BYTES, rig::Rig},
    row::{Figures, Goal, Row, Size},
};

/// Measures messages that are written one by one.
pub const FANOUT: Row = Row {
    name: "edge-fanout",
    work: "50 messages a second, of 100 bytes, to a room of 500 WebSocket clients for 2 s. At this rate each is a write of \
           its own. Per delivery: the server's CPU time, the bytes of its frame, and its age at the client",
    sides: sides!(fanout; Millet, Bare, SocketIo, Colyseus, Nats),
    goals: &[
        Goal::at_most("cpu_us", 1.15).times("bare"),
        Goal::at_least("per_cpu_s", 3.0).times("socket.io"),
    ],
    peers: &[],
    missing: &[],
};

/// Measures messages that share writes.
pub const FLOOD: Row = Row {
    name: "edge-flood",
    work: "as edge-fanout, with 1,000 messages a second for 1 s, until the last has arrived. Millet and the floor gather \
           them for 20 ms; the peers have no such setting. A message that is lost fails the run",
    sides: sides!(flood; Millet, Bare, SocketIo, Colyseus, Nats),
    goals: &[
        Goal::at_least("per_cpu_s", 1e6),
        Goal::at_least("per_cpu_s", 2.0).times("socket.io"),
        Goal::at_least("per_cpu_s", 2.0).times("colyseus"),
        Goal::at_least("per_cpu_s", 2.0).times("nats"),
    ],
    ..FANOUT
};

fn fanout(kind: Kind, size: Size) -> Result<Figures> {
    deliver(kind, Work::Room, 50, size.seconds(2), size)
}

fn flood(kind: Kind, size: Size) -> Result<Figures> {
    deliver(kind, Work::Flood, 1_000, size.seconds(1), size)
}

fn deliver(kind: Kind, work: Work, per_s: u64, seconds: u64, size: Size) -> Result<Figures> {
    let mut rig = Rig::with_clients(kind, work, size.callers(500))?;
    let publish = |rig: &mut Rig, count, per_s| {
        pace(size.of(count, 3), per_s, |_| rig.publish(MESSAGE_BYTES).map(drop))
    };
    publish(&mut rig, 100, 2 * per_s)?;
    rig.settle()?;
    let (mut figures, tally) =
        costs(&mut rig, |tally| tally.ages_us.len() as f64, |rig| publish(rig, per_s * seconds, per_s))?;
    figures.extend(["p50_ms", "p99_ms"].into_iter().zip(ages_ms(tally)));
    Ok(figures)
}
