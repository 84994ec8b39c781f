//! `cargo run -p chat [-- --nodes 3]` starts node processes and serves the page. The chat is in `grains.rs`.

mod grains;

use std::{env, io, process::Stdio, sync::Arc, time::Duration};

use anyhow::{Result, bail, ensure};
use millet::world::{net, process};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::{process::Command, sync::Notify, task::JoinSet, time};

fn main() -> Result<()> {
    millet_allocator::start()?;
    let args: Vec<String> = env::args().skip(1).collect();
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => cluster(1),
        ["--nodes", count @ ("1" | "3" | "5")] => cluster(count.parse()?),
        // The launcher reports its node's death at once, so the others need not wait for a timeout.
        ["launch", n] if process::HAS_LAUNCHER => {
            Ok(millet::launcher::run(&[env::current_exe()?.into(), "node".into(), n.into()]).map(drop)?)
        }
        ["launch" | "node", n] => node(n == "0"),
        _ => bail!("usage: chat [--nodes 1|3|5]"),
    }
}

/// A node gets `kill -9` when its input closes: by the page's button, or because its parent is gone.
#[tokio::main]
async fn node(is_first: bool) -> Result<()> {
    std::thread::spawn(|| (io::stdin().lines().count(), process::kill_self()));
    let node = millet::Node::builder().config(millet::config::Config::from_env()?).init(is_first);
    let node = node.turn_limit(std::time::Duration::from_secs(60));
    node.grain::<grains::Door>().grain::<grains::Channel>().run().await?;
    Ok(())
}

#[tokio::main]
async fn cluster(count: usize) -> Result<()> {
    let (dir, web) = (tempfile::tempdir()?, TcpListener::bind("127.0.0.1:0").await?);
    let origin = format!("http://{}", web.local_addr()?);
    let (_held, free) = net::reserve_ports(2 * count)?;
    let (peers, gateways) = free.split_at(count);
    let kills: Arc<[Notify]> = (0..count).map(|_| Notify::new()).collect();
    let mut nodes = JoinSet::new();
    for n in 0..count {
        let mut node = Command::new(env::current_exe()?);
        node.args(["launch", &n.to_string()]).stdin(Stdio::piped()).kill_on_drop(true);
        process::own_group(node.as_std_mut());
        node.env("MILLET_NODE_DATA_DIR", dir.path().join(n.to_string())).envs([
            ("MILLET_NODE_ROLES", "meta,worker,gateway"),
            ("MILLET_NODE_MEMBERS", &peers.join(",")),
            ("MILLET_NODE_PEER_LISTEN", &peers[n]),
            ("MILLET_NODE_CLIENT_LISTEN", &gateways[n]),
            ("MILLET_NODE_CLIENT_ORIGINS", &origin),
            ("MILLET_NODE_API_LISTEN", ""),
            ("MILLET_NODE_ADMIN_LISTEN", ""),
        ]);
        nodes.spawn(supervise(node, n, kills.clone()));
    }
    let page = include_str!("../page/index.html").replace("{gateways}", &gateways.join(" "));
    println!("Open {origin} in two tabs. Ctrl-C ends the chat and removes its data.");
    loop {
        let (socket, _) = tokio::select! {
            accepted = web.accept() => accepted?,
            Some(failed) = nodes.join_next() => return failed?,
            _ = tokio::signal::ctrl_c() => return Ok(()),
        };
        tokio::spawn(time::timeout(Duration::from_secs(30), serve(socket, page.clone(), kills.clone())));
    }
}

async fn supervise(mut node: Command, n: usize, kills: Arc<[Notify]>) -> Result<()> {
    loop {
        let mut child = node.spawn()?;
        let input = child.stdin.take();
        let is_killed = tokio::select! { () = kills[n].notified() => true, _ = child.wait() => false };
        ensure!(is_killed, "node {} has stopped", n + 1);
        drop(input);
        println!("Node {} is killed, and starts again in 3 s.", n + 1);
        tokio::join!(child.wait(), time::sleep(Duration::from_secs(3))).0?;
    }
}

/// Just enough HTTP for the page. Browsers let no other site send a DELETE here.
async fn serve(mut socket: TcpStream, page: String, kills: Arc<[Notify]>) -> Result<()> {
    let mut head = BufReader::new((&mut socket).take(64 * 1024)).lines();
    let request = head.next_line().await?.unwrap_or_default();
    while head.next_line().await?.is_some_and(|line| !line.is_empty()) {}
    let (status, kind, body) = match request.split([' ', '/']).collect::<Vec<_>>()[..] {
        ["GET", "", "", ..] => (200, "html", page.as_str()),
        ["GET", "", "millet.js", ..] => (200, "javascript", include_str!("../page/millet.js")),
        ["DELETE", "", "nodes", n, ..] => {
            (kills.get(n.parse::<usize>()?).map(Notify::notify_waiters).map_or(404, |()| 200), "plain", "")
        }
        _ => (404, "plain", "not found"),
    };
    let answer = format!("HTTP/1.0 {status} \r\nContent-Type: text/{kind}; charset=utf-8\r\n\r\n{body}");
    Ok(socket.write_all(answer.as_bytes()).await?)
}
