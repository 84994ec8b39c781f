//! The chart at a real API server with its controllers (`control_plane`), without machines: pods are made and never
//! started.

use std::{path::Path, thread, time::Instant};

use anyhow::{Context, Result};

use super::{lives, sets};
use crate::control_plane::Cluster;

/// helm 3 beside helm 4: they hand objects over in different ways.
const HELM_3: &str = "target/kubernetes/helm3/bin/helm";

/// Runs inside (`apart`); true if nothing is wrong.
pub fn run(root: &Path, dir: &Path, is_quick: bool) -> Result<bool> {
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
        let lives = scope.spawn(|| super::report("lives", || lives::all(root, &cluster, &helms, is_quick)));
        let sets = super::report("sets", || sets::all(&cluster, &helms, is_quick));
        lives.join().is_ok_and(|passed| passed) && sets
    }))
}
