//! What all connections of a gateway share: settings, routes, limits by address, counters.

use std::{
    hash::BuildHasher as _,
    net::IpAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use millet_core::{BootTime, map::Seeded, outcomes::CallOutcomes};
use parking_lot::{Mutex, MutexGuard, RwLock};
use serde_json::{Value, json};

use super::storm::LoginLimiter;
use crate::{
    Reason,
    bans::BannedNetworks,
    limits,
    proxy::Proxies,
    routes::Routes,
    rules::{RouteRate, Rules},
};

/// Addresses are hashed onto this many quotas, so unauthenticated clients cannot make the table grow.
const ADDRESSES: usize = 4096;
const SECOND: Duration = Duration::from_secs(1);

/// A gateway's settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The origins of pages that may connect; `*` stands for all.
    pub origins: Vec<String>,
    /// Between two heartbeats, in whole seconds.
    pub heartbeat: Duration,
    /// Connections at a time.
    pub connections: usize,
    /// What one connection may send.
    pub packets_per_second: u32,
    /// Connections of one address without a login, and their requests in a second.
    pub pending_per_address: u32,
    /// From one address in a second: bad tokens and failed resumes without a token; and, counted apart, calls before a
    /// login that choose a key and log nobody in.
    pub failures_per_second: u32,
}

/// Checks the tokens of clients (E30).
pub trait Tokens: Send + Sync {
    /// What a valid token says.
    ///
    /// # Errors
    /// Why it does not count.
    fn check(&self, token: &str) -> Result<Token, Reason>;

    /// The same, with the claims that only some tokens have.
    ///
    /// # Errors
    /// Why it does not count.
    fn check_with_claims(&self, token: &str) -> Result<(Token, ExtraClaims), Reason> {
        Ok((self.check(token)?, ExtraClaims::default()))
    }
}

/// Millet's own claims in a token.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ExtraClaims {
    /// `millet_device`: the device class of the session.
    pub device: Option<Arc<str>>,
    /// `millet_channels`: how many channels a connection may carry.
    pub channels: usize,
}

/// What a valid token says.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token {
    /// The whole `sub`.
    pub user: String,
    /// `iat`, since 1970; 0 if it has none.
    pub issued_ms: u64,
    /// `exp`, since 1970.
    pub expires_ms: u64,
}

/// A gateway's counters.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Figures {
    /// Connections that are logged in now.
    pub sessions: u64,
    /// Logins that have succeeded.
    pub logins: u64,
    /// Resumes that have succeeded.
    pub resumes: u64,
    /// Calls of clients that have left the gateway.
    pub calls: u64,
    /// Messages of streams that were taken for a write, for each member.
    pub messages: u64,
    /// Gaps in streams, for each member.
    pub gaps: u64,
    /// Refusals and ends of connections.
    pub refusals: Vec<(Reason, u64)>,
    /// The calls that have ended, by whose grain was called and by their outcome.
    #[doc(hidden)]
    pub outcomes: Vec<(&'static str, &'static str, u64)>,
}

#[derive(Default)]
pub(super) struct Counters {
    pub(super) sessions: AtomicU64,
    pub(super) logins: AtomicU64,
    pub(super) resumes: AtomicU64,
    pub(super) calls: AtomicU64,
    pub(super) messages: AtomicU64,
    pub(super) gaps: AtomicU64,
    pub(super) outcomes: CallOutcomes,
}

impl Counters {
    pub(super) fn session_ended(&self, was_open: bool) {
        self.sessions.fetch_sub(was_open.into(), Relaxed);
    }
}

/// A rate limiter (GCRA). Each use moves a point in time ahead by its cost; it may be [`limits::BURST`] ahead of now.
#[derive(Clone, Copy, Default)]
pub(super) struct Rate(BootTime);

impl Rate {
    pub(super) fn take(&mut self, cost: Duration, now: BootTime) {
        self.0 = self.0.max(now).after(cost);
    }

    fn allows(self, now: BootTime) -> Result<(), Reason> {
        if self.free_at() > now { Err(Reason::AddressLimit) } else { Ok(()) }
    }

