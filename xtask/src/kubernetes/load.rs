//! The load: the sample's bots in a pod, who call through the service as any caller does, and reckon at the end what became
//! of every deed.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::control_plane::Cluster;

/// The name of the bots' pod.
const BOTS: &str = "bots";
/// They play, or have read everything back, by then.
const LIMIT: Duration = Duration::from_secs(120);
/// Calls a second: enough that every moment has some.
const RATE: u32 = 100;
const PLAYERS: u64 = 100;

/// What the bots report at their end.
#[derive(Deserialize, Clone, Debug, Default)]
pub struct Report {
    /// How many calls there were.
    pub calls: u64,
    unknown: u64,
    errors: u64,
    lost: u64,
    doubled: u64,
    /// How long one took at most.
    pub slowest_ms: u64,
    /// All that the bots said, with the failed calls.
    #[serde(skip)]
    said: String,
}

impl Report {
    /// An error unless every call was answered, and every deed happened once.
    pub fn is_spotless(&self) -> Result<()> {
        let failed = self.unknown + self.errors + self.lost + self.doubled;
        ensure!(failed == 0, "{failed} of {} calls failed, or their deeds:\n{}", self.calls, self.said);
        Ok(())
    }
}

/// Starts them; returns when they play. Each load has heroes of its own, the `nth` ones.
pub fn start(cluster: &Cluster, nth: u64) -> Result<()> {
    let first = nth * PLAYERS * 10;
    let yaml = format!(
        r#"apiVersion: v1
kind: Pod
metadata: {{ name: {BOTS} }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{ runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, seccompProfile: {{ type: RuntimeDefault }} }}
  containers:
    - name: bots
      image: localhost/my-grains:1
      command: [my-grains, bots, --json, --api, "game-millet.default.svc.cluster.local:7401", --ca, /tls/ca.crt, --token-file, /token/token,
        --players, "{PLAYERS}", --rate, "{RATE}", --seconds, "3600", --first, "{first}"]
      securityContext: {{ allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {{ drop: [ALL] }} }}
      volumeMounts: [{{ name: tls, mountPath: /tls }}, {{ name: token, mountPath: /token }}]
  volumes:
    - {{ name: tls, secret: {{ secretName: game-millet-tls, defaultMode: 0440, items: [{{ key: ca.crt, path: ca.crt }}] }} }}
    - {{ name: token, secret: {{ secretName: game-tools, defaultMode: 0440 }} }}
"#
    );
    cluster.apply("default", &yaml)?;
    cluster.until("the bots", LIMIT, || {
        let said = cluster.kubectl(&["logs", BOTS]).unwrap_or_default();
        ensure!(phase(cluster)? != "Failed", "the bots ended: {said}");
        Ok(said.contains("the bots play"))
    })
}

fn phase(cluster: &Cluster) -> Result<String> {
    cluster.kubectl(&["get", "pod", BOTS, "-o", "jsonpath={.status.phase}"])
}

/// Ends the load, and returns the reckoning.
pub fn end(cluster: &Cluster) -> Result<Report> {
    cluster.kubectl(&["exec", BOTS, "--", "sh", "-c", "kill -INT 1"])?;
    cluster.until("the bots' reckoning", LIMIT, || Ok(phase(cluster)? != "Running"))?;
    let said = cluster.kubectl(&["logs", BOTS])?;
    cluster.kubectl(&["delete", "pod", BOTS, "--now"])?;
    let last = said.lines().last().unwrap_or_default();
    let report: Report = serde_json::from_str(last).with_context(|| format!("no report: {said}"))?;
    Ok(Report { said, ..report })
}
