//! Addresses for servers that must know each other's ports before they start.

use std::{
    io,
    net::Ipv4Addr,
    sync::atomic::{AtomicU8, Ordering},
};

use tokio::net::TcpSocket;

/// `count` addresses, `host:port`, that nothing listens on.
///
/// Each call takes a loopback address of its own, made of the process id and a counter. On 127.0.0.1 another test, or
/// an outgoing connection, could take a port before its server binds it.
///
/// # Panics
/// If the system has no free port.
pub fn free_addresses(count: usize) -> Vec<String> {
    static CALLS: AtomicU8 = AtomicU8::new(0);
    let [.., high, low] = std::process::id().to_be_bytes();
    let ip = Ipv4Addr::new(127, high.max(1), low, 1 + CALLS.fetch_add(1, Ordering::Relaxed) % 254);
    let held: Vec<_> = (0..count).map(|_| reserve(ip).expect("a free port")).collect();
    held.iter().map(|port| port.local_addr().expect("it is bound").to_string()).collect()
}

/// It never listens. A process that another thread starts holds a copy for a moment, and a listener's copy would keep
/// the server from its port.
fn reserve(ip: Ipv4Addr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((ip, 0).into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::{SocketAddr, TcpListener};

    use super::*;

    #[test]
    fn addresses_can_be_bound_and_two_calls_share_no_host() {
        let [first, second] = [2, 1].map(free_addresses);
        let bound: Vec<_> = first.iter().chain(&second).map(|at| TcpListener::bind(at).unwrap()).collect();
        let hosts: Vec<_> =
            bound.iter().map(|port| port.local_addr().as_ref().map(SocketAddr::ip).unwrap()).collect();
        assert_eq!(hosts[0], hosts[1]);
        assert_ne!(hosts[0], hosts[2]);
    }

    #[test]
    fn a_port_can_be_bound_while_a_copy_of_its_reservation_is_open() {
        let copy = reserve(Ipv4Addr::LOCALHOST).unwrap();
        TcpListener::bind(copy.local_addr().unwrap()).unwrap();
    }
}
