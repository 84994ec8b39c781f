//! Moves a board and kills processes while it is updated, and then compares the board with its reference.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use millet_kit::rank::Place;
use millet_proto::wire::{MembersRequest, members_client::MembersClient};
use millet_testkit::until;
use tokio::task::JoinSet;

use super::{
    board::{Leaderboard, PAGE_PLACES},
    passes::CALLERS,
    scores::{Entry, Users, user_id},
};
use crate::{
    child::Child,
    drive::draw,
    row::{Figures, Size},
    sweeps::data::{
        rig::{Rig, wait},
        usage::peak_bytes,
    },
};

/// For an election, and for the updates between two kills.
const PATIENCE: Duration = Duration::from_secs(400);
/// Reads that the comparison has under way.
const READERS: usize = 16;

#[derive(Clone, Copy, Debug)]
enum Victim {
    /// The board's node. A new one takes its place.
    Host,
    /// The leader of the state's group, or of the metadata if PostgreSQL has the state. It stays down.
    Leader,
    /// It starts again.
    Postgres,
}

#[derive(Default)]
struct Progress {
    answered: AtomicU64,
    /// Of one update, with its retries.
    longest_us: AtomicU64,
    is_stopped: AtomicBool,
}

/// Fails if a place differs from the reference.
pub fn run(rig: &mut Rig, mut host: Child, board: &Arc<Leaderboard>, size: Size) -> Result<Figures> {
    // The last victim is a host, so that no cache hides what a store has lost.
    let victims: &[Victim] = match rig.server {
        _ if size.smoke => &[Victim::Host],
        None => &[Victim::Host, Victim::Leader, Victim::Host],
        Some(_) => &[Victim::Host, Victim::Leader, Victim::Postgres, Victim::Host],
    };
    let (progress, callers) = (Arc::<Progress>::default(), size.callers(CALLERS));
    let updates = |users| keep_updating(board.clone(), users, progress.clone());
    let tasks: JoinSet<_> = Users::split(callers, &mut 2).into_iter().map(updates).collect();
    progress.wait_for(5 * callers);
    let mut figures = deploy(rig, &mut host, board, &progress, callers)?;
    let repeats = board.repeats.load(Relaxed);
    for (n, victim) in victims.iter().enumerate() {
        let start = Instant::now();
        match victim {
            Victim::Host => {
                drop(host);
                host = rig.members.boards_process(&format!("boards-{n}"))?;
                wait(board.place(0))?;
                figures.extend((n == 0).then(|| ("restart_s", start.elapsed().as_secs_f64())));
            }
            Victim::Leader => kill_leader(rig)?,
            Victim::Postgres => rig.server.as_mut().context("a server")?.restart(),
        }
        progress.wait_for(5 * callers);
        eprintln!("killed {victim:?}; {} more updates took {:.1?}", 5 * callers, start.elapsed());
    }
    progress.is_stopped.store(true, Relaxed);
    wait(tasks.join_all()).into_iter().collect::<Result<()>>()?;
    let repeats = board.repeats.load(Relaxed) - repeats;
    let compared = wait(compare(board, size))?;
    Ok([figures, vec![("kills", victims.len() as f64), ("repeated_calls", repeats as f64)], compared]
        .concat())
}

/// Starts another host, and lets this one leave. The board moves at one of the two.
fn deploy(
    rig: &Rig,
    host: &mut Child,
    board: &Leaderboard,
    progress: &Progress,
    callers: u64,
) -> Result<Figures> {
    let repeats = board.repeats.load(Relaxed);
    progress.longest_us.store(0, Relaxed);
    let mut old = std::mem::replace(host, rig.members.boards_process("boards-deployed")?);
    old.tell("leave")?;
    old.hears()?;
    wait(board.place(0))?;
    progress.wait_for(5 * callers);
    Ok(vec![
        ("move_s", progress.longest_us.load(Relaxed) as f64 / 1e6),
        ("move_failed_calls", (board.repeats.load(Relaxed) - repeats) as f64),
        ("reloaded_mb", peak_bytes(&[host.pid()])? as f64 / 1e6),
    ])
}

