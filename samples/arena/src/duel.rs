//! One match. A timer moves the runners 20 times a second, and both players watch the view `scene`.
//!
//! A pickup is stored together with its credit, so a crash neither loses a gem nor pays it twice. Movement is saved
//! in the background, and a crash takes back about half a second of it.

use std::time::Duration;

use millet::{TimerHandle, all::*};
use millet_kit::{matchmaking::SeekerService, rank::RankService, wallet::WalletService};
use serde::{Deserialize, Serialize};

use crate::{
    BOARD,
    rules::{KINDS, Kind, Point, REACH, STARTS},
};

const TICK: Duration = Duration::from_millis(50);
/// After three minutes the leader wins, so an abandoned match ends too.
const MATCH_TICKS: u16 = 3600;
const GEMS_TO_WIN: u8 = 12;
/// On top of one point for each gem.
const WINNER_POINTS: i64 = 10;
const USER_STEP: u16 = 12;
const BOT_STEP: u16 = 5;
/// Longer than players stay in a finished match's room.
const RESULT_TIME: Duration = Duration::from_secs(20 * 60);

/// The resource that tells a match where it runs.
pub struct NodeNumber(pub u8);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Round {
    /// By seat. The bot plays a seat without a user.
    users: Vec<String>,
    scores: [u8; 2],
    gems: Vec<(Kind, Point)>,
    is_running: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Motion {
    runners: [Point; 2],
    ticks_left: u16,
}

#[derive(Serialize, Deserialize)]
pub struct Scene {
    round: Round,
    motion: Motion,
    node: u8,
}

pub struct Duel {
    round: Persistent<Round>,
    motion: Persistent<Motion>,
    /// Not stored: the pages repeat them.
    targets: [Option<Point>; 2],
    timer: Option<TimerHandle>,
    node: u8,
}

impl Grain for Duel {
    type Service = DuelService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        let (round, motion) = (c.state("round"), c.state::<Motion>("motion").write_behind(10 * TICK));
        Self { round, motion, targets: [None; 2], timer: None, node: c.resource::<NodeNumber>().0 }
    }
    /// After a crash, the players' watches activate the match on another node.
    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        self.start_timer(ctx);
        Ok(())
    }
    millet::states!(round, motion);
}

#[millet::grain(name = "arena.Duel", key = text)]
impl Duel {
    /// The queue sends this once.
    async fn start(&mut self, ctx: &Ctx<Self>, users: Vec<String>) -> Result<(), PlatformError> {
        let gems = (0..6).map(|n| (KINDS[n % KINDS.len()], Point::scattered(ctx.random_u64()))).collect();
        *self.round = Round { users, scores: [0; 2], gems, is_running: true };
        *self.motion = Motion { runners: STARTS, ticks_left: MATCH_TICKS };
        self.start_timer(ctx);
        self.wake(ctx).await
    }

    /// Activates a match that nobody watches, so it ends also after a crash.
    async fn wake(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if self.round.is_running {
            ctx.send_after::<Duel>(ctx.key(), Duration::from_secs(60)).wake()?;
        }
        Ok(())
    }

    #[view(room = "match:{key}")]
    async fn scene(&self) -> Scene {
        Scene { round: self.round.clone(), motion: self.motion.clone(), node: self.node }
    }

    /// Sets where the caller runs to, or stops the caller. Only the timer moves a runner.
    #[client(any)]
    async fn steer(&mut self, ctx: &Ctx<Self>, to: Option<Point>) -> Result<(), String> {
        let seat = self.round.users.iter().position(|user| ctx.client().user() == Some(user.as_str()));
        self.targets[seat.ok_or("you are not in this match")?] = to;
        Ok(())
    }

    /// The last tick sends this. Unlike a timer's turn, it is taken back and tried again if it fails.
    async fn settle(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let scores = self.round.scores;
        for (seat, user) in self.round.users.iter().enumerate() {
            let bonus = if scores[seat] > scores[1 - seat] { WINNER_POINTS } else { 0 };
            ctx.send::<RankService>(BOARD).submit(user.clone(), i64::from(scores[seat]) + bonus)?;
            ctx.send::<SeekerService>(user).finish(ctx.text_key().to_owned())?;
        }
        ctx.expire_after(RESULT_TIME).await
    }
}

impl Duel {
    fn start_timer(&mut self, ctx: &Ctx<Self>) {
        self.timer.get_or_insert_with(|| {
            ctx.timer(TICK, Some(TICK), |duel, ctx| {
                Box::pin(
                    async move { duel.tick(ctx).unwrap_or_else(|e| eprintln!("a tick has failed: {e}")) },
                )
            })
        });
    }

    /// Each send comes before its change, so the next tick repeats what has failed.
    fn tick(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if !self.round.is_running {
            self.timer.take().into_iter().for_each(|timer| timer.cancel());
        } else if self.motion.ticks_left == 0 || self.round.scores.contains(&GEMS_TO_WIN) {
            ctx.send::<Duel>(ctx.key()).settle()?;
            self.round.is_running = false;
        } else {
            self.motion.ticks_left -= 1;
            // The seats take turns in moving first.
            let first = usize::from(self.motion.ticks_left % 2);
            self.run(ctx, first)?;
            self.run(ctx, 1 - first)?;
        }
        Ok(())
    }

    fn run(&mut self, ctx: &Ctx<Self>, seat: usize) -> Result<(), PlatformError> {
        let (at, user) = (&mut self.motion.runners[seat], self.round.users.get(seat));
        let nearest = self.round.gems.iter().enumerate().min_by_key(|(_, (_, gem))| at.distance(*gem));
        let (slot, &(kind, gem)) = nearest.expect("a running match has gems");
        *at = match user {
            Some(_) => at.toward(self.targets[seat].unwrap_or(*at), USER_STEP),
            None => at.toward(gem, BOT_STEP),
        };
        if at.distance(gem) <= REACH {
            if let Some(user) = user {
                ctx.send::<WalletService>(user).credit(kind.goods())?;
            }
            self.round.scores[seat] += 1;
            self.round.gems[slot].1 = Point::scattered(ctx.random_u64());
        }
        Ok(())
    }
}
