//! What an archive costs, with the `milletctl` that lies beside this program. The archive is an encrypted folder.

use std::{
    fs,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use millet::{prelude::*, world::OsClock};
use millet_core::Clock as _;
use millet_testkit::process::{Process, said};
use serde_json::{Value, json};

use crate::{
    drive,
    host::Members,
    memory::kibibytes,
    node::with_node,
    stored::{Saved, SavedCounters},
};

/// Of each stored value.
const BLOB_BYTES: u64 = 64 << 10;
/// The longest wait for an archive to have all changes.
const LIMIT: Duration = Duration::from_secs(1_800);

/// Holds bytes that do not compress well.
pub struct Blob {
    text: Persistent<String>,
}

impl Grain for Blob {
    type Service = BlobService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { text: c.state("text") }
    }

    millet::states!(text);
}

#[millet::grain(name = "bench.Blob", key = int)]
impl Blob {
    /// Stores random letters, and ends its activation.
    async fn fill(&mut self, ctx: &Ctx<Self>) {
        let mut state = ctx.int_key().wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let letter = |_| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            char::from(b'?' + (state >> 58) as u8 % 29 + (state >> 57 & 1) as u8 * 34)
        };
        *self.text = (0..BLOB_BYTES).map(letter).collect();
        ctx.deactivate_after_turn();
    }
}

/// A running archiver, and its folder.
struct Archive {
    archiver: Process,
    folder: tempfile::TempDir,
}

impl Archive {
    /// Returns when it has a base.
    fn start(members: &Members) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        fs::create_dir(folder.path().join("archive"))?;
        let key = said(&mut ctl(&folder, "archive keygen --to key")?)?;
        let run = format!(
            "--admin {} archive run archive --recipient {}",
            members.addresses().join(","),
            key.trim()
        );
        let archive = Self { archiver: Process::start(&mut ctl(&folder, &run)?)?, folder };
        archive.until_whole().map(|()| archive)
    }

    /// Waits until all changes so far can be restored.
    fn until_whole(&self) -> Result<()> {
        let (now_ms, began) = (OsClock.wall_ms(), Instant::now());
        loop {
            let spans = said(&mut ctl(&self.folder, "-o json archive status archive")?).unwrap_or_default();
            let spans: Vec<Value> = serde_json::from_str(&spans).unwrap_or_default();
            if spans
                .last()
                .is_some_and(|span| span["is_restorable"] == true && span["until_ms"].as_u64() > Some(now_ms))
            {
                ensure!(spans.len() == 1, "the archive has a gap");
                return Ok(());
            }
            ensure!(began.elapsed() < LIMIT, "the archive does not catch up");
            // tidy: sleep: each look starts a process, which takes CPU time from the archiver
            std::thread::sleep(Duration::from_millis(500));
        }
    }

    fn peak_mib(&self) -> Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.archiver.pid()))?;
        Ok(kibibytes(status.lines().find_map(|line| line.strip_prefix("VmHWM:")).context("no peak")?)? >> 20)
    }
}

fn ctl(folder: &tempfile::TempDir, typed: &str) -> Result<Command> {
    let program = std::env::current_exe()?.with_file_name("milletctl");
    ensure!(program.exists(), "build milletctl in the same profile, with `--features archive`");
    let mut command = Command::new(program);
    command
        .args(typed.split(' '))
        .current_dir(folder)
        .env("XDG_CONFIG_HOME", folder.path())
        .stdin(Stdio::null());
    Ok(command)
}

/// The load of `state-write`, in turn without and with an archiver. Each pass has a new cluster.
pub fn saves(passes: u64) -> Result<Value> {
    let rate = |is_archived: bool| {
        let members = Members::three()?;
        let archive = is_archived.then(|| Archive::start(&members)).transpose()?;
        let figures = with_node(members.worker("grains").grain::<Saved>(), async |node| {
            drive::many(&SavedCounters(node), 64, 1_000, 300_000, &[]).await
        })?;
        archive.as_ref().map(Archive::until_whole).transpose()?;
        figures.iter().find(|(name, _)| *name == "per_s").map(|(_, rate)| rate.round()).context("no rate")
    };
    let rates = (0..passes).map(|_| Ok([rate(false)?, rate(true)?])).collect::<Result<Vec<_>>>()?;
    let mut ratios = Vec::from_iter(rates.iter().map(|[without, with]| with / without));
    ratios.sort_by(f64::total_cmp);
    Ok(json!({ "per_s_without_and_with": rates, "ratio": ratios.get(ratios.len() / 2) }))
}

/// Stores so many megabytes in one member, archives them, and restores them.
pub fn size(megabytes: u64) -> Result<Value> {
    let (members, count) = (Members::one()?, megabytes * 1_000_000 / BLOB_BYTES);
    with_node(members.worker("grains").grain::<Blob>(), async move |node| {
        let fill = async |key| node.get::<BlobService>(key).fill().await;
        Ok(stream::iter(0..count).map(fill).buffer_unordered(8).try_collect::<()>().await?)
    })?;
    let archive = Archive::start(&members)?;
    let archiver_mib = archive.peak_mib()?;
    let Archive { archiver, folder } = archive;
    drop((archiver, members));
    let began = Instant::now();
    let restore = "-o json archive restore archive --identity key --data-dir new --addr 127.0.0.1:7400";
    let restored: Value = serde_json::from_str(&said(&mut ctl(&folder, restore)?)?)?;
    ensure!(restored["values"].as_u64() >= Some(count), "{count} values were stored: {restored}");
    Ok(
        json!({ "megabytes": megabytes, "archiver_mib": archiver_mib, "restore_s": began.elapsed().as_secs_f64() }),
    )
}
