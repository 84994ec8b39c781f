//! The cluster and the reader that all acts share.

use std::time::Duration;

use anyhow::{Context, Result};

use super::{
    load::{self, Report},
    machine::Machine,
    pages::Reader,
};
use crate::control_plane::Cluster;

/// Pods are ready by then, whatever has happened to them.
pub const READY: Duration = Duration::from_secs(300);

/// Who plays, and where.
pub struct Stage<'a> {
    pub cluster: &'a Cluster,
    pub reader: Reader<'a>,
    pub machines: Vec<Machine>,
    /// Loads so far.
    pub loads: u64,
}

impl Stage<'_> {
    /// What there is to see where an act has failed.
    pub fn scene(&self) -> String {
        let asked: [&[&str]; 5] = [
            &["get", "pods", "--all-namespaces", "-o", "wide"],
            &["get", "events", "--sort-by=.lastTimestamp", "--field-selector=type=Warning"],
            &["logs", "--selector=millet/node=true", "--prefix", "--tail=60"],
            &["logs", "--selector=app.kubernetes.io/component=check", "--prefix", "--tail=15"],
            &["logs", "--selector=app.kubernetes.io/component=archive", "--prefix", "--tail=30"],
        ];
        let say = |words: &&[&str]| self.cluster.kubectl(words).unwrap_or_else(|e| format!("{e:#}"));
        let said = asked.iter().map(say).collect::<Vec<_>>().join("\n");
        // The sample's nodes also say once a second how they are.
        said.lines().filter(|line| !line.contains(r#"{"line":"stats""#)).collect::<Vec<_>>().join("\n")
    }

    /// Lets bots play meanwhile: every call must be answered, and every deed happen once.
    pub(super) fn under_load(&mut self, act: impl FnOnce(&mut Self) -> Result<()>) -> Result<Report> {
        self.loads += 1;
        load::start(self.cluster, self.loads)?;
        let done = act(self);
        let report = load::end(self.cluster);
        done?;
        let report = report?;
        report.is_spotless()?;
        Ok(report)
    }

    pub(super) fn version(&self, tag: &str) -> Result<()> {
        let image = format!("{{ repository: localhost/my-grains, tag: \"{tag}\" }}");
        self.reader.changes("image", &image)
    }

    /// A field of a pod, by its JSONPath.
    pub(super) fn pod(&self, name: &str, field: &str) -> Result<String> {
        self.cluster.kubectl(&["get", "pod", name, "-o", &format!("jsonpath={{{field}}}")])
    }

    pub(super) fn image(&self) -> Result<String> {
        self.pod("game-millet-0", ".spec.containers[0].image")
    }

    pub(super) fn all_ready(&self) -> Result<()> {
        let limit = format!("--timeout={}s", READY.as_secs());
        self.cluster.kubectl(&["rollout", "status", "statefulset/game-millet", &limit]).map(drop)
    }

    /// Fails unless `milletctl check` passes.
    pub fn is_well(&self) -> Result<()> {
        self.reader.runs("milletctl check cluster --wait 60; milletctl check meta").map(drop)
    }

    /// The id of the member in a pod.
    pub(super) fn member(&self, pod: &str) -> Result<String> {
        let said = self.reader.runs("milletctl status -o json")?;
        let status: serde_json::Value = serde_json::from_str(&said).context("milletctl status")?;
        let members = status["members"].as_array().context("members")?;
        let of = |member: &&serde_json::Value| {
            member["addr"].as_str().is_some_and(|addr| addr.starts_with(&format!("{pod}.")))
        };
        let id = &members.iter().find(of).with_context(|| format!("no member is {pod}"))?["id"];
        Ok(id.as_str().map_or_else(|| id.to_string(), str::to_owned))
    }
}
