//! The memory of a session that does nothing.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::sides;
use crate::{
    edge::{Kind, Work, crowd::MESSAGE_BYTES, rig::Rig},
    row::{Figures, Goal, Row, Size},
};

/// Measures 10,000 sessions.
pub const PLAIN: Row = Row {
    name: "edge-idle",
    work: "10,000 WebSocket clients log in at one server, join one room and are quiet for 2 s. Per session: the growth of \
           the server's memory, for Millet that of gateway and grains together, and apart that of its store. Then one \
           message must reach them all",
    sides: sides!(idle::<1, false>; Millet, Bare, SocketIo, Colyseus, Nats),
    goals: &[Goal::at_most("bytes", 5_000.0)],
    peers: &[],
    missing: &[],
};

/// Measures them with TLS.
pub const TLS: Row = Row {
    name: "edge-idle-tls",
    work: "as edge-idle, with a full handshake of TLS 1.3 each",
    sides: sides!(idle::<1, true>; Millet, Bare, SocketIo, Colyseus, Nats),
    goals: &[Goal::at_most("bytes", 14_000.0)],
    ..PLAIN
};

/// Measures 100,000 sessions.
pub const MANY: Row = Row {
    name: "edge-100k",
    work: "as edge-idle, with 100,000 clients in one room of a cluster of ten nodes, so that a limit of 20,000 open files \
           is enough",
    sides: sides!(idle::<10, false>; Millet, Bare),
    missing: &["peers: ten processes that share nothing would repeat the row of 10,000"],
    ..PLAIN
};

/// Measures them with TLS.
pub const MANY_TLS: Row = Row {
    name: "edge-100k-tls",
    work: "as edge-100k, with TLS",
    sides: sides!(idle::<10, true>; Millet, Bare),
    goals: TLS.goals,
    ..MANY
};

fn idle<const SERVERS: u64, const HAS_TLS: bool>(kind: Kind, size: Size) -> Result<Figures> {
    let (servers, each) = (size.of(SERVERS, SERVERS.min(2)), size.callers(10_000));
    let (mut rig, sessions) = (Rig::start(kind, Work::Room, HAS_TLS, servers)?, (servers * each) as f64);
    let ([before, store_before], began) = (rig.memory()?, Instant::now());
    let retries = rig.connect(each)?;
    let logins = sessions / began.elapsed().as_secs_f64();
    // tidy: sleep: the quiet time that the row states
    std::thread::sleep(Duration::from_secs(size.of(size.seconds(2), 0)));
    let [after, store_after] = rig.memory()?;
    rig.publish(MESSAGE_BYTES)?;
    rig.settle()?;
    let mut figures = vec![("bytes", (after - before) / sessions), ("logins_per_s", logins)];
    figures.extend(rig.store.is_some().then_some(("store_bytes", (store_after - store_before) / sessions)));
    figures.extend((kind == Kind::Millet).then_some(("login_retries", f64::from(retries))));
    Ok(figures)
}
