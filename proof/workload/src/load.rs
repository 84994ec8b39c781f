//! The clients. Each has one operation under way, chooses by its own dice, and pauses in between.

use std::{sync::Arc, time::Duration};

use millet::Ran;
use millet_oracle::history::{Call, Served, Value, Workload};
use tokio::time::Instant;

use crate::{
    ask::{Failed, ask, perform, record, remind, tell, type_name},
    dice::Dice,
    grains::{alarm::alarm::SetArgs, sleeper},
    recorder::Recorder,
    settings::{Role, Settings},
    stop::Stop,
    way::Way,
};

/// How often a transfer is asked for again under its number.
const TRIES: u32 = 3;
/// The most that one transfer moves.
const AMOUNT: u64 = 20;
/// Long enough for a fault to begin before a reminder is due.
const REMIND_WITHIN_MS: u64 = 3_000;
/// How long a reminder's turn takes before it appends, so that crashes meet such turns.
const RING_MS: u64 = 200;
/// The same with [`Settings::long_rings`].
const LONG_RING_MS: u64 = 2_000;

/// Runs one client until it is stopped.
///
/// Cancel safety: dropping it leaves its operation without an end in the history: it may have run.
pub async fn client<W: Way>(
    role: Role,
    ways: Arc<[W]>,
    settings: Arc<Settings>,
    recorder: Arc<Recorder>,
    mut stop: Stop,
) {
    let dice = Dice::new(settings.seed, u64::from(role.client));
    let mut me = Client { role, ways, settings, recorder, dice, steps: 0, last_seen: (0, 0) };
    while !*stop.borrow() {
        me.step().await;
        me.steps += 1;
        let pause = me.pause();
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            // An error says that nobody can stop it any more: so be it.
            stopped = stop.changed() => if stopped.is_err() { return },
        }
    }
}

struct Client<W> {
    role: Role,
    ways: Arc<[W]>,
    settings: Arc<Settings>,
    recorder: Arc<Recorder>,
    dice: Dice,
    steps: u64,
    /// The register that it looked at last, and what that held.
    last_seen: (u64, u64),
}

impl<W: Way> Client<W> {
    fn pause(&mut self) -> Duration {
        let mean = match self.role.workload {
            // Sometimes long enough for its grain to be collected.
            Workload::Idle => self.settings.pause.max(sleeper::IDLE * 2),
            _ => self.settings.pause,
        };
        self.settings.draw_pause(mean, &mut self.dice, self.recorder.now())
    }

    /// The first of the keys that are in use now.
    fn base(&self) -> u64 {
        self.settings.first_key(self.role.workload, self.steps)
    }

    fn only_reads(&self) -> bool {
        self.settings.split && self.role.client % 2 == 1
    }

    fn way(&mut self) -> usize {
        if self.settings.split {
            let others = self.ways.len().saturating_sub(1).max(1);
            let own = if self.only_reads() { 1 + self.role.client as usize / 2 % others } else { 0 };
            return own % self.ways.len();
        }
        self.dice.below(self.ways.len() as u64) as usize
    }

    async fn step(&mut self) {
        let key = self.base() + self.dice.below(self.settings.keys);
        match self.role.workload {
            Workload::Counter if self.settings.step_downs => self.step_down().await,
            Workload::Counter | Workload::Singleton => self.ledger(key).await,
            // Its own, or others would keep it awake.
            Workload::Idle => self.ledger(u64::from(self.role.client) << 32 | self.base()).await,
            Workload::WriteBehind => self.diary(key).await,
            Workload::Nomad => self.nomad(key).await,
            Workload::Reminder => self.remind(key).await,
            Workload::Account => self.transfer(key).await,
            Workload::Register => self.register(key).await,
            Workload::Snowflake => {
                let key = self.dice.below(self.settings.issuers.max(1));
                // Always through the same node: it lives there as long as that node does.
                let way = (key % self.ways.len() as u64) as usize;
                let count = self.settings.ids_at_once;
                let _ = self.perform(way, key, Call::Ids { count }).await;
            }
            // It has clients of its own (`store_register`).
            Workload::Store => {}
        }
    }

    async fn ledger(&mut self, key: u64) {
        let call = match self.dice.below(100) {
            _ if self.only_reads() => Call::Ledger,
            0..=4 => Call::Ledger,
            90.. if self.role.workload == Workload::Counter => return self.tell(key).await,
            5..=9 if self.role.workload != Workload::Idle => Call::StepDown,
            _ => Call::Append,
        };
        let way = self.way();
        let _ = self.perform(way, key, call).await;
    }

    /// The second call races the release. The last comes through a node that knows no route to this fresh key, and so
    /// asks for the lease itself.
    async fn step_down(&mut self) {
        let (key, way) = (u64::from(self.role.client) << 32 | self.steps, self.way());
        let other = (way + 1) % self.ways.len();
        for (way, call) in [(way, Call::StepDown), (way, Call::Append), (other, Call::Append)] {
            let _ = self.perform(way, key, call).await;
        }
    }

    /// An answer promises that the entry stays only where nothing crashes.
    async fn diary(&mut self, key: u64) {
        let (way, workload) = (self.way(), Workload::WriteBehind);
        let (op, call) =
            self.recorder.invoke(self.role.client, workload, (type_name(workload), key), |_| Call::Append);
        let end = match ask(&self.ways[way], workload, key, op, &call, self.settings.deadline).await {
            Ok(_) if !self.settings.orderly => Err(Failed { ran: Ran::Unknown, why: "not saved yet".into() }),
            end => end,
        };
        let _ = record(&self.recorder, op, end);
    }

