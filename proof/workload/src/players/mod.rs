//! A few players at the gateways, and the messages that are sent to them. One stays connected and listens. The others
//! take their own sessions over, lose connections, log out and vanish. `device` is one client.
//! `gifts` makes confirmed pushes and changes views.
//!
//! When the load stops, each waits for a new message in both its streams and for its gifts, is taken over, and vanishes.
//! Then their grains are read. So every run has something for C1 to C4 and C7 to judge.

mod device;
mod gifts;

use std::{
    collections::BTreeSet,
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
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use self::device::Device;
use crate::{
    Dice, Recorder, Stop, Way,
    grains::{
        chest::Chest,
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
/// Earlier users of one player who come back for their gifts at the same time.
const RETURNING: usize = 8;
/// Some failovers take longer and some do not.
const GRACE_MS: u64 = 4_000;
/// Of calls that come through no gateway.
const DEADLINE: Duration = Duration::from_secs(2);
/// For a step of the last scene, and again for LEFT. Far below the five minutes after which gateways and reminders repair all.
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
    /// The gifts whose pushes have arrived. Empty at the start.
    pub received: watch::Sender<BTreeSet<u64>>,
}

impl Players {
    /// Gives a node the players' grains.
    #[must_use]
    pub fn install(node: NodeBuilder) -> NodeBuilder {
        node.grain::<Player>().grain::<Lobby>().grain::<Chest>().confirmed_pushes()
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

    /// Plays until `stop`, which must come after the last fault. Every wait after it has a limit.
    ///
    /// Cancel safety: dropping it closes all connections; the oracle then misses the journals.
    pub async fn run<W: Way>(self, ways: Arc<[W]>, stop: Stop) {
        let (this, mut hall, mut seats) = (Arc::new(self), JoinSet::new(), JoinSet::new());
        hall.spawn(this.clone().announce(ways.clone(), None));
        for seat in 0..COUNT {
            seats.spawn(this.clone().play(seat, ways.clone(), stop.clone()));
        }
        for user in seats.join_all().await.concat() {
            if let Some(gifts) = this.read_chest(&ways, user).await {
                this.record(Play::Chest(user, gifts));
            }
        }
    }

    /// Returns the users that the player has been.
    async fn play<W: Way>(self: Arc<Self>, seat: u64, ways: Arc<[W]>, mut stop: Stop) -> Vec<u64> {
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
            () = self.keep_giving(&ways, &user) => {}
        }
        let last = user.load(Ordering::Relaxed);
        let ending = async {
            self.last_scene(&ways, last, devices).await;
            drop(pushes);
            self.read_journal(&ways, last, false).await;
        };
        let earlier: Vec<_> = (seat..last).step_by(COUNT as usize).collect();
        let returns = async {
            for users in earlier.chunks(RETURNING) {
                let all: JoinSet<_> =
                    users.iter().map(|user| self.clone().come_back(ways.clone(), *user)).collect();
                all.join_all().await;
            }
        };
        tokio::join!(biased; ending, returns);
        (seat..=last).step_by(COUNT as usize).collect()
    }

    /// A user who left during the faults gets the gifts that have waited since.
    async fn come_back<W: Way>(self: Arc<Self>, ways: Arc<[W]>, user: u64) {
        // The node that kept the user may have died in the grace period. No run waits for the reminder.
        // A login before LEFT would hide that LEFT is missing.
        if self.read_journal(&ways, user, true).await {
            self.collect_gifts(&ways, user, &mut Device::start(&self, user, false)).await;
            self.read_journal(&ways, user, false).await;
        }
    }

    async fn scene(self: &Arc<Self>, user: u64, devices: &mut Vec<Device>, dice: &mut Dice) {
        if is_listener(user) {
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

    async fn last_scene(self: &Arc<Self>, ways: &[impl Way], user: u64, mut devices: Vec<Device>) {
        let until = Instant::now() + PATIENCE * 3 / 4;
        let news = async {
            loop {
                let device = devices.pop().unwrap_or_else(|| Device::start(self, user, false));
                if device.wait_for_news(until).await {
                    break device;
                }
                sleep(self.pause).await;
            }
        };
        let Ok(mut older) = timeout(PATIENCE, news).await else { return };
        self.collect_gifts(ways, user, &mut older).await;
        let takeover = async {
            while !Device::start(self, user, false).listens().await {
                sleep(self.pause).await;
            }
        };
        let _oracle_tells = timeout(PATIENCE, takeover).await;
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

    /// Records a journal when it shows that the user has left, or as it is after [`PATIENCE`]. True if the user has left.
    async fn read_journal(&self, ways: &[impl Way], user: u64, wakes: bool) -> bool {
        let until = Instant::now() + PATIENCE;
        let (mut dice, mut journal) = (self.dice(self.recorder.number()), None);
        let is_here = |turns: &Vec<Turn>| {
            matches!(turns.iter().rfind(|turn| !matches!(turn, Turn::Call(_))), Some(Turn::Joined(_)))
        };
        while journal.as_ref().is_none_or(is_here) && Instant::now() < until {
            self.rest(&mut dice).await;
            journal = call::<Read>(pick(ways, &mut dice), user, ReadArgs { wakes }).await.ok().or(journal);
        }
        let Some(turns) = journal else { return false };
        let has_left = !is_here(&turns);
        self.record(Play::Journal(user, turns));
        has_left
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

fn is_listener(user: u64) -> bool {
    user.is_multiple_of(COUNT)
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
