//! A few players at the gateways, and the messages that are sent to them. One stays connected and listens. The others
//! take their own sessions over, lose connections, log out and vanish. `device` is one client.
//!
//! When the load stops, each waits for a new message in both its streams, is taken over, and vanishes. Then the
//! journals of their grains are read. So every run has something for C1, C2 and C4 to judge.

mod device;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use millet::{NodeBuilder, config::Config, edge::limits::CALL_DEADLINE, world::Net};
use millet_core::{Key, Method, Ran};
use millet_oracle::history::{Observed, Play, PlayerLimits, Turn};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use self::device::Device;
use crate::{
    Dice, Recorder, Stop, Way,
    grains::{
        lobby::{
            Lobby, failure,
            lobby::{Announce, AnnounceArgs},
        },
        player::{
            HALL, Player,
            player::{Read, ReadArgs},
        },
    },
};

/// Players of a run. The first is the one that listens.
const COUNT: u64 = 3;
/// After so many scenes a player becomes a new user, so that no journal grows without end.
const SCENES: u64 = 16;
/// Some failovers take longer and some do not.
const GRACE_MS: u64 = 4_000;
/// Of calls that come through no gateway.
const DEADLINE: Duration = Duration::from_secs(2);
/// For the last scene, and again for LEFT. Far below the five minutes after which gateways and reminders repair all.
const PATIENCE: Duration = Duration::from_secs(25);

/// The players of one run.
pub struct Players {
    /// The clients' network.
    pub net: Arc<dyn Net>,
    /// Each connection goes to any of these addresses.
    pub gateways: Vec<String>,
    /// What every choice derives from.
    pub seed: u64,
    /// Mean pause between two calls of a client, and between two messages of a stream.
    pub pause: Duration,
    /// Takes their records.
    pub recorder: Arc<Recorder>,
}

impl Players {
    /// Gives a node the players' grains.
    #[must_use]
    pub fn install(node: NodeBuilder) -> NodeBuilder {
        node.grain::<Player>().grain::<Lobby>()
    }

    /// Makes a node a gateway that listens at this address.
    pub fn configure(config: &mut Config, listen: String) {
        let node = &mut config.node;
        node.roles.push("gateway".into());
        node.client_listen = listen;
        (node.client_heartbeat_ms, node.client_grace_ms, node.client_move_ms) = (2_000, GRACE_MS, 500);
    }

    /// For the history's header. Faults of `mild_kinds` end no node session.
    pub fn limits(mild_kinds: Vec<String>) -> PlayerLimits {
        // On a clock that is 10 % slow.
        let call_us = CALL_DEADLINE.as_secs() * 10_000_000 / 9;
        PlayerLimits { count: COUNT as usize, call_us, mild_kinds }
    }

    /// Plays until `stop`, which must come after the last fault, and ends within a minute of it.
    ///
    /// Cancel safety: dropping it closes all connections; the oracle then misses the journals.
    pub async fn run<W: Way>(self, ways: Arc<[W]>, stop: Stop) {
        let (this, mut hall, mut seats) = (Arc::new(self), JoinSet::new(), JoinSet::new());
        hall.spawn(this.clone().announce(ways.clone(), None));
        for seat in 0..COUNT {
            seats.spawn(this.clone().play(seat, ways.clone(), stop.clone()));
        }
        seats.join_all().await;
    }

