//! `milletctl stub`: shards of sharded types; moving, pinning and evening them out, and changing their number.

use clap::{Args, Subcommand};
use millet_core::limits;
use millet_proto::admin::{
    ListShardsRequest, MoveShardRequest, PinShardRequest, RebalanceShardsRequest, ReshardRequest, ShardInfo,
    UnpinShardRequest,
};

use crate::{
    exit::Trouble,
    output::{Answer, Column, col},
    session::Session,
    text::some,
    write::Write,
};

/// Shards.
#[derive(Subcommand)]
pub enum Command {
    /// Who holds which shard.
    List {
        /// Only of this type.
        #[arg(value_name = "TYPE", default_value = "", hide_default_value = true)]
        ty: String,
    },
    /// Gives a shard to another node, hand-over and all.
    Move(Move),
    /// Has a shard be with a node whenever that is there, also after restarts. While the node is away or
    /// drains, another one has the shard.
    Pin {
        #[arg(value_name = "TYPE/SHARD", value_parser = shard)]
        shard: (String, u32),
        /// The node, by name or id. The pin keeps its name.
        #[arg(value_name = "NODE")]
        to: String,
        #[command(flatten)]
        write: Write,
    },
    /// Takes a shard's pin off. It stays where it is until there is a reason to move it.
    Unpin {
        #[arg(value_name = "TYPE/SHARD", value_parser = shard)]
        shard: (String, u32),
        #[command(flatten)]
        write: Write,
    },
    /// Evens out shards between nodes now: the leader does so by itself, two of a type every ten seconds. Pinned
    /// shards stay. --dry-run shows the plan.
    Rebalance {
        /// At most so many shards change nodes; the grains of each wait for a moment.
        #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=1024))]
        max_moves: u32,
        #[command(flatten)]
        write: Write,
    },
    /// Changes a type's number of shards. Its activations save and end, and its calls wait for a moment. No stored data
    /// moves, and the running build keeps working.
    Reshard {
        #[arg(value_name = "TYPE")]
        ty: String,
        /// The new number.
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(limits::SHARDS)))]
        shards: u32,
        #[command(flatten)]
        write: Write,
    },
}

/// Which shard, where to, and how.
#[derive(Args)]
pub struct Move {
    #[arg(value_name = "TYPE/SHARD", value_parser = shard)]
    shard: (String, u32),
    /// The node, by name or id.
    #[arg(long, value_name = "NODE")]
    to: String,
    #[command(flatten)]
    write: Write,
}

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::List { .. })
    }
}

fn shard(text: &str) -> Result<(String, u32), String> {
    let parts = text.rsplit_once('/').filter(|(ty, _)| !ty.is_empty());
    let parts = parts.and_then(|(ty, shard)| Some((ty.to_owned(), shard.parse().ok()?)));
    parts.ok_or_else(|| "write TYPE/SHARD, as in rank/3".into())
}

fn name(shard: &ShardInfo) -> String {
    format!("{}/{}", shard.r#type, shard.shard)
}

const COLUMNS: &[Column<ShardInfo>] = &[
    col("SHARD", name),
    col("STATE", |s| s.state.clone()),
    col("NODE", |s| s.node_name.clone()),
    col("TO", |s| s.to_name.clone()),
    col("PINNED", |s| s.pinned_to.clone()),
    col("GRANT", |s| some(s.grant)),
    col("GENERATION", |s| s.generation.to_string()),
];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    match command {
        Command::List { ty } => {
            let mut placement = session.placement().await?;
            let list = session.read(placement.list_shards(ListShardsRequest { r#type: ty.clone() })).await?;
            let answer = Answer::list(&list, &list.shards, COLUMNS, name);
            Ok(list.notes.iter().fold(answer, |answer, note| answer.note(note)))
        }
        Command::Move(Move { shard: (ty, shard), to, write }) => {
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let ask = MoveShardRequest {
                r#type: ty.clone(),
                shard: *shard,
                to: to.clone(),
                options: Some(options),
            };
            let mut placement = session.placement().await?;
            let answer = write.send(session, &id, placement.move_shard(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), &format!("{ty}/{shard}")))
        }
        Command::Pin { shard: (ty, shard), to, write } => {
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let ask =
                PinShardRequest { r#type: ty.clone(), shard: *shard, to: to.clone(), options: Some(options) };
            let mut placement = session.placement().await?;
            let answer = write.send(session, &id, placement.pin_shard(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), &format!("{ty}/{shard}")))
        }
        Command::Unpin { shard: (ty, shard), write } => {
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let ask = UnpinShardRequest { r#type: ty.clone(), shard: *shard, options: Some(options) };
            let mut placement = session.placement().await?;
            let answer = write.send(session, &id, placement.unpin_shard(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), &format!("{ty}/{shard}")))
        }
        Command::Rebalance { max_moves, write } => {
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let ask = RebalanceShardsRequest { max_moves: *max_moves, options: Some(options) };
            let mut placement = session.placement().await?;
            let answer = write.send(session, &id, placement.rebalance_shards(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), "shards"))
        }
        Command::Reshard { ty, shards, write } => {
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let ask = ReshardRequest { r#type: ty.clone(), shards: *shards, options: Some(options) };
            let mut placement = session.placement().await?;
            let answer = write.send(session, &id, placement.reshard(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), ty))
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_shard_is_a_type_and_a_number() {
        assert_eq!(super::shard("rank/3"), Ok(("rank".into(), 3)));
        for bad in ["rank", "/3", "rank/", "rank/x", "rank/-1"] {
            assert!(super::shard(bad).is_err(), "{bad}");
        }
    }
}
