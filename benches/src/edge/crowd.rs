//! Many clients on one thread. Each checks that it gets every message whole, once and in order.

use std::{
    net::SocketAddr,
    ops::Range,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use anyhow::{Context, Error, Result, ensure};
use futures::future::try_join_all;
use parking_lot::{Condvar, Mutex};
use tokio::{
    net::{TcpSocket, TcpStream},
    runtime::Runtime,
    time::timeout,
};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, RootCertStore, client::Resumption, crypto::aws_lc_rs::default_provider,
        pki_types::pem::PemObject,
    },
};

use super::{
    Kind, PATIENCE, Setup, Work,
    client::Client,
    socket::{Socket, Stream, find},
};
use crate::child;

/// The size of a message.
pub const MESSAGE_BYTES: usize = 100;
/// Begins a message in any protocol's packet.
const MARK: &[u8; 4] = b"~~~~";
/// Clients that connect at a time.
const BATCH: usize = 100;
/// How often a client tries to enter again, and its first pause, which doubles.
const RETRIES: u32 = 6;
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// The clients of one server.
pub struct Crowd {
    runtime: Runtime,
    setup: Setup,
    address: SocketAddr,
    tls: Option<TlsConnector>,
    shared: Arc<(Mutex<Ledger>, Condvar)>,
}

#[derive(Default)]
struct Ledger {
    sent: Vec<(String, Instant)>,
    /// Deliveries that have yet to arrive.
    owed: usize,
    /// For each client that reads, its user and its packets. They are kept only for a view.
    packets: Vec<(u64, Vec<Vec<u8>>)>,
    tally: Tally,
    failure: Option<Error>,
}

/// What has arrived at all clients together.
#[derive(Default)]
pub struct Tally {
    /// For each delivery, the microseconds since its message was made.
    pub ages_us: Vec<u32>,
    /// Packets of any kind but heartbeats.
    pub packets: u64,
    /// The bytes of all frames.
    pub bytes: u64,
}

impl Crowd {
    /// Without clients yet.
    pub fn new(setup: Setup, address: &str) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let tls = (!setup.pem.is_empty()).then(|| connector(&setup.pem)).transpose()?;
        Ok(Self { runtime, setup, address: address.parse()?, tls, shared: Arc::default() })
    }

    /// Adds clients that read, before the first message. `path` gives each its WebSocket's path. Returns the retries.
    pub fn add(&self, users: Range<u64>, mut path: impl FnMut() -> Result<String>) -> Result<u32> {
        let mut retries = 0;
        for batch in Vec::from_iter(users).chunks(BATCH) {
            let enter = |&user| Ok(self.add_one(path()?, user));
            let entering = batch.iter().map(enter).collect::<Result<Vec<_>>>()?;
            retries += self.runtime.block_on(try_join_all(entering))?.into_iter().sum::<u32>();
        }
        Ok(retries)
    }

    /// Adds a client that stops reading once it is in the room, and returns its address.
    pub fn add_stalled(&self, user: u64, path: String) -> Result<SocketAddr> {
        let tcp = socket(user)?;
        // With loopback's own sizes, the kernel would hide megabytes from the server.
        tcp.set_recv_buffer_size(4096)?;
        #[cfg(unix)]
        socket2::SockRef::from(&tcp).set_tcp_mss(1400)?;
        let address = tcp.local_addr()?;
        let client = self.runtime.block_on(self.enter(tcp, path, user))?;
        self.runtime.spawn(async move {
            let _open = client;
            std::future::pending::<()>().await;
        });
        Ok(address)
    }

    /// Makes the next message, which all clients now expect.
    pub fn message(&self, bytes: usize) -> String {
        let mut ledger = self.shared.0.lock();
        let text = format!("{:x<bytes$}", format!("{}{}", MARK.escape_ascii(), ledger.sent.len()));
        ledger.sent.push((text.clone(), Instant::now()));
        ledger.owed += ledger.packets.len();
        text
    }

    /// Waits until all have all messages. Tells what has arrived since the last time.
    pub fn settle(&self) -> Result<Tally> {
        let mut ledger = self.shared.0.lock();
        self.shared.1.wait_while_for(&mut ledger, |it| it.owed > 0 && it.failure.is_none(), PATIENCE);
        ledger.failure.take().map_or(Ok(()), Err)?;
        ensure!(ledger.owed == 0, "{} deliveries have not arrived", ledger.owed);
        Ok(std::mem::take(&mut ledger.tally))
    }

    /// The user of each client of a view, and the packets that it has got.
    pub fn packets(&self) -> Vec<(u64, Vec<Vec<u8>>)> {
        self.shared.0.lock().packets.clone()
    }

    /// A gateway that is short of CPU refuses logins or lets them time out, and expects its clients to come back.
    async fn add_one(&self, path: String, user: u64) -> Result<u32> {
        let mut retries = 0;
        loop {
            match self.enter(socket(user)?, path.clone(), user).await {
                Ok(client) => {
                    // At once: it must answer heartbeats while others of its batch still try.
                    self.listen(client, user);
                    return Ok(retries);
                }
                Err(error) if self.setup.kind == Kind::Millet && retries < RETRIES => {
                    eprintln!("{error:#}; it tries again")
                }
                Err(error) => return Err(error),
            }
            // tidy: sleep: the client's backoff
            tokio::time::sleep(FIRST_PAUSE * (1 << retries)).await;
            retries += 1;
        }
    }

    async fn enter(&self, tcp: TcpSocket, path: String, user: u64) -> Result<Client> {
        let entering = async {
            tcp.set_nodelay(true)?;
            // Its port is free for the next run at once.
            tcp.set_zero_linger()?;
            let tcp = tcp.connect(self.address).await?;
            let stream: Box<dyn Stream> = match &self.tls {
                Some(tls) => Box::new(tls.connect("localhost".try_into()?, tcp).await?),
                None => Box::new(tcp),
            };
            Client::enter(&self.setup, Socket::open(stream, &path).await?, user).await
        };
        timeout(PATIENCE, entering).await?.with_context(|| format!("client {user} enters"))
    }

    fn listen(&self, mut client: Client, user: u64) {
        let (shared, keeps, mut ledger) = (
            self.shared.clone(),
            matches!(self.setup.work, Work::View | Work::Near { .. }),
            self.shared.0.lock(),
        );
        let (index, mut next) = (ledger.packets.len(), 0);
        ledger.packets.push((user, Vec::new()));
        self.runtime.spawn(async move {
            loop {
                let (packet, mut ledger) = (client.next().await, shared.0.lock());
                ledger.tally.bytes += std::mem::take(&mut client.socket.bytes);
                let taken = packet.and_then(|packet| {
                    ledger.packets[index].1.extend(keeps.then(|| packet.to_vec()));
                    ledger.take(&packet, &mut next)
                });
                if ledger.owed == 0 || taken.is_err() {
                    shared.1.notify_one();
                }
                if let Err(error) = taken {
                    ledger.failure.get_or_insert(error);
                    return;
                }
            }
        });
    }
}

