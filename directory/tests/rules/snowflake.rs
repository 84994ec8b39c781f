//! The ends of the time that ids have room for.

use std::{sync::Arc, time::Duration};

use millet_core::{BootTime, SessionId, SessionLease, model::WorkerLease};
use millet_directory::snowflake::{NoId, SNOWFLAKE_EPOCH_MS, Snowflakes};

#[test]
fn r33_ids_fit_into_63_bits_and_a_clock_outside_them_is_refused() {
    let session = Arc::new(SessionLease::opened(SessionId(7), Duration::from_secs(4)));
    session.renewed(BootTime(0));
    let ids = Snowflakes::default();
    ids.session_ready(session, Some(WorkerLease { worker: 1023, after_ms: 0 }));
    ids.reserved(SessionId(7), u64::MAX);
    let end = SNOWFLAKE_EPOCH_MS + (1 << 41);
    for wall_ms in [SNOWFLAKE_EPOCH_MS - 1, end] {
        assert_eq!(ids.next(BootTime(1), wall_ms), Err(NoId::BadClock { wall_ms }));
    }
    assert_eq!(ids.next(BootTime(1), end - 1), Ok((1 << 63) - 4096));
}
