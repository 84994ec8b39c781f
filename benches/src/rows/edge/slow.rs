//! What clients that do not read cost the others (C5).

use anyhow::{Result, ensure};

use super::{ages_ms, pace, sides};
use crate::{
    edge::{Kind, Work, crowd::MESSAGE_BYTES, rig::Rig, usage},
    row::{Figures, Goal, Row, Size},
};

/// Measures two rooms that differ only in their stalled members.
pub const ROW: Row = Row {
    name: "edge-slow",
    work: "two servers have a room of 198 WebSocket clients that read. One has two more, which do not, and whose sockets \
           are full. Both get 100 messages a second in turn, for 3 s. The age of the readers' deliveries beside the \
           stalled clients, and as a multiple of that without them",
    sides: sides!(stall; Millet, Bare, SocketIo, Colyseus, Nats),
    goals: &[Goal::at_most("p99_ratio", 1.1)],
    peers: &[],
    missing: &[],
};

const PER_S: u64 = 100;
/// So many messages of so many bytes fill a socket.
const FILL: (usize, usize) = (64, 4_000);

fn stall(kind: Kind, size: Size) -> Result<Figures> {
    let readers = size.callers(198);
    let start = || Rig::with_clients(kind, Work::Room, readers);
    let mut rigs = [start()?, start()?];
    let stalled = (0..readers.div_ceil(99)).map(|n| rigs[1].connect_stalled(readers + n));
    let stalled = stalled.collect::<Result<Vec<_>>>()?;
    for rig in &mut rigs {
        (0..FILL.0).try_for_each(|_| rig.publish(FILL.1).and_then(|_| rig.settle()).map(drop))?;
    }
    for client in stalled {
        let unsent = usage::unsent(rigs[1].servers[0].address().parse()?, client)?;
        let is_full = (1..FILL.0 * FILL.1 * 3 / 4).contains(&unsent);
        ensure!(is_full || size.smoke, "a stalled client's socket is not full: it holds {unsent} bytes");
    }
    let count = 2 * size.of(PER_S * size.seconds(3), 3);
    pace(count, 2 * PER_S, |n| rigs[n as usize % 2].publish(MESSAGE_BYTES).map(drop))?;
    let ([usual_p50, usual_p99], [p50, p99]) = (ages_ms(rigs[0].settle()?), ages_ms(rigs[1].settle()?));
    Ok(vec![("p50_ms", p50), ("p99_ms", p99), ("p50_ratio", p50 / usual_p50), ("p99_ratio", p99 / usual_p99)])
}
