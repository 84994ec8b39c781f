//! Leader, machine and holders under clocks that run at different rates, delays, stalls, one-way cuts
//! and leader changes: a holder never believes in a session that has ended (G1b; R6, R9, R21).
//! Simulated time; seeded; no thread.

use std::time::Duration;

use millet_core::{
    BootTime, Revision, SessionId, SessionLease,
    model::{Keepalive, KeepaliveAnswer, Verdict},
};

use crate::{
    leader::{LeaderClock, Offered, Proposal, Renewals, Turn},
    machine::{
        Reply, Ticked,
        tests::{Rig, TTL, realm},
    },
};

/// Small, seeded, good enough (splitmix64).
struct Rng(u64);
impl Rng {
    fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (z ^ (z >> 31)) % n
    }
    fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }
}

/// A machine's boot clock: real milliseconds at a rate, from some start.
#[derive(Clone, Copy)]
struct Local {
    start_ms: u64,
    /// The clock's milliseconds per thousand real ones.
    rate: u64,
}
impl Local {
    fn new(rng: &mut Rng, drift: u64) -> Self {
        // Mostly the extremes: that is where it breaks.
        let rate = match rng.below(3) {
            0 => 1000 - drift,
            1 => 1000 + drift,
            _ => 1000 - drift + rng.below(2 * drift + 1),
        };
        Self { start_ms: rng.below(1_000_000), rate }
    }
    fn at(self, real_ms: u64) -> BootTime {
        BootTime((self.start_ms * 1000 + real_ms * self.rate) * 1000)
    }
}

struct Holder {
    clock: Local,
    lease: SessionLease,
    number: u64,
    heard: u64,
    /// Instants before the first send, by keepalive number.
    sent: Vec<BootTime>,
    next_send: u64,
    cut_until: u64,
}

enum Message {
    Keepalive(usize, Keepalive),
    Answer(usize, KeepaliveAnswer),
    Commit,
}

struct World {
    rng: Rng,
    rig: Rig,
    now: u64,
    drift: u64,
    leader: Local,
    clock: LeaderClock,
    renewals: Renewals<usize>,
    under_way: Option<Proposal<usize>>,
    stalled_until: u64,
    leads_from: u64,
    holders: Vec<Holder>,
    /// Arrival time and message; order of arrival is by time.
    mail: Vec<(u64, Message)>,
    ended: u64,
    overlaps: u64,
}

impl World {
    fn new(seed: u64, drift: u64) -> Self {
        let mut rng = Rng(seed);
        let leader = Local::new(&mut rng, drift);
        let mut clock = LeaderClock::new(Duration::from_millis(100));
        clock.start(0, leader.at(0));
        Self {
            rng,
            rig: Rig::new(),
            now: 0,
            drift,
            leader,
            clock,
            renewals: Renewals::new(),
            under_way: None,
            stalled_until: 0,
            leads_from: 0,
            holders: Vec::new(),
            mail: Vec::new(),
            ended: 0,
            overlaps: 0,
        }
    }

    fn delay(&mut self) -> u64 {
        1 + if self.rng.one_in(20) { self.rng.below(1_500) } else { self.rng.below(20) }
    }

    fn open(&mut self, node: u64) {
        let id = self.rig.open(node, realm());
        let clock = Local::new(&mut self.rng, self.drift);
        let lease = SessionLease::opened(id, Duration::from_millis(TTL));
        let sent = vec![BootTime(0)];
        self.holders.push(Holder {
            clock,
            lease,
            number: 0,
            heard: 0,
            sent,
            next_send: self.now,
            cut_until: 0,
        });
    }

    /// Sends keepalives; a repeat keeps its number and its first instant (R5).
    fn send(&mut self) {
        for n in 0..self.holders.len() {
            if self.holders[n].lease.is_dead() || self.now < self.holders[n].next_send {
                continue;
            }
            let cut = self.rng.one_in(40).then(|| self.rng.below(9_000));
            let is_paused = self.rng.one_in(25);
            let pause = 3_000 + self.rng.below(6_000);
            let delay = self.delay();
            let now = self.now;
            let holder = &mut self.holders[n];
            let is_repeat = holder.number > holder.heard && !now.is_multiple_of(3);
            if !is_repeat {
                holder.number += 1;
                holder.sent.push(holder.clock.at(now));
            }
            holder.next_send = now + if holder.number > holder.heard { 250 } else { 500 };
            if let Some(ms) = cut {
                holder.cut_until = now + ms;
            }
            if is_paused {
                // Nothing goes out for a while: a full cut, or a pause that its clock counts.
                holder.next_send = now + pause;
            }
            let keepalive = Keepalive {
                session: holder.lease.id(),
                number: holder.number,
                heard: holder.heard,
                revision: Revision(0),
                activations: 0,
                reserve_ms: 0,
            };
            self.mail.push((now + delay, Message::Keepalive(n, keepalive)));
        }
    }

    fn deliver(&mut self) {
        let now = self.now;
        let (due, later) = std::mem::take(&mut self.mail).into_iter().partition(|(at, _)| *at <= now);
        self.mail = later;
        let due: Vec<(u64, Message)> = due;
        for (at, message) in due {
            match message {
                // A leader that stands still reads its sockets later.
                Message::Keepalive(n, keepalive) if now < self.stalled_until.max(self.leads_from) => {
                    self.mail.push((at + 1, Message::Keepalive(n, keepalive)));
                }
                Message::Keepalive(n, keepalive) => {
                    if let Offered::Answer(n, answer) = self.renewals.offer(&self.rig.machine, &keepalive, n)
                    {
                        self.answer(n, answer);
                    }
                }
                Message::Answer(n, answer) => self.hear(n, &answer),
                Message::Commit => self.commit(),
            }
        }
    }

