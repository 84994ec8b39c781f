//! `millet meta`: what works on files, without a cluster: reading a backup through, and making the first
//! member of a new cluster from a backup or from what a lost cluster has left. What works on a cluster that
//! runs is in `milletctl meta`.

use std::{path::PathBuf, time::Duration};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use millet::{core::Address, world::World};
use millet_raft_meta::{
    MemberError,
    backup::{NewMember, Recovered, force_new_cluster, restore, verify},
};

use crate::metered;

/// The longest wait for an unused generation. Beyond it the operator must choose one.
const PATIENCE: Duration = Duration::from_secs(3);

#[derive(Subcommand)]
pub enum Meta {
    /// Reads a backup through, every byte, and prints what it holds.
    Verify {
        /// The backup to check.
        file: PathBuf,
    },
    /// Makes the first member of a new cluster from a backup.
    Restore {
        /// The backup to restore from.
        file: PathBuf,
        #[command(flatten)]
        new: New,
    },
    /// Makes the first member of a new cluster from a member of one that has lost its majority for good.
    /// What only the lost members had is gone. The old directory stays as it is.
    ForceNewCluster {
        /// The surviving member's data directory; the member must not run.
        #[arg(long, value_name = "DIR")]
        from: PathBuf,
        /// The old cluster's name or id, typed.
        #[arg(long, value_name = "CLUSTER")]
        confirm: String,
        #[command(flatten)]
        new: New,
    },
}

#[derive(Args)]
pub struct New {
    /// The new member's data directory (its node.data_dir): an empty one.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The new member's peer address, as others will dial it (its node.peer_advertise or peer_listen).
    #[arg(long, value_name = "HOST:PORT")]
    addr: String,
    /// The new cluster's name; else the old one's.
    #[arg(long, default_value = "")]
    name: String,
    /// The session TTL of the old cluster (cluster.session_ttl_ms), where it was longer than the default.
    #[arg(long, value_name = "MS", default_value_t = 0)]
    ttl_ms: u64,
    /// The new cluster's generation, above the old one's and another one for every recovery of it. Only where the
    /// old one's is ahead of the clock, which is said then.
    #[arg(long, value_name = "N")]
    generation: Option<u32>,
}

impl New {
    fn member(self, world: &World) -> anyhow::Result<NewMember> {
        Address::parse(&self.addr).context("--addr")?;
        Ok(NewMember {
            dir: self.data_dir,
            addr: self.addr,
            name: self.name,
            ttl: Duration::from_millis(self.ttl_ms),
            generation: self.generation,
            disk: world.disk.clone(),
            threads: world.threads.clone(),
            entropy: world.entropy.clone(),
            clock: world.clock.clone(),
        })
    }
}

pub async fn run(command: Meta) -> anyhow::Result<()> {
    let world = World::here();
    match command {
        Meta::Verify { file } => {
            let found = verify(&*metered::reading(&world, &file, 1), &file)?;
            let (head, state, meta) = (&found.header, &found.state, &found.meta);
            println!("{}: a whole backup of {} bytes", file.display(), found.bytes);
            println!("cluster:    {}", head.cluster);
            println!("taken:      {} ms since 1970, by member {}", head.taken_ms, head.member);
            for member in &head.members {
                println!("member:     {} at {}", member.id, member.addr);
            }
            println!(
                "meta:       up to entry {}, {} sessions, {} types, {} leases",
                found.meta_index,
                meta.sessions().count(),
                meta.types().count(),
                meta.lease_rows()
            );
            println!(
                "state:      up to entry {}, {} values, {} rows of {} bytes",
                found.state_index, state.values, state.rows, state.bytes
            );
            say_what_is_missing(state.moved_to.as_deref());
            println!("generation: {}; a restore begins above it", found.generation());
            Ok(())
        }
        Meta::Restore { file, new } => {
            let new = NewMember { disk: metered::reading(&world, &file, 2), ..new.member(&world)? };
            let recovered = patiently(&world, || restore(&file, &new)).await?;
            made(&world, &recovered, &new).await;
            Ok(())
        }
        Meta::ForceNewCluster { from, confirm, new } => {
            let new = NewMember { disk: metered::disk(&world, 0), ..new.member(&world)? };
            let recovered = patiently(&world, || force_new_cluster(&from, &confirm, &new)).await?;
            made(&world, &recovered, &new).await;
            Ok(())
        }
    }
}

/// The old cluster may have been made within this second: then its generation is that of now, and the next second's
/// is waited for.
async fn patiently(
    world: &World,
    recover: impl Fn() -> Result<Recovered, MemberError>,
) -> anyhow::Result<Recovered> {
    let start = world.clock.boottime();
    loop {
        match recover() {
            Err(MemberError::TooEarly { wait, .. })
                if world.clock.boottime().since(start) + wait <= PATIENCE =>
            {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            // As text, which has the cause already.
            recovered => return recovered.map_err(anyhow::Error::msg),
        }
    }
}

/// Says what was made, and how it goes on. Not before the next second: a generation is at least the seconds
/// of now, so that two recoveries one after the other never share one.
async fn made(world: &World, made: &Recovered, new: &NewMember) {
    while world.clock.wall_ms() / 1_000 <= u64::from(made.generation) {
        let seconds_ahead = u64::from(made.generation).saturating_sub(world.clock.wall_ms() / 1_000);
        if seconds_ahead > 1 {
            break; // it was named, and is ahead of the clock
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    println!("cluster:    {}", made.cluster);
    println!("came from:  {}", made.old);
    println!("generation: {}", made.generation);
    println!("state:      {} values", made.values);
    say_what_is_missing(made.moved_to.as_deref());
    println!("next:       start the node with node.data_dir = {:?}; it leads alone at once,", new.dir);
    println!(
        "            then add two members with `milletctl meta add HOST:PORT`, the first with --standby"
    );
    println!("            nodes must name the new cluster or its members; those of {} are refused", made.old);
}

fn say_what_is_missing(moved_to: Option<&str>) {
    println!("without:    state in PostgreSQL or in a store of your own");
    if let Some(database) = moved_to {
        println!(
            "            the state has moved to {}; the values above are older",
            database.escape_debug()
        );
        println!("            a restored cluster needs that node.state_store, and `milletctl store adopt`");
    }
}
