//! Serves the committed log to an archiver. It only reads (A1).
//!
//! `state` is read before `meta`, as for a backup, so that `meta` knows every session that `state` names.

use millet_proto::wire::{LogMark, LogPiece, LogPosition, ReadLogRequest};
use tonic::Status;

use super::backup::caught_up;
use crate::member::{META, Running, STATE};

pub(super) async fn read_log(running: &Running, request: ReadLogRequest) -> Result<LogPiece, Status> {
    let generation = running.machine.read().cluster().map(|init| init.generation);
    let generation = generation.ok_or_else(|| Status::unavailable("the cluster is not made yet; repeat"))?;
    let piece = LogPiece { cluster: running.cluster.to_string(), generation, ..LogPiece::default() };
    let hold = |after: LogPosition| {
        running.state.hold(request.reader, after.state, &running.clock);
        running.meta.hold(request.reader, after.meta, &running.clock);
    };
    request.after.into_iter().for_each(hold);
    if request.only_holds {
        return Ok(piece);
    }
    // Without the read index, a member that is cut off would say that nothing has happened.
    let began_ms = running.clock.wall_ms();
    caught_up(running, STATE).await?;
    let state = running.state.metrics().applied;
    caught_up(running, META).await?;
    let last = LogPosition { state, meta: running.meta.metrics().applied };
    let Some(after) = request.after else {
        hold(last);
        return Ok(LogPiece { after: Some(last), until_ms: began_ms, ..piece });
    };
    if after.state > last.state || after.meta > last.meta {
        return Err(Status::failed_precondition(
            "the archive has entries that this cluster lacks; if its disks were set back, archive to another place",
        ));
    }
    let piece = LogPiece { after: Some(after), ..piece };
    let failed = |error| Status::internal(format!("the log cannot be read: {error}"));
    let meta = running.meta.commands(after.meta, last.meta).await.map_err(failed)?;
    let Some(meta) = meta else { return Ok(LogPiece { is_cut: true, ..piece }) };
    if after.meta + (meta.len() as u64) < last.meta {
        return Ok(LogPiece { meta, has_more: true, ..piece });
    }
    let state = running.state.commands(after.state, last.state).await.map_err(failed)?;
    let Some(state) = state else { return Ok(LogPiece { is_cut: true, ..piece }) };
    let end = after.state + state.len() as u64;
    let marks = running.state.marks(after.state, end, running.clock.wall_ms());
    let has_more = end < last.state;
    // The last mark of a partial piece may belong to a later entry.
    let until_ms = if has_more { marks.iter().nth_back(1).map_or(0, |mark| mark.at_ms) } else { began_ms };
    let marks = marks.into_iter().map(|mark| LogMark { index: mark.index, at_ms: mark.at_ms }).collect();
    Ok(LogPiece { state, meta, marks, until_ms, has_more, ..piece })
}