    /// The earliest time of the next use.
    pub(super) fn free_at(self) -> BootTime {
        BootTime(0).after(self.0.since(BootTime(0)).saturating_sub(limits::BURST))
    }
}

/// The limits of one address on connections that have not logged in (E32).
#[derive(Default)]
struct AddressQuota {
    connections: u32,
    requests: Rate,
    failures: Rate,
    /// Each chosen key may activate a grain.
    keys: Rate,
    dictionaries: Rate,
}

/// The parts of [`Settings`] that change while the gateway runs.
#[derive(Default)]
pub(crate) struct Limits {
    connections: AtomicUsize,
    packets_per_second: AtomicU32,
    pending_per_address: AtomicU32,
    failures_per_second: AtomicU32,
}

impl Limits {
    pub(crate) fn set(&self, settings: &Settings) {
        self.connections.store(settings.connections, Relaxed);
        self.packets_per_second.store(settings.packets_per_second, Relaxed);
        self.pending_per_address.store(settings.pending_per_address, Relaxed);
        self.failures_per_second.store(settings.failures_per_second, Relaxed);
    }

    pub(crate) fn connections(&self) -> usize {
        self.connections.load(Relaxed)
    }
}

/// The time that one use takes of a rate.
fn cost_at(per_second: &AtomicU32) -> Duration {
    SECOND / per_second.load(Relaxed).max(1)
}

pub(crate) struct Policy {
    /// As they were at the start. `limits` has the current limits.
    pub(crate) settings: Settings,
    pub(crate) limits: Limits,
    pub(crate) proxies: Proxies,
    pub(crate) bans: RwLock<BannedNetworks>,
    /// The node is about to leave: load balancers are to send nobody here any more.
    pub(crate) is_leaving: AtomicBool,
    pub(crate) routes: Routes,
    rules: RwLock<Arc<Rules>>,
    pub(crate) storm: Mutex<LoginLimiter>,
    /// Where clients reach this gateway.
    pub(crate) url: OnceLock<String>,
    /// Where they should connect, best first.
    pub(crate) gateways: RwLock<Vec<String>>,
    /// How they reach this gateway over WebTransport. Its certificate changes with time.
    pub(crate) webtransport: OnceLock<Box<dyn Fn() -> Value + Send + Sync>>,
    tokens: Option<Arc<dyn Tokens>>,
    hasher: Seeded,
    addresses: Vec<Mutex<AddressQuota>>,
    pub(super) figures: Counters,
    refusals: Vec<AtomicU64>,
    /// Counts the transactions of clients that were aborted.
    pub(super) aborts: AtomicU64,
}

impl Policy {
    pub(crate) fn new(
        settings: Settings,
        proxies: Proxies,
        routes: Routes,
        tokens: Option<Arc<dyn Tokens>>,
    ) -> Self {
        let addresses = (0..ADDRESSES).map(|_| Mutex::default()).collect();
        let refusals = Reason::ALL.iter().map(|_| AtomicU64::new(0)).collect();
        let limits = Limits::default();
        limits.set(&settings);
        Self {
            settings,
            limits,
            proxies,
            bans: RwLock::default(),
            is_leaving: AtomicBool::new(false),
            routes,
            rules: RwLock::default(),
            storm: Mutex::new(LoginLimiter::new()),
            url: OnceLock::new(),
            gateways: RwLock::default(),
            webtransport: OnceLock::new(),
            tokens,
            hasher: Seeded::default(),
            addresses,
            figures: Counters::default(),
            refusals,
            aborts: AtomicU64::new(0),
        }
    }

    /// The answer to `GET /gateways`.
    pub(crate) fn where_to_connect(&self) -> Value {
        let mut answer = json!({ "urls": *self.gateways.read() });
        if let Some(describe) = self.webtransport.get().filter(|_| !self.is_leaving.load(Relaxed)) {
            answer["webtransport"] = describe();
        }
        answer
    }

    pub(crate) fn rules(&self) -> Arc<Rules> {
        self.rules.read().clone()
    }

    pub(crate) fn set_rules(&self, rules: Rules) {
        self.storm.lock().set_ceiling(rules.logins_per_second);
        *self.rules.write() = Arc::new(rules);
    }

