//! A node for the tests of clients in other languages. It reads its settings from the environment, makes the cluster
//! with `--init`, prints its addresses as one line of JSON when it is ready, and leaves on SIGTERM.

#[path = "../tests/edge/grains.rs"]
mod grains;

use millet::{Node, config::Config, prelude::*};

/// Logs every turn, so that a test sees what a client has repeated.
struct Till {
    log: Persistent<Vec<String>>,
}

impl Grain for Till {
    type Service = TillService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { log: c.state("log") }
    }
    millet::states!(log);
}

#[millet::grain(name = "test.Till", key = text)]
impl Till {
    #[client(any)]
    async fn plain(&mut self, _: &Ctx<Self>, text: String) -> String {
        self.log.push(text);
        self.log.join(" ")
    }

    #[client(any)]
    #[once]
    async fn buy(&mut self, ctx: &Ctx<Self>, text: String) -> String {
        self.plain(ctx, text).await
    }

    #[client(any)]
    #[idempotent]
    async fn set(&mut self, ctx: &Ctx<Self>, text: String) -> String {
        self.plain(ctx, text).await
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_env_filter("warn,openraft=off").with_writer(std::io::stderr).init();
    let init = std::env::args().any(|argument| argument == "--init");
    let node = Node::builder()
        .config(Config::from_env()?)
        .grain::<grains::Player>()
        .grain::<Till>()
        .init(init)
        .start()
        .await?;
    let at = node.addresses();
    println!(
        "{}",
        serde_json::json!({ "client": node.client_address(), "peer": at.peer, "api": at.api, "admin": at.admin })
    );
    node.until_signal().await?;
    Ok(())
}
