//! Nodes of the program `retries`, and the check that each of its jobs has paid once.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use millet::client::Client;
use millet_testkit::{
    free_addresses,
    process::{Process, said},
    until_async, until_ok,
};
use serde_json::{Value, json};

/// Today's build of the program.
pub const PROGRAM: &str = env!("CARGO_BIN_EXE_retries");
pub const KINDS: [&str; 6] = ["send", "timed", "receipt", "parked", "topic", "reminder"];
/// A reminder pauses up to a minute between two tries.
pub const LIMIT: Duration = Duration::from_secs(240);

/// The folder with today's `milletctl` and `millet`.
pub fn tools() -> &'static Path {
    let folder = Path::new(PROGRAM).parent().expect("a folder");
    let are_built = ["milletctl", "millet"].iter().all(|name| folder.join(name).exists());
    assert!(are_built, "run `cargo build --workspace --bins --examples` first");
    folder
}

/// A node's folder and addresses, which outlive its processes.
pub struct Seat {
    home: PathBuf,
    name: String,
    pub peer: String,
    api: String,
    admin: String,
}

impl Seat {
    pub fn new(home: &Path, name: &str) -> Self {
        let [peer, api, admin] = free_addresses(3).try_into().expect("three");
        Self { home: home.into(), name: name.into(), peer, api, admin }
    }

    /// `label` names the build in the file of effects.
    pub fn command(&self, program: &str, label: &str) -> Command {
        let mut command = Command::new(program);
        command.arg(&self.home).arg(label).env("MILLET_NODE_DATA_DIR", self.home.join(&self.name));
        command.env("MILLET_NODE_NAME", &self.name).env("MILLET_NODE_PEER_LISTEN", &self.peer);
        command.env("MILLET_NODE_API_LISTEN", &self.api).env("MILLET_NODE_ADMIN_LISTEN", &self.admin);
        command
    }

    pub fn start(&self) -> Process {
        Process::start(&mut self.command(PROGRAM, "new")).expect("the program starts")
    }

    pub async fn call(&self, ty: &str, job: &str, method: &str, args: Value) -> Value {
        let (client, args) = (Client::connect([self.api.as_str()]).expect("an address"), args.to_string());
        let ask = async || client.call_json(ty, job, method, &args, Duration::from_secs(10)).await;
        serde_json::from_str(&until_ok(job, ask, LIMIT).await).expect("JSON")
    }

    pub fn ctl(&self, args: &[&str]) -> std::io::Result<String> {
        said(Command::new(tools().join("milletctl")).args(["--admin", &self.admin]).args(args))
    }

    /// Retries the message of a job if it is parked.
    pub fn unpark(&self, job: &str) {
        if job.starts_with("parked") {
            let _may_have_none = self.ctl(&["inbox", "retry", &format!("retries.Hasty/{job}"), "--parked"]);
        }
    }

    /// The build and the effect key of each time that a job has reached this step.
    pub fn effects(&self, job: &str, step: &str) -> Vec<(String, String)> {
        let text = fs::read_to_string(self.home.join("effects")).unwrap_or_default();
        let prefix = format!("{job} {step} ");
        let found = text.lines().filter_map(|line| line.strip_prefix(&prefix)?.split_once(' '));
        found.map(|(build, key)| (build.into(), key.into())).collect()
    }

    /// Lets the jobs succeed, and checks their credits and effect keys.
    pub async fn finish(&self, jobs: &[String]) {
        fs::write(self.home.join("mended"), "").expect("a new file");
        let mut faults = Vec::new();
        for job in jobs {
            let credits = async || self.call("retries.Wallet", job, "credits", json!({})).await;
            let is_done = async || {
                self.unpark(job);
                credits().await.get("done").is_some()
            };
            until_async(&format!("{job} is done"), is_done, LIMIT).await;
            let credits = credits().await;
            // A reminder runs at least once, so its own commit may come twice.
            let done = if job.starts_with("reminder") { credits["done"].clone() } else { json!(1) };
            let once = json!({
                "twice": 2, "plain": 1, "answered": 1, "by_id": 1, "receipt_7": 1, "last": 1, "done": done,
            });
            faults.extend((credits != once).then(|| format!("{job} has paid {credits}")));
            for step in ["work", "plain", "answered", "by_id", "receipt_7"] {
                let seen = BTreeSet::from_iter(self.effects(job, step));
                let keys: BTreeSet<_> = seen.iter().map(|(_, key)| key).collect();
                faults.extend(
                    (keys.len() != 1).then(|| format!("{job} has at {step} the effect keys {seen:?}")),
                );
            }
        }
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }
}