    async fn play<W: Way>(self: Arc<Self>, seat: u64, ways: Arc<[W]>, mut stop: Stop) {
        let (user, mut pushes) = (Arc::new(AtomicU64::new(seat)), JoinSet::new());
        pushes.spawn(self.clone().announce(ways.clone(), Some(user.clone())));
        let (mut devices, mut dice) = (Vec::new(), self.dice(self.recorder.number()));
        let scenes = async {
            loop {
                for _ in 0..SCENES {
                    self.scene(user.load(Ordering::Relaxed), &mut devices, &mut dice).await;
                }
                devices.clear();
                user.fetch_add(COUNT, Ordering::Relaxed);
            }
        };
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = scenes => {}
        }
        let last = user.load(Ordering::Relaxed);
        let _oracle_tells = timeout(PATIENCE, self.last_scene(last, devices)).await;
        drop(pushes);
        let until = Instant::now() + PATIENCE;
        // The node that kept an earlier user may have died in the grace period. No run waits for the reminder.
        let read = |user| self.clone().read_journal(ways.clone(), user, user != last, until);
        (seat..=last).step_by(COUNT as usize).map(read).collect::<JoinSet<_>>().join_all().await;
    }

    async fn scene(self: &Arc<Self>, user: u64, devices: &mut Vec<Device>, dice: &mut Dice) {
        if user.is_multiple_of(COUNT) {
            *devices = vec![Device::start(self, user, false)];
            devices[0].ended().await;
            return self.rest(dice).await;
        }
        // Older devices go on calling until they are told to stop.
        devices.retain(|device| !device.has_ended());
        for _ in 0..=u8::from(dice.percent(25)) {
            devices.push(Device::start(self, user, true));
        }
        sleep(Duration::from_millis(500 + dice.below(5_000))).await;
        match dice.below(8) {
            0 => {
                for device in std::mem::take(devices) {
                    let _vanishes_instead = timeout(DEADLINE, device.log_out()).await;
                }
            }
            1 => {
                devices.clear();
                sleep(Duration::from_millis(dice.below(2 * GRACE_MS))).await;
            }
            _ => {}
        }
    }

    async fn last_scene(self: &Arc<Self>, user: u64, mut devices: Vec<Device>) {
        let until = Instant::now() + PATIENCE * 3 / 4;
        let _older = loop {
            let device = devices.pop().unwrap_or_else(|| Device::start(self, user, false));
            if device.wait_for_news(until).await {
                break device;
            }
            sleep(self.pause).await;
        };
        while !Device::start(self, user, false).listens().await {
            sleep(self.pause).await;
        }
    }

    /// Sends one message after the other: to whichever user a player is, or to the hall.
    async fn announce<W: Way>(self: Arc<Self>, ways: Arc<[W]>, to: Option<Arc<AtomicU64>>) {
        let key = self.recorder.number();
        let mut dice = self.dice(key);
        loop {
            self.rest(&mut dice).await;
            let (message, user) = (self.recorder.number(), to.as_ref().map(|to| to.load(Ordering::Relaxed)));
            self.record(Play::Send(message, user.map_or(HALL.into(), own_stream)));
            let end = call::<Announce>(pick(&ways, &mut dice), key, AnnounceArgs { message, user }).await;
            self.record(end.unwrap_or_else(|ran| failure(message, ran, "the lobby did not answer".into())));
        }
    }

    /// Records a journal when it shows that the user has left, or as it is at `until`.
    async fn read_journal<W: Way>(self: Arc<Self>, ways: Arc<[W]>, user: u64, wakes: bool, until: Instant) {
        let (mut dice, mut journal) = (self.dice(self.recorder.number()), None);
        let is_here = |turns: &Vec<Turn>| {
            matches!(turns.iter().rfind(|turn| !matches!(turn, Turn::Call(_))), Some(Turn::Joined(_)))
        };
        while journal.as_ref().is_none_or(is_here) && Instant::now() < until {
            self.rest(&mut dice).await;
            journal = call::<Read>(pick(&ways, &mut dice), user, ReadArgs { wakes }).await.ok().or(journal);
        }
        if let Some(turns) = journal {
            self.record(Play::Journal(user, turns));
        }
    }

    async fn rest(&self, dice: &mut Dice) {
        sleep(self.pause * (1 + dice.below(200) as u32) / 100).await;
    }

    fn dice(&self, whose: u64) -> Dice {
        Dice::new(self.seed, whose)
    }

    fn record(&self, play: Play) {
        self.recorder.observe(Observed::Player { play });
    }
}

/// What the history calls a user's own stream.
fn own_stream(user: u64) -> String {
    format!("user {user}")
}

fn pick<'a, T>(of: &'a [T], dice: &mut Dice) -> &'a T {
    &of[dice.below(of.len() as u64) as usize]
}

async fn call<M: Method>(way: &impl Way, key: u64, args: M::Args) -> Result<M::Res, Ran> {
    let end = timeout(2 * DEADLINE, way.call::<M>(Key::Int(key), args, DEADLINE)).await;
    end.map_err(|_| Ran::Unknown)?.map_err(|error| error.ran())
}
