//! Rebalances shards on request: asks the metadata leader for a few moves, awaits them, and repeats up to a limit.

use std::sync::Arc;

use millet_core::limits;
use millet_proto::admin::{RebalanceShardsRequest, WriteResult};
use millet_raft_meta::client::Moving;
use tonic::{Request, Status};

use super::{
    Admin,
    ask_members::refused,
    moves::{ShardMove, handed_over},
    write::WriteRequest,
};

/// As many shards as are handed over concurrently.
const DEFAULT_MOVES: u32 = 16;
/// This many steps fill the response, and more moves would take hours.
const MAX_MOVES: u32 = 1_024;

pub(super) async fn rebalance(
    admin: &Arc<Admin>,
    request: Request<RebalanceShardsRequest>,
) -> Result<WriteResult, Status> {
    let (message, asking) = WriteRequest::new("RebalanceShards", request, |r| r.options.take());
    if asking.options.if_revision != 0 {
        return Err(Status::invalid_argument(
            "a plan is always made anew, on the shards as they are: leave the revision out",
        ));
    }
    let most = match message.max_moves {
        0 => DEFAULT_MOVES,
        n if n <= MAX_MOVES => n,
        _ => {
            return Err(Status::invalid_argument(format!(
                "at most {MAX_MOVES} shards are moved by one request"
            )));
        }
    };
    if asking.options.dry_run {
        let plan = admin.steer()?.rebalance(most, true).await.map_err(refused)?;
        let mut steps: Vec<_> = plan.iter().map(|moving| line(admin, moving)).collect();
        if plan.len() >= limits::REVOKING_PER_TYPE && most as usize > plan.len() {
            steps.push(format!("up to {} more, planned when these are done", most as usize - plan.len()));
        }
        return admin.planned(&asking, or_even(steps));
    }
    let acting = admin.clone();
    admin.write(asking, async move { even_out(&acting, most).await }).await
}

/// Moves shards until nothing is uneven or the bound is reached.
async fn even_out(admin: &Admin, most: u32) -> Result<Vec<String>, Status> {
    let (steer, mut steps, mut left) = (admin.steer()?, Vec::new(), most);
    while left > 0 {
        let begun = match steer.rebalance(left, false).await {
            Ok(begun) => begun,
            Err(e) if steps.is_empty() => return Err(refused(e)),
            Err(e) => {
                steps.push(format!("it ended early: {e}; repeat"));
                break;
            }
        };
        if begun.is_empty() {
            break;
        }
        left = left.saturating_sub(u32::try_from(begun.len()).unwrap_or(u32::MAX));
        let ended = begun.into_iter().map(|moving| async move {
            let step = line(admin, &moving);
            match handed_over(admin, &ShardMove::begun(admin, &moving)?).await {
                Ok(()) => Ok::<_, Status>(step),
                Err(status) => Ok(format!("{step}, not done: {}", status.message())),
            }
        });
        steps.extend(futures::future::try_join_all(ended).await?);
    }
    Ok(or_even(steps))
}

fn or_even(steps: Vec<String>) -> Vec<String> {
    match steps.is_empty() {
        true => vec!["shards are as even as pins and moves by hand allow: nothing is to be moved".to_owned()],
        false => steps,
    }
}

fn line(admin: &Admin, Moving { ty, shard, from, to }: &Moving) -> String {
    let name =
        |session| admin.name_of(session).map_or_else(|| format!("session {session}"), |(_, name)| name);
    format!("{ty}/{}: from {} to {}", shard.0, name(*from), name(*to))
}
