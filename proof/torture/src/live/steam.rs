//! A stand-in for Steam's check of tickets, on loopback. A ticket begins with its player's id.

use std::{io, net::SocketAddr};

use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::timeout,
};

use super::calls::DEADLINE;

const ID_DIGITS: usize = 16;

/// A ticket counts once, so each needs another `number`. Zeros at its end would be padding.
pub(super) fn ticket(player: u64, number: u64) -> String {
    format!("{player:0ID_DIGITS$}{number:016}11")
}

/// It serves until the set is dropped.
pub(super) async fn start() -> io::Result<(SocketAddr, JoinSet<()>)> {
    let (listener, mut task) = (TcpListener::bind("127.0.0.1:0").await?, JoinSet::new());
    let address = listener.local_addr()?;
    task.spawn(async move {
        let mut requests = JoinSet::new();
        while let Ok((socket, _)) = listener.accept().await {
            // A request fails when its node is killed or paused.
            while requests.try_join_next().is_some() {}
            requests.spawn(timeout(DEADLINE, answer(socket)));
        }
    });
    Ok((address, task))
}

async fn answer(socket: TcpStream) -> io::Result<()> {
    let (mut socket, mut head) = (BufReader::new(socket), String::new());
    while socket.read_line(&mut head).await? > "\r\n".len() {}
    let player = head.split_once("&ticket=").and_then(|(_, ticket)| ticket.get(..ID_DIGITS));
    let body = json!({ "response": { "params": { "result": "OK", "steamid": player } } }).to_string();
    let response =
        format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len());
    socket.write_all(response.as_bytes()).await
}
