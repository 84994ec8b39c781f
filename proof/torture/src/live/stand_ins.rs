//! The stand-ins of the kit's tests for an OpenID issuer, the App Store and Google Play. They run in the driver.
#![allow(dead_code, clippy::unwrap_used, reason = "they are test code, of which the live game uses a part")]

#[path = "../../../../kit/tests/purchases/app_store.rs"]
mod app_store;
#[path = "../../../../kit/tests/purchases/play.rs"]
mod play;
#[path = "../../../../kit/tests/stand_in.rs"]
pub mod stand_in;
#[path = "../../../../kit/tests/providers/studio.rs"]
mod studio;

/// Replaces the tests' fixed date, because these nodes have real clocks.
pub mod game {
    use std::time::{Duration, SystemTime};

    /// Longer than any run.
    pub const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    pub fn thursday() -> SystemTime {
        SystemTime::now()
    }
}

use std::path::Path;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

pub(super) const APP: &str = "com.example.game";
/// In the run's folder.
const FILE: &str = "stand-ins.json";

/// They serve until this is dropped.
pub(super) struct StandIns {
    pub(super) issuer: studio::Studio,
    pub(super) apple: app_store::Signer,
    /// It has a root that the game does not trust.
    pub(super) forger: app_store::Signer,
    pub(super) google: play::Play,
}

/// What workers must know of them.
#[derive(Serialize, Deserialize)]
pub(super) struct Settings {
    pub(super) issuer_url: String,
    pub(super) apple_root: Vec<u8>,
    pub(super) google_url: String,
    pub(super) google_key: String,
}

impl StandIns {
    /// Call it before the first worker starts.
    pub(super) fn start(dir: &Path) -> Result<Self> {
        let (issuer, apple, google) =
            (studio::Studio::start(), app_store::Signer::genuine(), play::Play::start());
        let settings = Settings {
            issuer_url: issuer.server.url(),
            apple_root: apple.root.clone(),
            google_url: google.server.url(),
            google_key: google.key_file(),
        };
        std::fs::write(dir.join(FILE), serde_json::to_vec(&settings)?)
            .context("writing the stand-ins' settings")?;
        Ok(Self { issuer, apple, forger: app_store::Signer::genuine(), google })
    }
}

impl Settings {
    pub(super) fn read(worker_dir: &Path) -> Result<Self> {
        let bytes =
            std::fs::read(worker_dir.with_file_name(FILE)).context("reading the stand-ins' settings")?;
        Ok(serde_json::from_slice(&bytes)?)
    }
}