impl Ledger {
    /// Takes a packet of the client that expects the message `next`.
    fn take(&mut self, packet: &[u8], next: &mut usize) -> Result<()> {
        self.tally.packets += 1;
        let Some(at) = find(packet, MARK) else { return Ok(()) };
        let expected = self.sent.get(*next).filter(|(text, _)| packet[at..].starts_with(text.as_bytes()));
        let (_, made) =
            expected.with_context(|| format!("expected message {next}: {}", packet.escape_ascii()))?;
        self.tally.ages_us.push(u32::try_from(made.elapsed().as_micros())?);
        (*next, self.owed) = (*next + 1, self.owed - 1);
        Ok(())
    }
}

/// In a process of its own: connects clients that expect one message, and says when asked that all have it.
pub fn serve(setup: Setup, address: &str, users: Range<u64>, told: &mpsc::Receiver<String>) -> Result<()> {
    let crowd = Crowd::new(setup, address)?;
    let retries = crowd.add(users, || Ok("/".into()))?;
    crowd.message(MESSAGE_BYTES);
    child::say_ready(&retries.to_string())?;
    told.iter().try_for_each(|_| crowd.settle().and_then(|_| child::say_ready("")))
}

fn connector(pem: &str) -> Result<TlsConnector> {
    let mut roots = RootCertStore::empty();
    roots.add(PemObject::from_pem_file(pem)?)?;
    let mut config = ClientConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    // Different people share no tickets.
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config).into())
}

/// A socket with one of 256 addresses, since a gateway limits the logins of each.
fn socket(user: u64) -> Result<TcpSocket> {
    let tcp = TcpSocket::new_v4()?;
    tcp.bind(([127, 0, user.to_le_bytes()[0], 1], 0).into())?;
    Ok(tcp)
}

/// Connects from one of 256 addresses, as [`socket`] chooses it.
pub async fn connect(server: SocketAddr, user: u64) -> Result<TcpStream> {
    let tcp = socket(user)?.connect(server).await?;
    tcp.set_nodelay(true)?;
    Ok(tcp)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_is_skipped_doubled_or_cut_fails_the_run() {
        let takes = |packets: &[&str]| {
            let sent = ["~~~~0xx", "~~~~1xx"].map(|text| (text.into(), Instant::now())).into();
            let (mut ledger, mut next) = (Ledger { sent, owed: 2, ..Ledger::default() }, 0);
            packets.iter().all(|packet| ledger.take(packet.as_bytes(), &mut next).is_ok())
        };
        assert!(takes(&["[~~~~0xx]", "other", "~~~~1xx"]));
        assert!(!takes(&["~~~~1xx"]) && !takes(&["~~~~0xx", "~~~~0xx"]) && !takes(&["~~~~0x"]));
    }
}
