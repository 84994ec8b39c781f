//! A real S3 server with one bucket: SeaweedFS.

use std::{
    fs,
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use millet_testkit::process::{Node, fed, free_ports, signal};

use crate::cluster::within;

/// Where .ci/install puts it.
const PROGRAM: &str = "target/clients/seaweedfs/bin/weed";
/// Each listens on two ports.
const PARTS: [&str; 4] = ["master", "volume", "filer", "s3"];
const CREDENTIALS: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "archiver"), ("AWS_SECRET_ACCESS_KEY", "open-sesame")];
/// On a busy machine.
const START_LIMIT: Duration = Duration::from_secs(120);

/// The archive's place in the bucket.
pub(super) const URL: &str = "s3://saves/game";

/// It ends when this is dropped.
pub(super) struct S3 {
    server: Node,
    address: String,
    /// The sockets that it leaves among the temporary files.
    litter: Vec<PathBuf>,
}

impl S3 {
    pub async fn start(dir: &Path) -> Result<Self> {
        let program =
            Path::new(PROGRAM).canonicalize().context("SeaweedFS is not installed; run .ci/install")?;
        let (data, addresses) = (dir.join("s3"), free_ports(2 * PARTS.len())?);
        fs::create_dir_all(&data)?;
        let ports = Vec::from_iter(addresses.iter().filter_map(|address| address.rsplit(':').next()));
        let (mut command, mut litter) = (Command::new(&program), Vec::new());
        command.args(["server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false"]);
        command.args(["-master.electionTimeout=1s", "-master.volumeSizeLimitMB=1024", "-volume.max=32"]);
        command.args([
            "-s3",
            "-s3.port.iceberg=0",
            "-filer.localSocket=filer.sock",
            "-s3.localSocket=s3.sock",
        ]);
        for (part, [http, grpc]) in PARTS.iter().zip(ports.as_chunks().0) {
            command.args([format!("-{part}.port={http}"), format!("-{part}.port.grpc={grpc}")]);
            litter.push(std::env::temp_dir().join(format!("seaweedfs-{part}-grpc-{grpc}.sock")));
        }
        let s3 = Self { server: Node::new("s3", dir.join("s3.log")), address: addresses[6].clone(), litter };
        s3.server.start(command.envs(CREDENTIALS).current_dir(&data).stdin(Stdio::null()), |_| ())?;
        let listens = within(START_LIMIT, || TcpStream::connect(&s3.address).is_ok()).await;
        ensure!(listens, "the S3 server has not started:\n{}", s3.server.log_tail());
        let master = format!("-master={}.{}", addresses[0], ports[1]);
        fed(Command::new(program).args(["shell", &master]), "s3.bucket.create -name saves\n")?;
        Ok(s3)
    }

    /// What leads `milletctl` to it.
    pub fn variables(&self) -> impl Iterator<Item = (&'static str, String)> {
        let fixed = CREDENTIALS.into_iter().chain([("AWS_ALLOW_HTTP", "true"), ("AWS_REGION", "us-east-1")]);
        fixed
            .map(|(name, value)| (name, value.into()))
            .chain([("AWS_ENDPOINT", format!("http://{}", self.address))])
    }

    /// While it is away, it takes connections and answers nothing.
    pub fn set_away(&self, is_away: bool) -> Result<()> {
        Ok(signal(self.server.pid()?, if is_away { "STOP" } else { "CONT" })?)
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        self.litter.iter().for_each(|socket| drop(fs::remove_file(socket)));
    }
}
