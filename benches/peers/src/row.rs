//! The work of each row, for any peer. Sizes and names of figures are those of `benches/src/rows`.

use anyhow::{Result, ensure};

use crate::drive::{self, Target};

/// What one run measured, by name.
pub type Figures = Vec<(&'static str, f64)>;

/// Counters that the callers of a row share.
pub const COUNTERS: u64 = 1000;
/// Actors that `idle-bytes` creates.
pub const CREATED: u64 = 1_000_000;
/// Actors that it creates before it measures.
pub const WARM: u64 = 1000;

pub async fn ask_key(target: impl Target) -> Result<Figures> {
    many(target, 64, 2_000_000, &[]).await
}

pub async fn ask_one(target: impl Target) -> Result<Figures> {
    drive::one(&target, 7, 1_000_000, &[]).await
}

pub async fn remote(target: impl Target, callers: u64, server_pid: u32) -> Result<Figures> {
    many(target, callers, 600_000, &[server_pid]).await
}

pub async fn remote_one(target: impl Target, server_pid: u32) -> Result<Figures> {
    drive::one(&target, 7, 20_000, &[server_pid]).await
}

async fn many(target: impl Target, callers: u64, asks: u64, pids: &[u32]) -> Result<Figures> {
    // Every counter is active before the clock runs.
    drive::total(&target, 0..COUNTERS).await?;
    let figures = drive::many(&target, callers, COUNTERS, asks, pids).await?;
    let (sum, asked) = (drive::total(&target, 0..COUNTERS).await?, drive::asked(callers, asks));
    ensure!(sum == asked, "the counters hold {sum} after {asked} asks of 1");
    Ok(figures)
}