    fn answer(&mut self, n: usize, answer: KeepaliveAnswer) {
        let at = self.now + self.delay();
        if at >= self.holders[n].cut_until {
            self.mail.push((at, Message::Answer(n, answer)));
        }
    }

    fn hear(&mut self, n: usize, answer: &KeepaliveAnswer) {
        let holder = &mut self.holders[n];
        holder.heard = holder.heard.max(answer.number);
        match answer.verdict {
            Verdict::Renewed => holder.lease.renewed(holder.sent[usize::try_from(answer.number).unwrap()]),
            Verdict::NotRenewed => {}
            Verdict::Dead => holder.lease.end(),
        }
    }

    fn lead(&mut self) {
        if self.now < self.stalled_until.max(self.leads_from) || self.under_way.is_some() {
            return;
        }
        if !self.clock.is_running() {
            // The first entry of this leadership has been applied just now.
            self.clock.start(self.rig.machine.time_ms(), self.leader.at(self.now));
        }
        if !self.now.is_multiple_of(100) || self.clock.turn(self.leader.at(self.now)) != Turn::Propose {
            return;
        }
        let closed = self.renewals.close();
        if self.rng.one_in(100) {
            // A pause exactly between closing and reading the clock.
            self.stalled_until = self.now + self.rng.below(3_000);
            let (late, leader) = (self.stalled_until, self.leader);
            match closed.stamp(&mut self.clock, || leader.at(late), 0) {
                Ok(proposal) => self.propose(proposal, late),
                Err(closed) => self.renewals.reopen(closed),
            }
            return;
        }
        if let Ok(proposal) = closed.stamp(&mut self.clock, || self.leader.at(self.now), 0) {
            self.propose(proposal, self.now);
        }
    }

    fn propose(&mut self, proposal: Proposal<usize>, at: u64) {
        self.under_way = Some(proposal);
        let delay = self.delay();
        self.mail.push((at + delay, Message::Commit));
    }

    /// The Tick under way is applied, or lost, or applied with an outcome nobody hears.
    fn commit(&mut self) {
        let Some(proposal) = self.under_way.take() else { return };
        let outcome = self.rng.below(20);
        if outcome == 0 {
            proposal.failed(&mut self.renewals);
            return;
        }
        let before: Vec<SessionId> = self.rig.machine.sessions().map(|s| s.id).collect();
        let Reply::Ticked(ticked) = self.rig.run(proposal.command().clone()) else { panic!("a Tick") };
        self.watch_for_overlaps(&before);
        if outcome == 1 {
            proposal.failed(&mut self.renewals);
            return;
        }
        self.clock.applied(ticked.time_ms, self.leader.at(self.now));
        self.answer_all(proposal, &ticked);
    }

    fn answer_all(&mut self, proposal: Proposal<usize>, ticked: &Ticked) {
        for (n, answer) in proposal.applied(&self.rig.machine, ticked) {
            self.answer(n, answer);
        }
    }

    /// From the moment its end is applied, others may be granted what a session held.
    fn watch_for_overlaps(&mut self, before: &[SessionId]) {
        for id in before.iter().filter(|id| self.rig.machine.is_ended(**id)) {
            self.ended += 1;
            let holder = self.holders.iter().find(|h| h.lease.id() == *id).expect("one of ours");
            if holder.lease.valid_at(holder.clock.at(self.now)) {
                self.overlaps += 1;
            }
        }
    }

    /// A new leader, with a clock of its own; what the old one had collected is lost with it.
    fn elect(&mut self) {
        self.leads_from = self.now + 300 + self.rng.below(1_500);
        self.leader = Local::new(&mut self.rng, self.drift);
        self.clock.stop();
        self.renewals = Renewals::new();
        if self.rng.one_in(2) {
            // Its last Tick is committed all the same.
            self.commit();
        }
        self.under_way = None;
        self.stalled_until = 0;
    }

    fn run(mut self, real_ms: u64) -> (u64, u64) {
        (1..=3).for_each(|node| self.open(node));
        while self.now < real_ms {
            self.now += 5;
            if self.rng.one_in(2_000) {
                self.elect();
            }
            if self.rng.one_in(1_000) {
                self.stalled_until = self.now + self.rng.below(5_000);
            }
            self.send();
            self.deliver();
            self.lead();
            let gone =
                self.holders.iter().filter(|h| self.rig.machine.session(h.lease.id()).is_none()).count();
            if self.holders.len() - gone < 3 && self.rng.one_in(100) {
                self.open(self.now);
            }
        }
        (self.ended, self.overlaps)
    }
}

fn all(drift: u64, seeds: u64) -> (u64, u64) {
    let runs = (0..seeds).map(|seed| World::new(seed, drift).run(60_000));
    runs.fold((0, 0), |(ended, overlaps), (e, o)| (ended + e, overlaps + o))
}

/// Within the kernel's bound of ±10 % no holder outlives its session.
/// Shows G1b.
#[test]
fn r9_no_holder_outlives_its_session_within_the_rate_bound() {
    let (ended, overlaps) = all(100, 200);
    assert_eq!(overlaps, 0, "of {ended} session ends");
    assert!(ended > 500, "only {ended} sessions ended: this shows little");
}

/// The control: far beyond the bound the same world does overlap, so the test above can fail.
#[test]
fn r9_control_rates_beyond_the_bound_overlap() {
    let (ended, overlaps) = all(300, 60);
    assert!(overlaps > 0, "no overlap in {ended} session ends at ±30 %");
}