    async fn nomad(&mut self, key: u64) {
        let call = match self.dice.below(100) {
            0..=14 => Call::Ledger,
            15..=34 => Call::Migrate,
            35..=49 => Call::StepDown,
            _ => Call::Append,
        };
        let way = self.way();
        let _ = self.perform(way, key, call).await;
    }

    /// An append that a reminder makes. Its time is by the callers' clock, which is never wrong.
    async fn remind(&mut self, key: u64) {
        let (way, workload) = (self.way(), Workload::Reminder);
        let own = u64::from(self.role.client) << 32 | (self.steps / 2);
        let (key, ring_ms) = if self.settings.long_rings { (own, LONG_RING_MS) } else { (key, RING_MS) };
        let (op, _) =
            self.recorder.invoke(self.role.client, workload, (type_name(workload), key), |_| Call::Append);
        let due_ms = self.recorder.wall_ms() + self.dice.below(REMIND_WITHIN_MS);
        let _ = record(
            &self.recorder,
            op,
            remind(&self.ways[way], key, SetArgs { op, due_ms, ring_ms }, self.settings.deadline).await,
        );
    }

    /// An append that the key's neighbour tells it, or that a timer of its own makes.
    async fn tell(&mut self, key: u64) {
        let base = self.base();
        let neighbour = base + (key - base + self.dice.below(2)) % self.settings.keys;
        let grain = (type_name(Workload::Counter), key);
        let (op, _) = self.recorder.invoke(self.role.client, Workload::Counter, grain, |_| Call::Append);
        let way = self.way();
        let told = tell(&self.ways[way], (neighbour, key), op, self.settings.deadline).await;
        told.record(&self.recorder, op);
    }

    async fn register(&mut self, key: u64) {
        let expected = if self.last_seen.0 == key { self.last_seen.1 } else { 0 };
        let (way, act) = (self.way(), if self.only_reads() { 0 } else { self.dice.below(10) });
        let who = (self.role.client, Workload::Register, key);
        // Every value is written by one operation only: its own number.
        let call = |op| match act {
            0..=3 => Call::Read,
            4..=6 => Call::Write { value: op },
            _ => Call::Cas { from: expected, to: op },
        };
        let end = perform(&self.ways[way], &self.recorder, who, call, self.settings.deadline).await;
        if let Ok(Value::Register { value: seen } | Value::Swapped { seen, .. }) = end {
            self.last_seen = (key, seen);
        }
    }

    async fn perform(&mut self, way: usize, key: u64, call: Call) -> Result<Value, Failed> {
        let who = (self.role.client, self.role.workload, key);
        perform(&self.ways[way], &self.recorder, who, |_| call, self.settings.deadline).await
    }

    /// A transfer is asked for again under its number while its outcome is not known: one operation of
    /// the history. If any attempt may have run, a later refusal says nothing: the attempt may still be
    /// on its way.
    async fn transfer(&mut self, from: u64) {
        if self.settings.keys < 2 || self.dice.percent(5) {
            let way = self.way();
            let _ = self.perform(way, from, Call::Account).await;
            return;
        }
        let base = self.base();
        let to = base + (from - base + 1 + self.dice.below(self.settings.keys - 1)) % self.settings.keys;
        self.recorder.reaches(Workload::Account, to);
        let to = format!("{}/{to}", type_name(Workload::Account));
        let call = Call::Transfer { to, amount: 1 + self.dice.below(AMOUNT) };
        let grain = (type_name(Workload::Account), from);
        let (op, call) = self.recorder.invoke(self.role.client, Workload::Account, grain, |_| call);
        let mut may_have_run: Option<Failed> = None;
        let mut straggler =
            Straggler { recorder: self.recorder.clone(), until: Instant::now(), is_one: false };
        for attempt in 1..=TRIES {
            let way = self.way();
            let d = self.settings.deadline;
            // On a clock that is up to 10 % slower.
            (straggler.until, straggler.is_one) = (Instant::now() + d + d / 8, true);
            let end = ask(&self.ways[way], Workload::Account, from, op, &call, d).await;
            let end: Result<(Served, Value), Failed> = match (end, may_have_run.take()) {
                (Ok((_, Value::Refused { .. })), Some(earlier)) => Err(earlier),
                (Err(Failed { ran: Ran::No, .. }), Some(earlier)) => Err(earlier),
                (end, _) => end,
            };
            match end {
                Err(failed) if attempt < TRIES => {
                    may_have_run = Some(failed).filter(|f| f.ran != Ran::No);
                    tokio::time::sleep(self.settings.pause).await;
                }
                end => {
                    straggler.is_one = end.as_ref().is_err_and(|failed| failed.ran != Ran::No);
                    let _ = record(&self.recorder, op, end);
                    return;
                }
            }
        }
    }
}

/// A transfer whose end is not known, also because its client has gone: it may still begin to run.
struct Straggler {
    recorder: Arc<Recorder>,
    until: Instant,
    is_one: bool,
}

impl Drop for Straggler {
    fn drop(&mut self) {
        if self.is_one {
            self.recorder.straggler(self.until);
        }
    }
}
