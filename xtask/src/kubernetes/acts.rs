//! What users do, in order: each act follows a page and checks what it promises.

use anyhow::{Context, Result, ensure};

use super::{
    archive, backups,
    load::Report,
    stage::{READY, Stage},
};
use crate::skew;

const UPGRADE: &str = "docs/operate/rolling-upgrade.md";
const CERTIFICATES: &str = "docs/operate/certificates.md";
const SCALING: &str = "docs/operate/scaling.md";
const MEMBER: &str = "docs/operate/lose-a-member.md";

/// An act's name, whether the quick form has it, and what it does; it returns what was seen.
pub type Act = (&'static str, bool, fn(&mut Stage<'_>) -> Result<String>);

/// In this order: an act begins with what the one before has left.
pub const ACTS: [Act; 14] = [
    // Instead of all others.
    ("published", false, published),
    ("install", true, install),
    ("upgrade", true, upgrade),
    ("again", false, upgrade_again),
    ("drain", false, drain),
    ("scale", false, scale),
    ("way-back", false, way_back),
    ("certificate", false, certificate),
    ("machine", false, dead_machine),
    ("disk", false, lost_disk),
    ("backups", false, backups::scheduled),
    ("move", false, backups::moved),
    ("archive", false, archive::cluster_is_gone),
    // The last one, because it leaves values that the cluster has refused.
    ("build-check", false, build_check),
];

fn seen(report: &Report) -> String {
    format!("0 of {} calls failed, the slowest took {} ms", report.calls, report.slowest_ms)
}

fn install(stage: &mut Stage<'_>) -> Result<String> {
    let page = "docs/deploy.md";
    stage.reader.writes(page, "game.yaml")?;
    stage.reader.follows(page, "## The chart", 0, &[])?;
    stage.reader.follows(page, "## The chart", 1, &[])?;
    stage.reader.runs("helm test game")?;
    let ends = stage.reader.follows(CERTIFICATES, "**When does it expire?**", 0, &[])?;
    ensure!(ends.matches("notAfter=").count() == 2, "{CERTIFICATES} tells no two ends: {ends}");
    Ok("docs/deploy.md word for word, and helm test".into())
}

/// A release of the chart and the build that were published last goes on with these.
fn published(stage: &mut Stage<'_>) -> Result<String> {
    let page = "docs/deploy.md";
    let chart = skew::published_chart(stage.reader.root(), &stage.cluster.dir)?;
    stage.reader.writes(page, "game.yaml")?;
    stage.version("0")?;
    stage.reader.uses(&chart)?;
    stage.reader.follows(page, "## The chart", 0, &[])?;
    stage.reader.follows(page, "## The chart", 1, &[])?;
    stage.reader.uses(&stage.reader.root().join("helm/millet"))?;
    let report = upgraded(stage, "1")?;
    stage.is_well()?;
    Ok(seen(&report))
}

/// From a tag to the other one: all pods are replaced.
fn upgraded(stage: &mut Stage<'_>, tag: &str) -> Result<Report> {
    stage.version(tag)?;
    stage.under_load(|stage| {
        stage.reader.runs("rm -f before-upgrade.backup")?;
        stage.reader.follows(UPGRADE, "", 0, &[]).map(drop)
    })
}

fn upgrade(stage: &mut Stage<'_>) -> Result<String> {
    upgraded(stage, "2").map(|report| seen(&report))
}

fn upgrade_again(stage: &mut Stage<'_>) -> Result<String> {
    let reports = [upgraded(stage, "1")?, upgraded(stage, "2")?];
    Ok(format!("twice: {}; {}", seen(&reports[0]), seen(&reports[1])))
}

fn drain(stage: &mut Stage<'_>) -> Result<String> {
    let report = stage.under_load(|stage| {
        let machine = stage.pod("game-millet-1", ".spec.nodeName")?;
        // The bots may be there too; they are no part of this.
        let others = "--pod-selector=app.kubernetes.io/instance=game";
        stage.cluster.kubectl(&[
            "drain",
            &machine,
            "--delete-emptydir-data",
            "--ignore-daemonsets",
            others,
        ])?;
        stage.all_ready()?;
        stage.cluster.kubectl(&["uncordon", &machine]).map(drop)
    })?;
    stage.is_well()?;
    Ok(seen(&report))
}

