//! Authorities and certificates of the tests' own, and the files that nodes read them from.

use std::{fs, net::SocketAddr, path::Path, time::Duration};

use millet::{
    config::SecuritySettings,
    core::{BootTime, Clock},
    security::Security,
    world::{OsClock, World},
};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// A certificate authority that signs the tests' certificates.
pub struct Authority {
    pub pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub fn new(name: &str) -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Self { pem: params.self_signed(&key).expect("signed").pem(), issuer: Issuer::new(params, key) }
    }

    /// A certificate for `host` and its key, good until the end of `year`.
    pub fn issue(&self, host: &str, year: i32) -> (String, String) {
        self.issue_for(host, |params| params.not_after = rcgen::date_time_ymd(year, 12, 31))
    }

    /// The same, good for so long from now.
    pub fn issue_for_now(&self, host: &str, long: Duration) -> (String, String) {
        let until = Duration::from_millis(OsClock.wall_ms()) + long;
        self.issue_for(host, |params| params.not_after = rcgen::date_time_ymd(1970, 1, 1) + until)
    }

    fn issue_for(&self, host: &str, until: impl FnOnce(&mut CertificateParams)) -> (String, String) {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new([host.to_owned()]).expect("a host");
        until(&mut params);
        (params.signed_by(&key, &self.issuer).expect("signed").pem(), key.serialize_pem())
    }
}

/// A folder with the files that `[security]` names.
pub struct Files(pub tempfile::TempDir);

impl Files {
    pub fn new(authorities: &[&Authority], (cert, key): &(String, String)) -> Self {
        let files = Self(tempfile::tempdir().expect("a folder"));
        files.trust(authorities);
        files.write("cert.pem", cert);
        files.write("key.pem", key);
        files
    }

    pub fn trust(&self, authorities: &[&Authority]) {
        let all: Vec<&str> = authorities.iter().map(|a| a.pem.as_str()).collect();
        self.write("ca.pem", &all.concat());
    }

    /// Replaces a file, as Kubernetes does: whole.
    pub fn write(&self, name: &str, text: &str) {
        let part = self.0.path().join("part");
        fs::write(&part, text).expect("written");
        fs::rename(part, self.0.path().join(name)).expect("renamed");
    }

    pub fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    pub fn settings(&self) -> SecuritySettings {
        SecuritySettings {
            ca_file: self.path("ca.pem"),
            cert_file: self.path("cert.pem"),
            key_file: self.path("key.pem"),
            ..SecuritySettings::default()
        }
    }

    /// The world of somebody who dials with these.
    pub fn world(&self) -> World {
        Security::dialler(World::here(), &self.settings()).unwrap_or_else(|e| panic!("{e}"))
    }

    /// As [`Files::world`], of somebody whose clock stands in 2020, so that old certificates look good to them.
    pub fn old_world(&self) -> World {
        let world = World { clock: std::sync::Arc::new(In2020), ..World::here() };
        Security::dialler(world, &self.settings()).unwrap_or_else(|e| panic!("{e}"))
    }
}

struct In2020;

impl Clock for In2020 {
    fn boottime(&self) -> BootTime {
        OsClock.boottime()
    }
    fn monotonic(&self) -> Duration {
        OsClock.monotonic()
    }
    fn wall_ms(&self) -> u64 {
        1_590_000_000_000
    }
}

/// What a page of the admin listener answers over HTTP/1.1 and TLS.
pub async fn page(world: &World, addr: SocketAddr, path: &str, token: Option<&str>) -> String {
    let mut io = world.net.connect(&addr.to_string()).await.expect("connects");
    let shown = token.map_or_else(String::new, |t| format!("authorization: Bearer {t}\r\n"));
    let request = format!("GET {path} HTTP/1.1\r\nhost: a\r\n{shown}\r\n");
    io.write_all(request.as_bytes()).await.expect("sent");
    let mut answer = String::new();
    // Some ends of TLS connections are not said.
    let _ended = io.read_to_string(&mut answer).await;
    answer
}

/// Names of files below a folder that hold `text`.
pub fn files_with(dir: &Path, text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a folder").flatten() {
        let path = entry.path();
        if path.is_dir() {
            found.extend(files_with(&path, text));
        } else if fs::read(&path).is_ok_and(|bytes| bytes.windows(text.len()).any(|w| w == text.as_bytes())) {
            found.push(path.display().to_string());
        }
    }
    found
}
