//! Starts one server process of any kind, and feeds it.

use std::{
    io::{self, Write as _},
    net::TcpStream,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};

use super::{Kind, PATIENCE, Setup, Task, Work, client::VIEW, scene::Scene};
use crate::{child::Child, floors::nats, host::free_ports};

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
        let json = match self.kind {
            Kind::Colyseus => self.ask(&format!("decode {}", serde_json::to_string(packets)?))?,
            Kind::Millet => {
                // A snapshot is also a patch.
                let mut patches =
                    packets.iter().filter(|packet| packet[0] == VIEW).map(|packet| &packet[7..]);
                patches.try_fold(millet_patch::Value::from_json("null")?, |old, it| old.apply(it))?.to_json()
            }
            Kind::Bare | Kind::SocketIo | Kind::Nats => {
                return Ok(matches!(packets, [.., last, _note] if *last == scene.coordinates()));
            }
        };
        Ok(serde_json::from_str::<Scene>(&json)? == *scene)
    }

    fn ask(&mut self, question: &str) -> Result<String> {
        self.child.tell(question)?;
        Ok(self.child.hears()?.join(" "))
    }
}

fn start_node(script: &str, setup: &Setup) -> Result<Child> {
    let (mut command, work) = (Command::new("node"), if setup.work == Work::View { "view" } else { "room" });
    command.current_dir(HOME).env("NODE_ENV", "production").args(["--expose-gc", script, work, &setup.pem]);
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
