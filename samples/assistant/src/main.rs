//! `cargo run -p assistant [-- ADDRESS]` starts a node, a stand-in for a language model, and a server for the page. The
//! process is the task in `grain.rs`, and docs/processes.md is its guide.

mod grain;
mod http;
mod model;
mod stand_in;
#[cfg(test)]
mod tests;
mod wallet;

use std::{env, net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, bail};
use axum::{Router, response::Html, routing::get};
use millet::{Node, NodeBuilder, config::Config};

use model::Model;

const USAGE: &str = "usage: assistant [ADDRESS], where the page's address is 127.0.0.1:7480 by default";

#[tokio::main]
async fn main() -> Result<()> {
    let address = match &env::args().skip(1).collect::<Vec<_>>()[..] {
        [] => ([127, 0, 0, 1], 7480).into(),
        [address] => address.parse().context(USAGE)?,
        _ => bail!(USAGE),
    };
    let config = Config::from_env()?;
    let _logging = millet::logs::start(&config);
    let folder = config.node.data_dir.clone();
    let (node, page) = start_servers(config, address).await?;
    println!("Open http://{page}. Ctrl-C stops the assistant, and its data stays in {folder}.");
    node.run().await?;
    Ok(())
}

/// Serves the page and the stand-in. Returns the node that belongs to them, and the page's address.
async fn start_servers(mut config: Config, page: SocketAddr) -> Result<(NodeBuilder, SocketAddr)> {
    let model = http::serve(([127, 0, 0, 1], 0).into(), stand_in::router()).await?;
    let html = Html(include_str!("../page/index.html").replace("API_ADDRESS", &config.node.api_listen));
    let page = http::serve(page, Router::new().route("/", get(html))).await?;
    // The page calls the grains, and reads their stream, on the node's `api` port.
    config.node.api_origins.extend([format!("http://{page}"), format!("http://localhost:{}", page.port())]);
    Ok((grains(Node::builder().config(config), Model::at(model)), page))
}

fn grains(node: NodeBuilder, model: Model) -> NodeBuilder {
    // Only steps wait for the model. A turn that takes this long has hung.
    let node = node.turn_limit(Duration::from_secs(30)).resource(model);
    node.grain::<grain::Assistant>().grain::<wallet::Wallet>().grain::<wallet::Till>()
}