    pub(super) fn route_rate(&self, route: &str) -> Option<RouteRate> {
        self.rules.read().rates.get(route).copied()
    }

    pub(crate) fn figures(&self) -> Figures {
        let Counters { sessions, logins, resumes, calls, messages, gaps, outcomes } = &self.figures;
        let [sessions, logins, resumes, calls, messages, gaps] =
            [sessions, logins, resumes, calls, messages, gaps].map(|counter| counter.load(Relaxed));
        let refusals =
            Reason::ALL.iter().zip(&self.refusals).map(|(why, n)| (*why, n.load(Relaxed))).collect();
        let outcomes = CallOutcomes::sums(std::slice::from_ref(outcomes));
        Figures { sessions, logins, resumes, calls, messages, gaps, refusals, outcomes }
    }

    pub(crate) fn count(&self, reason: Reason) {
        self.refusals[reason as usize].fetch_add(1, Relaxed);
    }

    pub(super) fn packet_cost(&self) -> Duration {
        cost_at(&self.limits.packets_per_second)
    }

    /// Counts a connection without a login. False if its address has too many.
    pub(super) fn enter(&self, address: IpAddr) -> bool {
        let mut quota = self.quota(address);
        let has_room = quota.connections < self.limits.pending_per_address.load(Relaxed);
        quota.connections += u32::from(has_room);
        has_room
    }

    pub(super) fn leave(&self, address: IpAddr) {
        self.quota(address).connections -= 1;
    }

    /// Counts a call before a login. Refusals cost time too, so one pauses its connection's `rate`: for so long that all
    /// connections of the address together get no more refusals than calls.
    pub(super) fn anonymous_call(
        &self,
        address: IpAddr,
        rate: &mut Rate,
        now: BootTime,
    ) -> Result<(), Reason> {
        let AddressQuota { requests, connections, .. } = &mut *self.quota(address);
        let cost = cost_at(&self.limits.pending_per_address);
        requests.allows(now).inspect_err(|_| rate.take(cost * *connections, now.after(limits::BURST)))?;
        requests.take(cost, now);
        Ok(())
    }

    /// Counts the bytes of a route dictionary before a login: a KiB is as much as a request (E32).
    pub(super) fn may_send_dictionary(&self, address: IpAddr, bytes: usize, now: BootTime) -> bool {
        let cost =
            cost_at(&self.limits.pending_per_address) * u32::try_from(bytes).unwrap_or(u32::MAX) / 1024;
        let rate = &mut self.quota(address).dictionaries;
        rate.allows(now).map(|()| rate.take(cost, now)).is_ok()
    }

    /// Whether the address may choose the key of another call before a login.
    pub(super) fn may_choose_key(&self, address: IpAddr, now: BootTime) -> Result<(), Reason> {
        self.quota(address).keys.allows(now)
    }

    /// Counts a call that has chosen its key and has logged nobody in.
    pub(super) fn chose_key(&self, address: IpAddr, now: BootTime) {
        self.quota(address).keys.take(cost_at(&self.limits.failures_per_second), now);
    }

    /// Whether the address may show another token or secret.
    pub(super) fn may_authenticate(&self, address: IpAddr, now: BootTime) -> Result<(), Reason> {
        self.quota(address).failures.allows(now)
    }

    /// Counts a failed authentication against the address.
    pub(super) fn failed(&self, address: IpAddr, now: BootTime) {
        self.quota(address).failures.take(cost_at(&self.limits.failures_per_second), now);
    }

    pub(super) fn claims(&self, token: &str) -> Result<(Token, ExtraClaims), Reason> {
        self.tokens.as_ref().map_or(Err(Reason::BadToken), |tokens| tokens.check_with_claims(token))
    }

    fn quota(&self, address: IpAddr) -> MutexGuard<'_, AddressQuota> {
        // One household has a whole /64.
        let network = match address.to_canonical() {
            IpAddr::V4(v4) => u128::from(v4.to_bits()) << 64,
            IpAddr::V6(v6) => v6.to_bits() >> 64,
        };
        self.addresses[self.hasher.hash_one(network) as usize % ADDRESSES].lock()
    }
}
