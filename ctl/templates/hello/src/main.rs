//! Two grains: a greeter that counts its callers, and a guestbook that all greeters write to.

use std::{collections::BTreeSet, process::ExitCode, time::Duration};

use millet::all::*;

/// Greets whoever calls, and remembers how often.
#[derive(Grain)]
pub struct Greeter {
    #[state("count")]
    count: Persistent<u64>,
}

#[millet::grain(name = "hello.Greeter", key = text)]
impl Greeter {
    /// One call runs at a time. The new count is saved before the answer leaves.
    #[outside] // also for callers outside the cluster
    async fn hello(&mut self, ctx: &Ctx<Self>, name: String) -> String {
        *self.count += 1;
        let greeting = format!("{} greets {name}, caller number {}", ctx.key(), *self.count);
        match ctx.get::<Guestbook>(0).sign(name).await {
            Ok(guests) => format!("{greeting}; guests: {guests}"),
            Err(e) => format!("{greeting}; the guestbook is away: {e}"),
        }
    }
}

/// Knows everybody who was greeted. All greeters use the one with the key 0.
#[derive(Grain)]
pub struct Guestbook {
    #[state("names")]
    names: Persistent<BTreeSet<String>>,
}

#[millet::grain(name = "hello.Guestbook", key = int)]
impl Guestbook {
    /// Adds a name, and returns how many there are. Signing twice changes nothing.
    async fn sign(&mut self, name: String) -> usize {
        self.names.insert(name);
        self.names.len()
    }
}

/// What every node hosts.
fn grains(node: NodeBuilder) -> NodeBuilder {
    // A turn that still waits after a minute is stopped, so that its grain serves again.
    let node = node.turn_limit(Duration::from_secs(60));
    node.build_name(env!("CARGO_PKG_VERSION")).grain::<Greeter>().grain::<Guestbook>()
}

fn main() -> anyhow::Result<ExitCode> {
    // mimalloc in place of the system's allocator.
    #[cfg(feature = "cluster")]
    millet_allocator::start()?;
    if std::env::args_os().len() > 1 {
        // The commands `node`, `manifest` and `check`.
        return Ok(grains(Node::builder()).main());
    }
    greet_in_memory()
}

#[tokio::main]
async fn greet_in_memory() -> anyhow::Result<ExitCode> {
    let node = grains(Node::builder()).in_memory().start().await?;
    for name in ["Ada", "Grace"] {
        println!("{}", node.get::<Greeter>("porter").hello(name.into()).await?);
    }
    node.shutdown().await;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use millet::{
        manifest::{Manifest, compare},
        testing::{Cluster, eventually},
    };

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_greeter_counts_on_after_its_node_has_crashed() -> anyhow::Result<()> {
        let mut cluster = Cluster::start(3, grains).await?;
        let porter = cluster.node(0).get::<Greeter>("porter");
        assert_eq!(porter.hello("Ada".into()).await?, "porter greets Ada, caller number 1; guests: 1");

        cluster.crash(0);
        let porter = cluster.node(1).get::<Greeter>("porter");
        let greeting = eventually(async || porter.hello("Grace".into()).await.ok()).await;
        assert_eq!(greeting, "porter greets Grace, caller number 2; guests: 2");
        Ok(())
    }

    /// With each deploy, write the file again: `cargo run -- manifest > manifest.json`.
    #[test]
    fn this_build_can_follow_the_deployed_one() -> anyhow::Result<()> {
        let deployed = Manifest::from_json(include_str!("../manifest.json"))?;
        let report = compare(&deployed, &grains(Node::builder()).manifest()?)?;
        println!("{report}");
        assert!(report.is_safe(), "mend or accept these changes");
        Ok(())
    }
}