impl Progress {
    /// Waits for so many more answers, or for a caller that gives up.
    fn wait_for(&self, count: u64) {
        let goal = self.answered.load(Relaxed) + count;
        let is_done = || self.answered.load(Relaxed) >= goal || self.is_stopped.load(Relaxed);
        until("the board takes updates", is_done, PATIENCE);
    }
}

async fn keep_updating(board: Arc<Leaderboard>, mut users: Users, progress: Arc<Progress>) -> Result<()> {
    while !progress.is_stopped.load(Relaxed) {
        let start = Instant::now();
        board.update(&mut users).await.inspect_err(|_| progress.is_stopped.store(true, Relaxed))?;
        progress.longest_us.fetch_max(start.elapsed().as_micros() as u64, Relaxed);
        progress.answered.fetch_add(1, Relaxed);
    }
    Ok(())
}

fn kill_leader(rig: &mut Rig) -> Result<()> {
    let ask = async || {
        let mut client = MembersClient::connect(format!("http://{}", rig.members.address())).await.ok()?;
        let status =
            client.status(MembersRequest { cluster: rig.members.cluster() }).await.ok()?.into_inner();
        let group = status.groups.into_iter().find(|look| look.group == u32::from(rig.server.is_none()))?;
        group.nodes.into_iter().find(|node| node.id == group.leader)
    };
    let mut leader = None;
    let is_known = || {
        leader = wait(ask());
        leader.is_some()
    };
    until("the members have a leader", is_known, PATIENCE);
    rig.members.kill(&leader.context("a leader")?.addr)
}

/// Compares the place of every user who was ever updated and of random others, random pages, and both ends.
async fn compare(board: &Leaderboard, size: Size) -> Result<Figures> {
    let mut sorted = board.reference.lock().entries.clone();
    sorted.sort_unstable();
    let (sorted, mut seed) = (&sorted, 3);
    let mut random = |count: u64| Vec::from_iter((0..count).map(|_| draw(&mut seed, board.entries) as usize));
    let mut ranks = random(size.of(10_000, 10).min(board.entries / 10));
    ranks.extend((0..sorted.len()).filter(|index| sorted[*index].is_updated));
    let mut pages = random(size.of(2_000, 2).min(board.entries / 100));
    pages.extend([0, sorted.len() - 1]);
    eprintln!("comparing {} ranks and {} pages", ranks.len(), pages.len());

    let rank = |index: usize| async move { check(&board.place(sorted[index].user).await?, sorted, index) };
    let page = |skip: usize| async move {
        let places = board.page(skip as u64).await?;
        let count = places.len();
        ensure!(count == PAGE_PLACES.min(sorted.len() - skip), "the page after {skip} has {count} places");
        places.iter().zip(skip..).try_for_each(|(place, index)| check(place, sorted, index))
    };
    stream::iter(ranks.iter().copied()).map(Ok).try_for_each_concurrent(READERS, rank).await?;
    stream::iter(pages.iter().copied()).map(Ok).try_for_each_concurrent(READERS, page).await?;

    // A control: one update that the reference lacks must show in another user's rank.
    board.submit(sorted[0].user, -1).await?;
    ensure!(rank(sorted.len() / 2).await.is_err(), "the comparison has missed a wrong rank");
    Ok(vec![("exact_ranks", ranks.len() as f64), ("exact_pages", pages.len() as f64)])
}

fn check(place: &Place, sorted: &[Entry], index: usize) -> Result<()> {
    let expected = (index as u64 + 1, &user_id(sorted[index].user), sorted[index].score.0 as i64);
    ensure!((place.rank, &place.user, place.score) == expected, "the board has {place:?}, not {expected:?}");
    Ok(())
}
