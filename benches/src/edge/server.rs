//! Starts one server process of any kind, and feeds it.

use std::{
    io::{self, Write as _},
    net::TcpStream,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use millet_testkit::process::free_ports;

use super::{Kind, PATIENCE, Setup, Task, Work, client::VIEW, scene::Scene};
use crate::{child::Child, floors::nats};

/// Exists after `npm ci` in `benches/peers/edge`.
pub const PACKAGES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/peers/edge/node_modules/.package-lock.json");
const HOME: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/peers/edge");

/// A server; ended when dropped.
pub struct Server {
    kind: Kind,
    child: Child,
    feed: TcpStream,
}

impl Server {
    /// Starts it with a folder of its own. Millet's joins `store`.
    pub fn start(setup: &Setup, dir: &Path, store: Option<&Child>) -> Result<Self> {
        let child = match setup.kind {
            Kind::Millet => {
                let store = store.context("a gateway needs a store")?.said[0].clone();
                Task::Gateway { setup: setup.clone(), dir: dir.display().to_string(), store }.start()
            }
            Kind::Bare => Task::Bare(setup.clone()).start(),
            Kind::SocketIo => start_node("socket-io.js", setup),
            Kind::Colyseus => start_node("colyseus.js", setup),
            Kind::Nats => start_nats(setup, dir),
        }?;
        let mut feed = connect(&child.said[1])?;
        feed.set_nodelay(true)?;
        if setup.kind == Kind::Nats {
            feed.write_all(b"CONNECT {\"verbose\":false}\r\n")?;
        }
        Ok(Self { kind: setup.kind, child, feed })
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.pid()
    }

    /// Where clients connect.
    pub fn address(&self) -> &str {
        &self.child.said[0]
    }

    /// The path for one more client's WebSocket.
    pub fn path(&mut self) -> Result<String> {
        match self.kind {
            Kind::Colyseus => self.ask("seat"),
            Kind::SocketIo => Ok("/socket.io/?EIO=4&transport=websocket".into()),
            Kind::Millet | Kind::Bare | Kind::Nats => Ok("/".into()),
        }
    }

    /// Gives it one line.
    pub fn feed(&mut self, line: &str) -> Result<()> {
        let is_nats = self.kind == Kind::Nats;
        let text = if is_nats { format!("PUB m {}\r\n{line}\r\n", line.len()) } else { format!("{line}\n") };
        Ok(self.feed.write_all(text.as_bytes())?)
    }

    /// Lets Node.js collect its garbage.
    pub fn collect(&mut self) -> Result<()> {
        if matches!(self.kind, Kind::SocketIo | Kind::Colyseus) {
            self.ask("collect")?;
        }
        Ok(())
    }

    /// Whether a client sees this scene after these packets.
    pub fn shows(&mut self, packets: &[Vec<u8>], scene: &Scene) -> Result<bool> {
        if self.kind == Kind::Bare {
            return Ok(matches!(packets, [.., last, _note] if *last == scene.coordinates()));
        }
        let json = self.values(packets)?.pop().context("a client has no value")?;
        Ok(serde_json::from_str::<Scene>(&json)? == *scene)
    }

    /// The JSON that a client of Millet or Colyseus has after each of these packets of a view.
    pub fn values(&mut self, packets: &[Vec<u8>]) -> Result<Vec<String>> {
        if self.kind == Kind::Colyseus {
            self.child.tell(&format!("decode {}", serde_json::to_string(packets)?))?;
            return self.child.hears();
        }
        let mut value = millet_codec::patch::Value::from_json("null")?;
        let apply = |packet: &Vec<u8>| -> Result<String> {
            // A snapshot is also a patch.
            value = value.apply(&packet[7..]).with_context(|| packet.escape_ascii().to_string())?;
            Ok(value.to_json())
        };
        packets.iter().filter(|packet| packet[0] == VIEW).map(apply).collect()
    }

    fn ask(&mut self, question: &str) -> Result<String> {
        self.child.tell(question)?;
        Ok(self.child.hears()?.join(" "))
    }
}

fn start_node(script: &str, setup: &Setup) -> Result<Child> {
    let work = match setup.work {
        Work::Room | Work::Flood => "room".to_owned(),
        Work::View => "view".to_owned(),
        Work::Near { still, .. } => format!("near:{still}"),
    };
    let mut command = Command::new("node");
    command.current_dir(HOME).env("NODE_ENV", "production").args(["--expose-gc", script, &work, &setup.pem]);
    Child::of(&mut command)?.ready()
}

fn start_nats(Setup { pem, .. }: &Setup, dir: &Path) -> Result<Child> {
    let (ports, file) = (free_ports(2)?, dir.with_extension("conf"));
    let tls = match pem.is_empty() {
        true => "no_tls: true".into(),
        false => format!("tls {{ cert_file: {pem:?}, key_file: {pem:?} }}"),
    };
    std::fs::write(
        &file,
        format!("websocket {{ listen: {:?}, {tls} }}\nlisten: {:?}\n", ports[0], ports[1]),
    )?;
    let mut child = Child::of(Command::new(nats::PROGRAM).arg("--config").arg(file).stderr(Stdio::null()))?;
    child.said = ports;
    Ok(child)
}

/// NATS does not say when it is ready. It opens this port last.
fn connect(address: &str) -> io::Result<TcpStream> {
    let until = Instant::now() + PATIENCE;
    loop {
        match TcpStream::connect(address) {
            // tidy: sleep: between two looks at another process, bounded
            Err(_) if Instant::now() < until => std::thread::sleep(Duration::from_millis(20)),
            connected => return connected,
        }
    }
}
