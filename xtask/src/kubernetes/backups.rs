//! The acts that take a backup and restore it.

use anyhow::{Result, ensure};

use super::{
    pages::Reader,
    stage::{READY, Stage},
};

const MOVING: &str = "docs/operate/restore.md";
const ON_KUBERNETES: &str = "## On Kubernetes";

/// The chart's CronJob runs by hand and by its schedule, keeps the newest file, and that file is restored.
pub fn scheduled(stage: &mut Stage<'_>) -> Result<String> {
    let (page, reader) = ("docs/operate/backups.md", &stage.reader);
    let schedule = |when: &str| {
        reader
            .changes("backup", &format!(r#"{{ enabled: true, keep: 1, size: 1Gi, schedule: "{when}" }}"#))?;
        reader.runs("helm upgrade game helm/millet -f game.yaml")
    };
    schedule("0 0 29 2 *")?;
    reader.follows(page, "## With the chart", 0, &[("12h", "5m")])?;
    do_deed(reader, "4710")?;
    schedule("* * * * *")?;
    stage.cluster.until("a scheduled backup", READY, || {
        Ok(reader.runs("kubectl get jobs -l app.kubernetes.io/component=backup")?.contains("Complete"))
    })?;
    reader.runs(r#"kubectl patch cronjob game-millet-backup -p '{"spec":{"suspend":true}}'"#)?;
    reader.runs(
        "kubectl wait --for=condition=Complete job -l app.kubernetes.io/component=backup --timeout=5m",
    )?;
    let listed = reader.follows(page, "## Restore from the volume", 0, &[])?;
    let files: Vec<_> = listed.split_whitespace().filter(|word| word.ends_with(".backup")).collect();
    ensure!(files.len() == 1, "the volume should keep one file: {listed}");
    reader.follows(page, "## Restore from the volume", 1, &[("FILE", files[0])])?;
    reader.changes("backup", "{ enabled: false }")?;
    restore(stage, "4710")?;
    reader.runs("kubectl get pvc game-millet-backup; rm game.backup")?;
    Ok(format!("{} has replaced the first file, and is restored", files[0]))
}

/// A backup is taken by hand, and restored.
pub fn moved(stage: &mut Stage<'_>) -> Result<String> {
    do_deed(&stage.reader, "4711")?;
    stage.reader.follows(MOVING, ON_KUBERNETES, 0, &[])?;
    restore(stage, "4711")?;
    Ok("a new release on new volumes has the states of the backup".into())
}

/// Lets a player do a deed, which [`start_restored`] can look for.
pub fn do_deed(reader: &Reader<'_>, deed: &str) -> Result<String> {
    reader
        .runs(&format!(r#"milletctl grain call realm.Player/999999999 Deed '{{"deed":"{deed}","gold":1}}'"#))
}

/// Restores `game.backup` into the same place, as docs/operate/restore.md has it, and looks for a deed.
fn restore(stage: &Stage<'_>, deed: &str) -> Result<()> {
    let reader = &stage.reader;
    reader.runs("helm uninstall game; kubectl delete pvc -l app.kubernetes.io/instance=game")?;
    reader.follows(MOVING, ON_KUBERNETES, 1, &[])?;
    start_restored(stage, deed)
}

/// Installs on the first member's restored volume, adds the other members, and looks for a deed.
pub fn start_restored(stage: &Stage<'_>, deed: &str) -> Result<()> {
    let reader = &stage.reader;
    (2..=3).try_for_each(|block| reader.follows(MOVING, ON_KUBERNETES, block, &[]).map(drop))?;
    stage.is_well()?;
    let deeds = reader.runs("milletctl grain call realm.Player/999999999 Ledger")?;
    ensure!(deeds.contains(deed), "the deed {deed} is lost: {deeds}");
    Ok(())
}
