//! The method `Start`: opens or loads all states of grains that are being activated, and reads their first rows.
//!
//! An open needs the grant of a lease. This member applies the `meta` group too, so a node need not wait for its grant
//! and send it back. It asks for lease and opens at once, and the opens wait here for the lease. Between zones, a first
//! call then takes three round trips: one to the leaders, and one commit in each group.

use std::time::Duration;

use millet_core::{
    Epoch, Grant, SessionId, limits,
    store::{
        RowRange, TableHeader, Token,
        start::{Access, Loaded, Start, Started},
    },
};
use millet_proto::state::{Done, Found, Op, Query};
use tonic::Status;

use super::{Service, load, read, read_applied};
use crate::{machine::LeaseKey, member::Running, state::StateResult};

/// How long opens wait for their leases. With their own commit, it is well within a client's first attempt.
const LEASE_WAIT: Duration = Duration::from_millis(250);

impl Service {
    /// Answers at least the first of `starts`.
    pub(super) async fn start_here(
        &self,
        running: &Running,
        starts: Vec<Start>,
    ) -> Result<Vec<Started>, Status> {
        let tokens = tokens(running, &starts).await;
        let ops = starts.iter().zip(&tokens).filter_map(|(start, token)| Some(ops(start, (*token)?)));
        let ops = Vec::from_iter(ops.flatten().take(limits::BATCH_OPS));
        let results = match ops.iter().all(|op| matches!(op, Op::Load { .. })) {
            _ if ops.is_empty() => Vec::new(),
            true => read(running, |reader| load(reader, ops)).await?,
            false => self.write(running, ops).await?,
        };
        let mut answers = answers(&starts, &tokens, results);
        add_rows(running, &starts, &mut answers).await?;
        Ok(answers)
    }
}

/// The token of each start. `None` if its session has not got the lease in time.
async fn tokens(running: &Running, starts: &[Start]) -> Vec<Option<Token>> {
    let (mut tokens, mut waiting) = (Vec::with_capacity(starts.len()), Vec::new());
    let secret = running.machine.read().cluster().map(|init| init.secret);
    for (at, start) in starts.iter().enumerate() {
        tokens.push(match start.access {
            Access::Open(token) | Access::Load(_, token) => Some(token),
            Access::OpenWhenLeased { session, activation } => {
                waiting.extend(
                    secret.map(|secret| (at, LeaseKey::of(&secret, &start.grain), session, activation)),
                );
                None
            }
        });
    }
    if waiting.is_empty() {
        return tokens;
    }
    let mut progress = running.progress.clone();
    let is_decided = |(at, key, session, activation): &(usize, LeaseKey, SessionId, u32),
                      tokens: &mut [_]| {
        let Some(holder) = running.machine.read().holder(*key) else { return false };
        let token = Token { epoch: Epoch::of(holder.grant, *activation), session: *session };
        tokens[*at] = (holder.session == *session).then_some(token);
        true
    };
    let all_decided = async {
        loop {
            progress.mark_unchanged();
            waiting.retain(|lease| !is_decided(lease, &mut tokens));
            if waiting.is_empty() || progress.changed().await.is_err() {
                return;
            }
        }
    };
    // The nodes open the others themselves.
    drop(tokio::time::timeout(LEASE_WAIT, all_decided).await);
    tokens
}

fn ops(start: &Start, token: Token) -> impl Iterator<Item = Op> {
    start.states.iter().map(move |wanted| {
        let (grain, slot) = (start.grain.clone(), wanted.slot.clone());
        match start.access {
            Access::Load(shard, _) => Op::Load { grain, slot, shard, token },
            Access::Open(_) | Access::OpenWhenLeased { .. } => Op::Open { grain, slot, token },
        }
    })
}

/// Gives each start its states up to the first refusal. A long list of results is cut, and the answers end with it.
fn answers(starts: &[Start], tokens: &[Option<Token>], results: Vec<StateResult>) -> Vec<Started> {
    let (mut answers, mut results) = (Vec::with_capacity(starts.len()), results.into_iter());
    for (start, token) in starts.iter().zip(tokens) {
        let count = token.map_or(0, |_| start.states.len());
        if results.len() < count && !answers.is_empty() {
            break;
        }
        let mut own = results.by_ref().take(count);
        let loaded = |result| match result {
            Ok(Done::Stored(stored)) => Some(Loaded { stored, rows: None }),
            Ok(_) | Err(_) => None,
        };
        let states = own.by_ref().map_while(loaded).collect();
        own.for_each(drop);
        answers.push(Started { grant: token.map_or_else(Grant::default, |token| token.epoch.grant), states });
    }
    answers
}

/// Adds the first page of each table that is wanted whole, as far as one read goes. This member has just applied the
/// header's version, so it needs no quorum.
async fn add_rows(running: &Running, starts: &[Start], answers: &mut [Started]) -> Result<(), Status> {
    let (mut queries, mut tables) = (Vec::new(), Vec::new());
    for (start, answer) in starts.iter().zip(answers) {
        for (wanted, loaded) in start.states.iter().zip(&mut answer.states) {
            let header =
                loaded.stored.value.as_deref().filter(|_| wanted.wants_rows).and_then(TableHeader::decode);
            if matches!(header, Some(TableHeader::Rows(1..))) {
                queries.push(Query::Rows(RowRange::all(&start.grain, &wanted.slot)));
                tables.push(loaded);
            }
        }
    }
    if queries.is_empty() {
        return Ok(());
    }
    let found = read_applied(running, move |reader| reader.query(&queries)).await?;
    for (loaded, found) in tables.into_iter().zip(found) {
        if let Found::Rows(page) = found
            && page.version == loaded.stored.version
        {
            loaded.rows = Some(page.rows);
        }
    }
    Ok(())
}