fn scale(stage: &mut Stage<'_>) -> Result<String> {
    let image = stage.image()?;
    let report = stage.under_load(|stage| {
        stage.reader.changes("replicas", "5")?;
        stage.reader.follows(SCALING, "## From three members to five", 0, &[])?;
        stage.is_well()?;
        // As long as they vote, their pods may not go.
        stage.reader.changes("replicas", "3")?;
        let early = "helm upgrade game helm/millet -f game.yaml --set allowShrink=true --timeout 60s";
        ensure!(stage.reader.runs(early).is_err(), "pods of voting members can be taken away");
        for pod in ["game-millet-4", "game-millet-3"] {
            let id = stage.member(pod)?;
            stage.reader.follows(SCALING, "## From five members to three", 0, &[("ID", &id)])?;
        }
        stage.reader.follows(SCALING, "## From five members to three", 1, &[]).map(drop)
    })?;
    stage.is_well()?;
    ensure!(stage.image()? == image, "scaling has taken the upgrade to {image} back");
    Ok(format!("3 to 5 to 3 members: {}", seen(&report)))
}

/// A version whose image is nowhere: the check stops it; without the check the rollout hangs, and the page leads back,
/// in both of its ways.
fn way_back(stage: &mut Stage<'_>) -> Result<String> {
    let report = stage.under_load(|stage| {
        let status: serde_json::Value =
            serde_json::from_str(&stage.reader.runs("helm status game -o json")?)?;
        stage.version("missing")?;
        let checked = "helm upgrade game helm/millet -f game.yaml --timeout 20s";
        ensure!(stage.reader.runs(checked).is_err(), "an image that is nowhere passes the check");
        hung_rollout(stage)?;
        stage.reader.runs(&format!("helm rollback game {}", status["version"]))?;
        stage.all_ready()?;
        hung_rollout(stage)?;
        stage.version("2")?;
        stage.reader.follows(UPGRADE, "**If a pod does not get ready.**", 0, &[]).map(drop)
    })?;
    stage.is_well()?;
    Ok(format!("an upgrade to an image that is nowhere, and back: {}", seen(&report)))
}

fn hung_rollout(stage: &Stage<'_>) -> Result<()> {
    stage.reader.runs("helm upgrade game helm/millet -f game.yaml --no-hooks")?;
    let waiting = ".status.containerStatuses[0].state.waiting.reason";
    stage.cluster.until("a pod without its image", READY, || {
        Ok(stage.pod("game-millet-2", waiting).unwrap_or_default().contains("ImagePull"))
    })
}

fn certificate(stage: &mut Stage<'_>) -> Result<String> {
    stage.reader.follows(CERTIFICATES, "`generated` certificates", 0, &[])?;
    stage.all_ready()?;
    stage.is_well()?;
    Ok("replaced, with its authority".into())
}

fn dead_machine(stage: &mut Stage<'_>) -> Result<String> {
    let name = stage.pod("game-millet-1", ".spec.nodeName")?;
    let at = stage.machines.iter().position(|machine| machine.name() == name).context("its machine")?;
    stage.machines.remove(at).kill()?;
    let ready = r#"jsonpath={.status.conditions[?(@.type=="Ready")].status}"#;
    stage.cluster.until("the machine to be missed", READY, || {
        Ok(stage.cluster.kubectl(&["get", "node", &name, "-o", ready])? != "True")
    })?;
    stage.reader.follows(MEMBER, "## On Kubernetes", 0, &[("MACHINE", &name)])?;
    stage.cluster.until("its pod elsewhere", READY, || {
        let now = stage.pod("game-millet-1", ".spec.nodeName").unwrap_or_default();
        Ok(!now.is_empty() && now != name)
    })?;
    stage.all_ready()?;
    stage.is_well()?;
    Ok(format!("{name} is off for good; its member went on elsewhere with its disk"))
}

fn lost_disk(stage: &mut Stage<'_>) -> Result<String> {
    let id = stage.member("game-millet-2")?;
    stage.reader.follows(MEMBER, "## On Kubernetes", 1, &[("ID", &id), ("millet-N", "millet-2")])?;
    stage.all_ready()?;
    stage.is_well()?;
    Ok("a member without its disk is replaced".into())
}

/// The chart's hook passes a build with more types, and stops one that has lost them (docs/changing.md).
fn build_check(stage: &mut Stage<'_>) -> Result<String> {
    let (reader, upgrade) = (&stage.reader, "helm upgrade game helm/millet -f game.yaml");
    reader.changes("buildCheck", "[my-grains, check]")?;
    reader.changes("pod", r#"{ env: [{ name: REALM_PLAYERS, value: "true" }] }"#)?;
    reader.runs(upgrade)?;
    stage.all_ready()?;
    let template = || reader.runs("kubectl get statefulset game-millet -o jsonpath='{.spec.template}'");
    let before = template()?;
    reader.changes("pod", "{}")?;
    ensure!(reader.runs(upgrade).is_err(), "a build without the players' types passes the check");
    let log = reader.runs("kubectl logs job/game-millet-build-check")?;
    let finding = log.lines().find(|line| line.starts_with("breaking") && line.contains("game.Avatar"));
    ensure!(template()? == before, "the refused upgrade has changed the pods");
    Ok(format!("stopped for {:?}", finding.with_context(|| format!("the log names no lost type: {log}"))?))
}
