//! The act in which the cluster is lost, and comes back from its encrypted archive in a real S3 server.

use std::{
    fs::{self, File},
    net::TcpStream,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use millet_process::{Process, fed};

use super::{backups, stage::Stage};
use crate::{
    apart,
    chart::ARCHIVER_SERIES,
    control_plane::{Cluster, LAN},
};

const RUNBOOK: &str = "docs/operate/cluster-is-gone.md";
/// Where .ci/install puts SeaweedFS.
const SEAWEEDFS: &str = "target/clients/seaweedfs/bin";
const S3_PORT: u16 = 8333;
const BUCKET: &str = "saves";
const CREDENTIALS: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "archiver"), ("AWS_SECRET_ACCESS_KEY", "open-sesame")];
/// The archiver's metrics, by the service that Prometheus uses.
const METRICS: &str = "/api/v1/namespaces/default/services/game-millet-archive:metrics/proxy/metrics";
/// The server is up by then, or the archiver has caught up. DNS may name the members of before for 30 s.
const LIMIT: Duration = Duration::from_secs(120);

/// Turns the archiver on, deletes the release and its volumes, and follows the runbook.
pub fn cluster_is_gone(stage: &mut Stage<'_>) -> Result<String> {
    let (cluster, reader) = (stage.cluster, &stage.reader);
    let programs = reader.root().join(SEAWEEDFS);
    if !programs.join("weed").exists() {
        ensure!(apart::skipped("kubernetes: archive", "seaweedfs"), "seaweedfs is needed");
        return Ok("has not run".into());
    }
    let _server = start_s3(cluster, &programs)?;
    let (url, key) =
        (format!("s3://{BUCKET}/game"), reader.runs("milletctl archive keygen --to archive.key")?);
    let recipients = format!("recipients: [{}]", key.trim());
    reader.changes(
        "archive",
        &format!(r#"{{ enabled: true, url: "{url}", secret: game-bucket, {recipients} }}"#),
    )?;
    reader.runs("helm upgrade game helm/millet -f game.yaml --no-hooks")?;

    let [lag, restorable, base_age] = ARCHIVER_SERIES;
    let has_base = || Ok(gauge(cluster, restorable).is_some_and(|value| value > 0.0));
    cluster.until("the first base", LIMIT, has_base)?;
    gauge(cluster, base_age).with_context(|| format!("the archiver has no {base_age}"))?;
    // The base lacks this deed, so the restore needs the log.
    backups::do_deed(reader, "4712")?;
    let done = Instant::now();
    cluster.until("the deed to be archived", LIMIT, || {
        // A second more, in case the gauge is rounded down.
        let age = done.elapsed().as_secs_f64() - 1.0;
        Ok(gauge(cluster, lag).is_some_and(|lag| lag < age))
    })?;

    reader.runs(
        "helm uninstall game
         kubectl delete pod -l app.kubernetes.io/instance=game --now --ignore-not-found
         kubectl delete pvc -l app.kubernetes.io/instance=game",
    )?;
    reader.follows(RUNBOOK, "## On Kubernetes", 0, &[("URL", &url)])?;
    backups::start_restored(stage, "4712")?;
    cluster.until("a base of the restored cluster", LIMIT, has_base)?;
    Ok("a release on new volumes has a deed from the encrypted archive in S3, and archives again".into())
}

/// Starts SeaweedFS in the cluster's network, with a bucket, and makes the secret that leads to it.
fn start_s3(cluster: &Cluster, programs: &Path) -> Result<Process> {
    let dir = cluster.dir.join("s3");
    fs::create_dir_all(&dir)?;
    let log = dir.with_extension("log");
    let mut server = Command::new("unshare");
    // It leaves sockets with fixed names in /tmp, so it gets one of its own.
    server.args(["--mount", "sh", "-c", r#"mount -t tmpfs s3 /tmp && exec ./weed server "$@""#, "weed"]);
    server.args(["-ip", LAN, "-ip.bind", LAN, "-master.telemetry=false", "-master.electionTimeout=1s"]);
    server.args(["-master.volumeSizeLimitMB=64", "-volume.max=16", "-s3", "-s3.port.iceberg=0"]);
    server.arg(format!("-s3.port={S3_PORT}")).arg("-dir").arg(&dir).envs(CREDENTIALS).current_dir(programs);
    let server =
        Process::start(server.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(&log)?))?;
    let started = cluster.until("the S3 server", LIMIT, || Ok(TcpStream::connect((LAN, S3_PORT)).is_ok()));
    started.with_context(|| fs::read_to_string(&log).unwrap_or_default())?;
    let mut shell = Command::new(programs.join("weed"));
    fed(
        shell.args(["shell", &format!("-master={LAN}:9333")]),
        &format!("s3.bucket.create -name {BUCKET}\n"),
    )?;

    let credentials = CREDENTIALS.map(|(name, value)| format!("{name}: {value}")).join(", ");
    let place =
        format!(r#"AWS_ENDPOINT: "http://{LAN}:{S3_PORT}", AWS_ALLOW_HTTP: "true", AWS_REGION: us-east-1"#);
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: { name: game-bucket }";
    cluster.apply("default", &format!("{secret}\nstringData: {{ {credentials}, {place} }}\n"))?;
    Ok(server)
}

/// The value of one of the archiver's gauges; `None` while it does not answer.
fn gauge(cluster: &Cluster, name: &str) -> Option<f64> {
    let page = cluster.kubectl(&["get", "--raw", METRICS]).ok()?;
    page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}
