//! Timing for tests of real nodes. The tests of `milletctl` use this file too.

use millet::config::Config;
use millet_testkit::SLOWDOWN;

/// Default settings, but a stall of a busy machine ends no session and starts no election.
pub fn steady() -> Config {
    let mut config = Config::default();
    let cluster = &mut config.cluster;
    for timeout in [
        &mut cluster.session_ttl_ms,
        &mut cluster.election_min_ms,
        &mut cluster.election_max_ms,
        &mut cluster.quorum_probe_ms,
    ] {
        *timeout *= u64::from(SLOWDOWN);
    }
    config
}
