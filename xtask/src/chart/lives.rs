//! Lives of releases at a real API server, by each helm: what an upgrade, a rollback or a shrink may not do. Nothing runs
//! here, so the check before an upgrade, which is a pod, is left out.

use std::{path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{
    release::Release,
    render::{ARCHIVE, BACKUP},
    sets::templates,
};
use crate::{control_plane::Cluster, skew};

/// What the autoscaler or a controller does is done by then.
const DONE: Duration = Duration::from_secs(60);
const WORKERS: &str = "game-millet-worker";
const CERTIFICATE: &str = "game-millet-tls";

type Life = (&'static str, fn(&Release<'_>, &str) -> Result<()>);

/// Names of those that need the published chart begin so.
const PUBLISHED: &str = "published";
const LIVES: [Life; 9] = [
    ("scaler", an_autoscaler_that_is_turned_on_ends_no_worker),
    ("born-scaled", a_rollback_leaves_the_number_to_the_autoscaler),
    ("certificate", a_rollback_leaves_the_certificate),
    ("shrink", members_that_may_vote_are_not_lost),
    ("by-hand", a_change_by_hand_can_be_overruled),
    ("to-tls", the_check_speaks_plaintext_to_nodes_without_tls),
    ("backups", the_volume_of_backups_outlives_a_restore),
    (PUBLISHED, a_release_of_the_published_chart_goes_on),
    ("published-values", values_of_the_published_chart_are_reused),
];

