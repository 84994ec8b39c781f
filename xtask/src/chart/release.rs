//! One release of the chart at a real API server, as helm and kubectl show it.

use anyhow::{Result, ensure};
use millet_process::{Process, piped};
use serde_json::Value;

use crate::control_plane::Cluster;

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
        let mut helm = Process::start(piped(&mut command))?;
        let (said, [_, warned]) = (helm.finish()?, helm.output());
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
