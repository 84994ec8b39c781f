//! The way from a client to a gateway: an address of its own in 127.0.0.0/8, a balancer, and for `--rough` packet
//! loss, delay and a change of address.

use std::{
    hash::{BuildHasher, RandomState},
    io,
    net::{Ipv4Addr, SocketAddr},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use anyhow::{Context, Result};
use millet::{edge::Socket, world::process::exec};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream},
    net::{TcpSocket, TcpStream},
    sync::mpsc,
    time::Instant,
};

/// Packets that are lost in each direction.
const LOSS_PERCENT: u64 = 5;
/// In each direction.
const DELAY: Duration = Duration::from_millis(80);
/// What a lost packet costs where the proxy plays the loss: a round trip and Linux's least timeout.
const RESEND: Duration = Duration::from_millis(2 * 80 + 200);
/// The payload of one packet.
const PACKET_BYTES: usize = 1400;
/// Packets on their way in one direction. Then the proxy stops reading.
const WINDOW: usize = 64;

/// What lies between clients and gateways.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Network {
    /// Nothing.
    Direct,
    /// The kernel drops packets, and a proxy delays the bytes: not every kernel has netem.
    Namespace,
    /// A proxy delays the bytes, and holds some back as TCP does after a loss.
    Proxy,
}

impl Network {
    /// Replaces this process by the same command with `flag`, in a new network namespace that loses packets of the
    /// clients' addresses. Returns only if that cannot be done here, with the reason.
    pub fn enter_namespace(flag: &str) -> Result<std::convert::Infallible> {
        let lose = format!("127.1.0.0/16 numgen random mod 100 < {LOSS_PERCENT} counter drop");
        let script = format!(
            "ip link set lo up && nft 'add table ip rough; add chain ip rough loss {{ type filter hook input \
             priority 0; }}; add rule ip rough loss ip saddr {lose}; add rule ip rough loss ip daddr {lose}' \
             && exec \"$@\""
        );
        let inside = || {
            let mut command = Command::new("unshare");
            command.args(["--map-root-user", "--net", "sh", "-c", &script, "sh"]);
            command
        };
        let tried = inside().arg("true").output().context("cannot run unshare")?;
        anyhow::ensure!(tried.status.success(), "{}", String::from_utf8_lossy(&tried.stderr).trim());
        Err(exec(inside().arg(std::env::current_exe()?).args(std::env::args_os().skip(1)).arg(flag)).into())
    }

    /// One word for the report.
    pub fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Namespace => "namespace",
            Self::Proxy => "proxy",
        }
    }

    /// What it has done to the clients so far.
    pub fn describe(self) -> Result<String> {
        let loss = match self {
            Self::Direct => return Ok("loopback".into()),
            Self::Namespace => {
                let rules = Command::new("nft").args(["list", "table", "ip", "rough"]).output()?.stdout;
                let count = |text: &str| text.split(' ').next()?.parse::<u64>().ok();
                let dropped: u64 = String::from_utf8(rules)?.split("packets ").filter_map(count).sum();
                anyhow::ensure!(dropped > 0, "the namespace has dropped no packet");
                format!("in a network namespace ({dropped} dropped)")
            }
            Self::Proxy => format!("played by a proxy (a stall of {RESEND:?} each)"),
        };
        Ok(format!("each way {LOSS_PERCENT} % packet loss {loss}, and {DELAY:?} of delay by a proxy"))
    }
}

/// Sends each connection to the next gateway that is in service and accepts it.
pub struct Balancer {
    gateways: Vec<(SocketAddr, AtomicBool)>,
    network: Network,
    connections: AtomicU32,
}

impl Balancer {
    /// All gateways are in service at first.
    pub fn new(gateways: &[String], network: Network) -> Result<Arc<Self>> {
        let gateways = gateways.iter().map(|at| Ok((at.parse()?, true.into()))).collect::<Result<_>>()?;
        Ok(Arc::new(Self { gateways, network, connections: 0.into() }))
    }

    /// Takes a gateway into service or out of it, as a readiness probe would.
    pub fn set_ready(&self, gateway: usize, is_ready: bool) {
        self.gateways[gateway].1.store(is_ready, Relaxed);
    }

    /// Connects from a new address. On a rough network, setting `roams` makes the client lose that address right
    /// after its next write; `roams` is then cleared.
    pub(crate) async fn dial(self: Arc<Self>, roams: Arc<AtomicBool>) -> io::Result<Box<dyn Socket>> {
        let gateway = self.connect().await?;
        gateway.set_nodelay(true)?;
        if self.network == Network::Direct {
            return Ok(Box::new(gateway));
        }
        // TCP's own handshake.
        tokio::time::sleep(2 * DELAY).await;
        let (near, far) = tokio::io::duplex(WINDOW * PACKET_BYTES);
        tokio::spawn(proxy(far, gateway, self.network, roams));
        Ok(Box::new(near))
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        let number = self.connections.fetch_add(1, Relaxed);
        let [.., high, low] = number.to_be_bytes();
        let ready: Vec<_> = self.gateways.iter().filter(|(_, is_ready)| is_ready.load(Relaxed)).collect();
        let mut last = io::Error::other("no gateway is in service");
        for tried in 0..ready.len() {
            let socket = TcpSocket::new_v4()?;
            socket.bind((Ipv4Addr::new(127, 1, high, low), 0).into())?;
            match socket.connect(ready[(number as usize + tried) % ready.len()].0).await {
                Ok(stream) => return Ok(stream),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

/// Carries one connection until either side closes it, or the client's address changes.
async fn proxy(client: DuplexStream, mut gateway: TcpStream, network: Network, roams: Arc<AtomicBool>) {
    let ((from_client, to_client), (from_gateway, to_gateway)) = (tokio::io::split(client), gateway.split());
    let has_roamed = tokio::select! {
        is_cut = carry(from_client, to_gateway, network, || roams.swap(false, Relaxed)) => is_cut,
        _ = carry(from_gateway, to_client, network, || false) => false,
    };
    if has_roamed {
        // The client sees its connection break. The gateway sees only silence, until it closes its end.
        let _ = tokio::io::copy(&mut gateway, &mut tokio::io::sink()).await;
    }
}

/// One direction. True if it has ended because `is_last` said so of a packet.
async fn carry(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    network: Network,
    is_last: impl Fn() -> bool,
) -> bool {
    let (sender, mut on_the_way) = mpsc::channel(WINDOW);
    let read = async move {
        let mut packet = [0; PACKET_BYTES];
        while let Ok(length @ 1..) = from.read(&mut packet).await {
            let (mut due, mut timeout) = (Instant::now() + DELAY, RESEND);
            while network == Network::Proxy && RandomState::new().hash_one(0) % 100 < LOSS_PERCENT {
                (due, timeout) = (due + timeout, 2 * timeout);
            }
            if sender.send((due, packet[..length].to_vec())).await.is_ok() && is_last() {
                return true;
            }
        }
        false
    };
    let write = async move {
        while let Some((due, packet)) = on_the_way.recv().await {
            tokio::time::sleep_until(due).await;
            // If that side has closed, the other direction ends the connection after its last bytes.
            let _ = to.write_all(&packet).await;
        }
    };
    tokio::join!(read, write).0
}