/// Lives through them, by each helm or by the first.
pub fn all(root: &Path, cluster: &Cluster, helms: &[String], is_quick: bool) -> Result<String> {
    let helms = if is_quick { &helms[..1] } else { helms };
    let old = skew::published_chart(root, &cluster.dir).map(|chart| chart.display().to_string());
    if let Err(e) = &old {
        // Nobody can install that.
        println!("SKIPPED chart: the life of a published release: {e:#}");
    }
    let mut wrong = Vec::new();
    for (n, helm) in helms.iter().enumerate() {
        for (name, life) in LIVES {
            let Some(old) = old.as_deref().ok().or((!name.starts_with(PUBLISHED)).then_some("")) else {
                continue;
            };
            let release = Release::new(cluster, helm, &format!("{name}-{n}"))?;
            if let Err(e) = life(&release, old) {
                wrong.push(format!("{name}, {helm}: {e:#}"));
            }
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(format!("{} releases, each by {} versions of helm", LIVES.len(), helms.len()))
}

fn replicas(release: &Release<'_>, set: &str) -> Result<u64> {
    release.get(&["statefulset", set])?["spec"]["replicas"].as_u64().context("a set without replicas")
}

/// As the autoscaler does it.
fn scale(release: &Release<'_>, count: u64) -> Result<()> {
    release.kubectl(&["scale", "statefulset", WORKERS, &format!("--replicas={count}")]).map(drop)
}

fn upgrade(release: &Release<'_>, values: &str) -> Result<String> {
    upgrade_with(release, &[], values)
}

fn upgrade_with(release: &Release<'_>, flags: &[&str], values: &str) -> Result<String> {
    release.helm(&[&["upgrade", "game", "helm/millet", "--no-hooks", "--set", values], flags].concat())
}

fn an_autoscaler_that_is_turned_on_ends_no_worker(release: &Release<'_>, _: &str) -> Result<()> {
    release.helm(&["install", "game", "helm/millet", "--set", "mode=split,workers.replicas=6"])?;
    let scaled = "mode=split,workers.replicas=6,workers.autoscaling.enabled=true";
    upgrade(release, scaled)?;
    let left = replicas(release, WORKERS)?;
    ensure!(left == 6, "{left} of 6 workers are left");
    for count in [8, 5] {
        scale(release, count)?;
        upgrade(release, scaled)?;
        let left = replicas(release, WORKERS)?;
        ensure!(left == count, "an upgrade makes {left} workers of {count}");
    }
    Ok(())
}

fn a_rollback_leaves_the_number_to_the_autoscaler(release: &Release<'_>, _: &str) -> Result<()> {
    let scaled = "mode=split,workers.autoscaling.enabled=true";
    release.helm(&["install", "game", "helm/millet", "--set", scaled])?;
    release.cluster.until("the fewest workers", DONE, || Ok(replicas(release, WORKERS)? == 3))?;
    upgrade(release, &format!("{scaled},image.tag=v2"))?;
    scale(release, 9)?;
    release.helm(&["rollback", "game", "1", "--no-hooks"])?;
    let left = replicas(release, WORKERS)?;
    ensure!(left == 9, "a rollback makes {left} workers of 9");
    Ok(())
}

fn key(release: &Release<'_>) -> Result<Value> {
    Ok(release.get(&["secret", CERTIFICATE])?["data"]["tls.key"].clone())
}

/// As docs/operate/certificates.md says it.
fn replace_certificate(release: &Release<'_>) -> Result<Value> {
    let old = key(release)?;
    release.kubectl(&["delete", "secret", CERTIFICATE])?;
    release.helm(&["upgrade", "game", "helm/millet", "--set", "preUpgradeCheck=false"])?;
    let new = key(release)?;
    ensure!(!new.is_null() && new != old, "the certificate is not replaced");
    Ok(new)
}

fn a_rollback_leaves_the_certificate(release: &Release<'_>, _: &str) -> Result<()> {
    release.helm(&["install", "game", "helm/millet"])?;
    let first = key(release)?;
    upgrade(release, "image.tag=v2")?;
    ensure!(key(release)? == first, "an upgrade makes another certificate");
    let second = replace_certificate(release)?;
    upgrade(release, "image.tag=v3")?;
    release.helm(&["rollback", "game", "1", "--no-hooks"])?;
    ensure!(key(release)? == second, "a rollback brings back a certificate that was replaced");
    Ok(())
}

fn members_that_may_vote_are_not_lost(release: &Release<'_>, _: &str) -> Result<()> {
    release.helm(&["install", "game", "helm/millet", "--set", "replicas=5"])?;
    let refused = upgrade(release, "replicas=3").err().map(|e| e.to_string()).unwrap_or_default();
    ensure!(refused.contains("replicas goes from 5 to 3"), "members can be lost by an upgrade: {refused}");
    upgrade(release, "replicas=3,allowShrink=true")?;
    ensure!(replicas(release, "game-millet")? == 3, "allowShrink=true does nothing");
    Ok(())
}

/// As docs/operate/rolling-upgrade.md says it. helm 3 overrules it unasked.
fn a_change_by_hand_can_be_overruled(release: &Release<'_>, _: &str) -> Result<()> {
    let values = "mode=split,workers.replicas=4";
    release.helm(&["install", "game", "helm/millet", "--set", values])?;
    scale(release, 2)?;
    if let Err(refused) = upgrade(release, values) {
        ensure!(refused.to_string().contains("conflict with \"kubectl\""), "{refused}");
        upgrade_with(release, &["--force-conflicts"], values)?;
    }
    ensure!(replicas(release, WORKERS)? == 4, "the change by hand stays");
    Ok(())
}

/// The upgrade that turns TLS on is checked against nodes that have none yet.
fn the_check_speaks_plaintext_to_nodes_without_tls(release: &Release<'_>, _: &str) -> Result<()> {
    release.helm(&["install", "game", "helm/millet", "--set", "tls.enabled=false"])?;
    for nodes_have_tls in [false, true] {
        upgrade(release, "tls.enabled=true")?;
        let hooks = release.helm(&["get", "hooks", "game"])?;
        let check =
            hooks.split("\n---").find(|hook| hook.contains("name: game-millet-check")).context("no check")?;
        ensure!(check.contains(CERTIFICATE) == nodes_have_tls, "nodes have TLS: {nodes_have_tls}; {check}");
    }
    Ok(())
}

/// docs/operate/restore.md uninstalls, deletes the release's volumes by their label, and installs again.
fn the_volume_of_backups_outlives_a_restore(release: &Release<'_>, _: &str) -> Result<()> {
    let install = || -> Result<Value> {
        release.helm(&["install", "game", "helm/millet", "--set", BACKUP])?;
        Ok(release.get(&["pvc", "game-millet-backup"])?["metadata"].take())
    };
    let first = install()?;
    release.helm(&["uninstall", "game"])?;
    release.kubectl(&["delete", "pvc", "-l", "app.kubernetes.io/instance=game", "--wait=false"])?;
    let second = install()?;
    let is_kept = second["uid"] == first["uid"] && second["deletionTimestamp"].is_null();
    ensure!(is_kept, "a restore deletes the backups");
    Ok(())
}

/// With `--reuse-values` helm reads no default of the new chart.
fn values_of_the_published_chart_are_reused(release: &Release<'_>, old: &str) -> Result<()> {
    let reuse = |values: &str| upgrade_with(release, &["--reuse-values"], values);
    release.helm(&["install", "game", old])?;
    reuse("")?;
    let members = templates(release)?;
    reuse("gateway.enabled=true")?;
    ensure!(replicas(release, "game-millet-gateway")? == 2, "there are not two gateways");
    ensure!(templates(release)?.starts_with(&members), "turning gateways on restarts the members");
    let values = format!(
        "{BACKUP},{ARCHIVE},monitoring.rules=true,gateway.enabled=true,gateway.autoscaling.enabled=true,\
         gateway.service.type=NodePort"
    );
    reuse(&values)?;
    let reused = release.helm(&["get", "manifest", "game"])?;
    upgrade(release, &values)?;
    let is_same = release.helm(&["get", "manifest", "game"])? == reused;
    ensure!(
        is_same,
        "values.yaml has a default that reused values lack; see the defaults in templates/_*.tpl"
    );
    Ok(())
}

/// Nothing but the pods' own template may differ: what cannot be changed would stop the upgrade.
fn a_release_of_the_published_chart_goes_on(release: &Release<'_>, old: &str) -> Result<()> {
    let values = "mode=split,workers.replicas=4";
    release.helm(&["install", "game", old, "--set", values])?;
    let first = key(release)?;
    upgrade(release, values)?;
    ensure!(key(release)? == first, "an upgrade makes another certificate");
    release.helm(&["rollback", "game", "1", "--no-hooks"])?;
    ensure!(key(release)? == first, "a rollback makes another certificate");
    upgrade(release, &format!("{values},workers.autoscaling.enabled=true"))?;
    let left = replicas(release, WORKERS)?;
    ensure!(left == 4, "{left} of 4 workers are left");
    let second = replace_certificate(release)?;
    upgrade(release, values)?;
    ensure!(key(release)? == second, "an upgrade after that makes another certificate");
    // Its earlier revisions hold the old key, until they are removed as the page says.
    release.kubectl(&["delete", "secret", "-l", "owner=helm,name=game,status=superseded"])?;
    let back = release.helm(&["rollback", "game", "1", "--no-hooks"]);
    ensure!(back.is_err() && key(release)? == second, "a rollback brings back the old key");
    Ok(())
}
