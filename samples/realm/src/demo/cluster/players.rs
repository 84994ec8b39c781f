//! Gives the demo's nodes to the checker of `realm players`, `realm idle` and `realm logins`, which is `proof/players`.

use std::path::Path;

use anyhow::{Context, Result};
use millet::world::process;
use millet_process::Layout;

use super::{Cluster, this_program};

impl millet_players::Cluster for Cluster {
    fn start(dir: &Path, roles: &[&str], flags: &[String], has_launcher: bool) -> Result<Self> {
        let mut cluster = Self::plan(dir, roles.len(), this_program()?, has_launcher)?;
        cluster.members = roles.iter().filter(|roles| roles.contains("meta")).count();
        for (i, roles) in roles.iter().enumerate() {
            let own =
                ["--players", "--roles", roles, "--client", &cluster.layout.gateways[i]].map(String::from);
            cluster.flags[i] = [&own, flags].concat();
            cluster.spawn(i)?;
        }
        Ok(cluster)
    }

    fn layout(&self) -> &Layout {
        &self.layout
    }

    fn spawn(&mut self, node: usize) -> Result<()> {
        Cluster::spawn(self, node)
    }

    async fn until_ready(&self, node: usize) -> Result<()> {
        Cluster::until_ready(self, node).await
    }

    async fn kill(&mut self, node: usize) -> Result<()> {
        Cluster::kill(self, node).await
    }

    async fn leave(&mut self, node: usize) -> Result<()> {
        self.terminate(node)?;
        self.until_gone(node).await
    }

    fn set_paused(&self, node: usize, is_paused: bool) -> Result<()> {
        Ok(self.heard.lock().process(node)?.set_paused(is_paused)?)
    }

    fn resident_bytes(&self, node: usize) -> Result<u64> {
        let pid = self.heard.lock().pids[node];
        process::resident_bytes(pid).context("reading a node's memory")
    }
}
