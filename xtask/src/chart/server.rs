//! The chart at a real API server with its controllers (`kubernetes::cluster`), without machines: pods are made and never
//! started.

use std::{path::Path, thread, time::Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{lives, sets};
use crate::kubernetes::cluster::{Cluster, finished};

/// helm 3 beside helm 4: they hand objects over in different ways.
const HELM_3: &str = "target/kubernetes/helm3/bin/helm";

/// Runs inside (`kubernetes::apart`); true if nothing is wrong.
pub fn run(root: &Path, dir: &Path) -> Result<bool> {
    let start = Instant::now();
    let cluster = Cluster::start(root, dir)?;
    cluster.apply("default", include_str!("operators.yaml")).context("kinds of operators")?;
    println!(
        "chart: {:<9} ok      {:>5.1} s  a real API server and its controllers",
        "server",
        start.elapsed().as_secs_f64()
    );
    let mut helms = vec!["helm".to_owned()];
    if root.join(HELM_3).is_file() {
        helms.push(root.join(HELM_3).display().to_string());
    }
    // Helm and the API server wait for each other often enough: both kinds at a time.
    Ok(thread::scope(|scope| {
        let lives = scope.spawn(|| super::report("lives", || lives::all(root, &cluster, &helms)));
        let sets = super::report("sets", || sets::all(&cluster, &helms));
        lives.join().is_ok_and(|passed| passed) && sets
    }))
}

/// A release `game` in a namespace of its own, where Pod Security `restricted` is enforced.
pub struct Release<'a> {
    /// The cluster that it is installed in.
    pub cluster: &'a Cluster,
    helm: &'a str,
    namespace: String,
}

impl<'a> Release<'a> {
    /// Makes the namespace.
    pub fn new(cluster: &'a Cluster, helm: &'a str, namespace: &str) -> Result<Self> {
        let levels =
            ["enforce", "warn", "audit"].map(|mode| format!("pod-security.kubernetes.io/{mode}: restricted"));
        let yaml = format!(
            "{{ apiVersion: v1, kind: Namespace, metadata: {{ name: {namespace}, labels: {{ {} }} }} }}",
            levels.join(", ")
        );
        cluster.apply("default", &yaml)?;
        Ok(Self { cluster, helm, namespace: namespace.to_owned() })
    }

    /// Runs helm, which may not even warn.
    pub fn helm(&self, arguments: &[&str]) -> Result<String> {
        let mut command = self.cluster.command(self.helm);
        command.args(["--namespace", &self.namespace]).args(arguments);
        let output = command.output().context("helm")?;
        let said = finished(&command, &output)?;
        let warned = String::from_utf8_lossy(&output.stderr);
        ensure!(warned.trim().is_empty(), "helm {} warns: {}", arguments.join(" "), warned.trim());
        Ok(said)
    }

    /// Runs kubectl in the release's namespace.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.cluster.kubectl(&[&["--namespace", &self.namespace], arguments].concat())
    }

    /// An object, or a list of them.
    pub fn get(&self, arguments: &[&str]) -> Result<Value> {
        self.cluster.get(&[&["--namespace", &self.namespace], arguments].concat())
    }
}
