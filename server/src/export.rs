//! `millet export`: writes the grains of a backup or an archive as `milletctl data export` would have, without running any (H7).

use std::{
    io::Write as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::Args;
use millet::{
    config::Config,
    core::{offer::Offer, text},
    node::read_database,
    world::{World, private::Scratch},
};
use millet_raft_meta::backup::{BackupReader, verify};
use millet_system_grains::data::{Backup, ExportedBackup};

/// Of a file that lists grains.
const LIST_BYTES: usize = 256 * 1024 * 1024;
/// The missing grains that are named.
const NAMED: usize = 10;

#[derive(Args)]
#[command(group = clap::ArgGroup::new("source").required(true))]
pub struct Export {
    /// Types or single grains [default: everything].
    #[arg(value_name = "TYPE[/KEY]")]
    of: Vec<String>,
    /// A file with more of them, one in each line.
    #[arg(long, value_name = "FILE")]
    grains: Option<PathBuf>,
    /// A backup of the built-in store, from `milletctl meta backup`.
    #[arg(long, value_name = "FILE", group = "source")]
    backup: Option<PathBuf>,
    /// An archive, from `milletctl archive run`. A `milletctl` with the feature `archive` must be installed.
    #[arg(long, value_name = "URL", group = "source")]
    archive: Option<String>,
    /// The archive's moment: a time with its zone, or a span before now [default: the newest].
    #[arg(long, value_name = "TIME", conflicts_with_all = ["backup", "database"])]
    at: Option<String>,
    /// The archive's cluster, if it has several.
    #[arg(long, value_name = "CLUSTER", conflicts_with_all = ["backup", "database"])]
    from: Option<String>,
    /// The file with the private key of an archive, or of an encrypted backup.
    #[arg(long, value_name = "FILE", conflicts_with = "database")]
    identity: Option<PathBuf>,
    /// A restored copy of the PostgreSQL database, which is only read. MILLET_NODE_STATE_STORE_PASSWORD_FILE and
    /// MILLET_NODE_STATE_STORE_CA_FILE apply.
    #[arg(long, value_name = "URL", group = "source")]
    database: Option<String>,
    /// A new file, for its owner only. Its folder needs room for temporary copies of a backup's or an archive's store.
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

impl Export {
    pub async fn run(self) -> anyhow::Result<()> {
        let (world, to) = (World::here(), self.to.display());
        let named = self.named(&world)?;
        ensure!(self.to.symlink_metadata().is_err(), "{to} exists; name a new file");
        let folder = self.to.parent().unwrap_or(Path::new("."));
        let scratch =
            Scratch::new(folder, "millet-export-").with_context(|| format!("cannot write beside {to}"))?;
        let backup = match self.plain_backup(scratch.path()).await? {
            Some(file) => read_file(&world, &file, &scratch.path().join("state"))?,
            None => {
                let mut config = Config::from_env().context("settings refused")?;
                config.node.state_store = self.database.as_deref().unwrap_or_default().into();
                read_database(&world, &config).await?
            }
        };
        let mut out = tempfile::NamedTempFile::new_in(scratch.path())?;
        let write = async |lines: &str| {
            // Lets a signal end the command, which removes the scratch folder.
            tokio::task::yield_now().await;
            anyhow::Ok(out.write_all(lines.as_bytes())?)
        };
        let ExportedBackup { state_count, row_count, reminder_count, message_count, missing } =
            backup.export(&named, write).await?;
        if !missing.is_empty() {
            let first = Vec::from_iter(missing.iter().take(NAMED));
            let note = format!(
                "the backup has nothing of {} of the named grains; the first: {first:?}",
                missing.len()
            );
            ensure!(state_count + reminder_count + message_count > 0, note);
            eprintln!("warning: {note}");
        }
        out.as_file().sync_all()?;
        out.persist_noclobber(&self.to).with_context(|| to.to_string())?;
        println!(
            "{to}: states {state_count}, rows {row_count}, reminders {reminder_count}, messages {message_count}"
        );
        Ok(())
    }

    /// The file to read. `milletctl` makes it of an archive or an encrypted backup, because only it has those libraries.
    async fn plain_backup(&self, scratch: &Path) -> anyhow::Result<Option<PathBuf>> {
        let beside = std::env::current_exe()?
            .with_file_name("milletctl")
            .with_extension(std::env::consts::EXE_EXTENSION);
        let mut ctl = tokio::process::Command::new(if beside.exists() { beside } else { "milletctl".into() });
        let (verb, source) = match (&self.archive, &self.backup) {
            (Some(url), _) => ("fetch", url.as_ref()),
            (None, Some(file)) if self.identity.is_some() => ("decrypt", file.as_path()),
            (None, file) => return Ok(file.clone()),
        };
        let plain = scratch.join("backup");
        ctl.args(["archive", verb, "--to"]).arg(&plain).kill_on_drop(true);
        ctl.args(self.at.iter().map(|at| format!("--at={at}")))
            .args(self.from.iter().map(|id| format!("--from={id}")));
        ctl.args(self.identity.iter().flat_map(|file| [Path::new("--identity"), file])).arg("--").arg(source);
        let status =
            ctl.stdout(std::io::stderr()).status().await.context("cannot run milletctl; install it")?;
        ensure!(status.success(), "`milletctl archive {verb}` has failed, so nothing is exported");
        Ok(Some(plain))
    }

    fn named(&self, world: &World) -> anyhow::Result<Vec<String>> {
        let Some(path) = &self.grains else { return Ok(self.of.clone()) };
        let bytes = world.disk.read_at_most(path, LIST_BYTES).with_context(|| path.display().to_string())?;
        let text = text::read(&bytes).map_err(|why| anyhow!("{} {why}", path.display()))?;
        let listed = Vec::from_iter(text.lines().filter(|line| !line.trim().is_empty()).map(String::from));
        ensure!(!listed.is_empty(), "{} names no grain; write TYPE/KEY in each line", path.display());
        Ok([self.of.clone(), listed].concat())
    }
}

fn read_file(world: &World, file: &Path, scratch: &Path) -> anyhow::Result<Backup> {
    let found = verify(&*world.disk, file)?;
    if let Some(database) = &found.state.moved_to {
        bail!(
            "the state had moved to {}; restore a copy of that, and name it with --database",
            database.escape_debug()
        );
    }
    let mut types = Vec::from_iter(found.meta.types().map(|(_, ty)| ty.row().ty.clone()));
    types.retain(|ty| !Offer::is_named(ty));
    let store = Arc::new(BackupReader::open(world.disk.clone(), file, scratch)?);
    Ok(Backup { store, cluster: found.header.cluster, types })
}
