//! The protocol state machine of one client connection. Pure ("sans-I/O"): `listen` drives it.
//!
//! Packets, the user grain's orders, call results and the time go in. Packets, calls and a login come out. A connection
//! goes through the handshake, logs in at most once, serves calls and subscriptions, and ends with a farewell. Invariants:
//!
//! - A closed connection never opens again. It reports `Ended` only when none of its calls can still start a turn (E2).
//! - Calls and messages leave only while the gateway's node session is valid (E6). Heartbeats do not need it.
//! - A client has at most one call in flight to each grain, which keeps its calls in order (E7).
//! - Backpressure: the link takes no input while its output buffer or call queue is full, or its rate is used up (C5).
//!
//! For example, `packet` decodes a request and queues it. `next_call` hands it to the driver once its grain is free.
//! `answered` takes the result and encodes the response, and `output` gives the bytes for the next write.
//!
//! - Login: `session` (handshake, tokens, orders), `admission` (the stage), `storm` (admission control), `forms`
//!   (capabilities).
//! - Calls: `data` (dispatch), `screen` (rates, middleware), `calls` (the queue), `answers`, `later` (deferred replies).
//! - Messages: `places` (subscriptions), `streams` and `events` (delivery), `datagrams` (WebTransport), `watches` (views).
//! - Others: `policy` (shared by all connections), `extras` (rarely used fields), `carrier` (a game server's channels).

mod admission;
mod answers;
mod calls;
mod carrier;
mod data;
mod datagrams;
mod events;
mod extras;
mod forms;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzzing;
mod later;
mod places;
mod policy;
mod screen;
mod session;
mod storm;
mod streams;
mod watches;

use std::{borrow::Cow, net::IpAddr, sync::Arc, time::Duration};

use millet_core::BootTime;
use serde_json::Value;

pub use self::{
    admission::Admission,
    policy::{ExtraClaims, Figures, Settings, Token, Tokens},
};
use self::{
    calls::Calls,
    forms::Capabilities,
    places::Subscriptions,
    policy::Rate,
    session::{Pending, Renewal},
};
pub(crate) use self::{
    calls::Outgoing,
    policy::Policy,
    storm::{LOGINS_AT_ONCE, LoginLimiter},
};
use crate::{
    Farewell, Reason,
    connection_id::{ConnectionId, Stage},
    limits,
    wire::{self, Data, Id, Kind, Upgrade},
};

/// The shortest time between two unscheduled heartbeats, and between two `millet.limit` notices.
const REPEAT: Duration = Duration::from_millis(500);

/// The moment at which a link is driven.
#[derive(Clone, Copy)]
pub(crate) struct Now {
    pub(crate) boot: BootTime,
    /// Wall-clock milliseconds since 1970, used only for the times in tokens.
    pub(crate) wall_ms: u64,
    /// The gateway's node session is valid at `boot` (E6).
    pub(crate) is_valid: bool,
}

/// The state of pomelo's handshake.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Handshake {
    Expected,
    Unanswered,
    Answered,
    Done,
}

/// A logout, with the id of its request.
struct Logout(Option<Id>);

/// The gateway's state of one client connection.
pub(crate) struct Link {
    policy: Arc<Policy>,
    pub(crate) id: ConnectionId,
    /// The client's address, as far as it is known.
    pub(crate) address: IpAddr,
    /// It comes from a trusted proxy, which has yet to name the client.
    is_proxied: bool,
    /// It counts among its address's connections without a login.
    counts_as_anonymous: bool,
    secret: [u8; 16],
    handshake: Handshake,
    /// The handshake has offered Millet's extension (`sys.millet`), as the SDKs do. Plain pomelo clients lack it.
    pub(crate) has_extension: bool,
    /// It also reads packets that are cut into several WebSocket messages.
    pub(crate) takes_pieces: bool,
    /// The client has asked which routes it may retry.
    repeats: bool,
    /// It fetches confirmed pushes, and this gateway offers them.
    confirms: bool,
    capabilities: Capabilities,
    /// The route dictionary that the handshake's answer has given the client.
    dictionary: Option<Arc<wire::Dictionary>>,
    admission: Admission,
    /// The user whom its login names, and the session's number once that is answered.
    user: Option<Arc<str>>,
    session: Option<u64>,
    /// The time of the user's last kick. A token that was issued up to then cannot renew the session (E30).
    revoked_ms: Option<u64>,
    pending: Option<Box<Pending>>,
    renewal: Option<Box<Renewal>>,
    calls: Calls,
    parked: Option<Box<later::Parked>>,
    route_rates: Option<Box<screen::RouteRates>>,
    streams: Subscriptions,
    watches: Option<Box<watches::Watches>>,
    extras: Option<Box<extras::Extras>>,
    /// When the connection will be closed, and for which reason.
    deadline: (BootTime, Reason),
    /// The handshake will be refused.
    early_refusal: Option<Reason>,
    /// The client sends nothing more.
    is_input_over: bool,
    /// Why it has ended, until the client is told.
    farewell: Option<Box<Farewell>>,
    /// The client's logout, until the user's grain has stored it.
    logout: Option<Logout>,
    rate: Rate,
    last_seen: BootTime,
    /// When the next heartbeat is due.
    next_beat: BootTime,
    /// When the last heartbeat was sent.
    last_beat: BootTime,
    next_limit_notice: BootTime,
    /// Packets that may leave without a valid node session, and all others.
    control: Vec<u8>,
    out: Vec<u8>,
}

impl Link {
    /// A new connection. An `early_refusal` is sent later, when the client's transport is known.
    pub(crate) fn new(
        policy: Arc<Policy>,
        id: ConnectionId,
        address: IpAddr,
        secret: u128,
        early_refusal: Option<Reason>,
        now: BootTime,
    ) -> Self {
        let is_proxied = policy.proxies.trusts(address);
        let counts_as_anonymous = !is_proxied && policy.enter(address);
        let early_refusal =
            early_refusal.or((!counts_as_anonymous && !is_proxied).then_some(Reason::AddressLimit));
        let wait = if early_refusal.is_some() { limits::BURST } else { limits::HANDSHAKE };
        Self {
            policy,
            id,
            address,
            is_proxied,
            counts_as_anonymous,
            secret: secret.to_be_bytes(),
            handshake: Handshake::Expected,
            has_extension: false,
            takes_pieces: false,
            repeats: false,
            confirms: false,
            capabilities: Capabilities::default(),
            dictionary: None,
            admission: Admission::default(),
            user: None,
            session: None,
            revoked_ms: None,
            pending: None,
            renewal: None,
            calls: Calls::default(),
            parked: None,
            route_rates: None,
            streams: Subscriptions::default(),
            watches: None,
            extras: None,
            deadline: (now.after(wait), early_refusal.unwrap_or(Reason::Timeout)),
            early_refusal,
            is_input_over: false,
            farewell: None,
            logout: None,
            rate: Rate::default(),
            last_seen: now,
            next_beat: BootTime::NEVER,
            last_beat: BootTime(0),
            next_limit_notice: BootTime(0),
            control: Vec::new(),
            out: Vec::new(),
        }
    }

    pub(crate) fn is_accepted(&self) -> bool {
        self.early_refusal.is_none()
    }

    pub(crate) fn stage(&self) -> Stage {
        self.admission.stage(self.calls.may_start_turns() || self.has_last_messages())
    }

    /// The transport is known. Plain TCP has no `upgrade`, and a WebSocket has it once.
    pub(crate) fn opened(&mut self, upgrade: Option<Upgrade>, now: Now) {
        let Upgrade { forwarded_for, foreign_origin } = upgrade.unwrap_or_default();
        if std::mem::take(&mut self.is_proxied) {
            self.address = self.policy.proxies.client(self.address, &forwarded_for);
            self.counts_as_anonymous = self.policy.enter(self.address);
            if !self.counts_as_anonymous && self.is_accepted() {
                self.early_refusal = Some(Reason::AddressLimit);
                self.deadline = (now.boot.after(limits::BURST), Reason::AddressLimit);
            }
        }
        if foreign_origin.is_some() {
            self.close(Farewell { reason: Reason::Origin, text: foreign_origin });
        }
    }

    /// A blocked write has advanced. That counts as a sign of life: on a slow line, our pings queue behind the data.
    pub(crate) fn note_write_progress(&mut self, now: Now) {
        self.last_seen = now.boot;
    }

    /// A part of a packet has arrived. The client's ping may be queued behind the rest, so it gets a heartbeat now.
    pub(crate) fn note_partial_packet(&mut self, now: Now) {
        self.last_seen = now.boot;
        if self.has_extension && self.handshake == Handshake::Done && now.boot >= self.last_beat.after(REPEAT)
        {
            wire::put_packet(&mut self.control, Kind::Heartbeat, &[]);
            self.last_beat = now.boot;
        }
    }

    /// The user whom its login names, answered or not.
    pub(crate) fn user(&self) -> Option<&Arc<str>> {
        self.user.as_ref()
    }

    /// Whether the driver may read the next packet. A client that is held back is told why.
    pub(crate) fn takes_input(&mut self, now: Now) -> bool {
        if self.is_input_over || self.admission.is_closing() || self.awaits_handshake_check() {
            return false;
        }
        let limit = match () {
            () if self.out.len() + self.control.len() >= limits::WRITE_BYTES => None,
            () if self.calls.is_full() => Some(Reason::TooManyCalls),
            () if self.rate.free_at() > now.boot => Some(Reason::Flood),
            () => return true,
        };
        // The client's heartbeats are not read meanwhile, so it must not time out.
        self.last_seen = now.boot;
        if let Some(limit) =
            limit.filter(|_| self.handshake == Handshake::Done && now.boot >= self.next_limit_notice)
        {
            self.next_limit_notice = now.boot.after(REPEAT);
            self.policy.count(limit);
            self.push("millet.limit", &limit.json());
        }
        false
    }

    /// Counts bytes against the client's rate: a KiB is as much as a packet.
    pub(crate) fn charge(&mut self, bytes: usize, now: Now) {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.rate.take(self.policy.packet_cost() * bytes / 1024, now.boot);
    }

    /// Takes a packet of the client.
    pub(crate) fn packet(&mut self, kind: Kind, body: &[u8], now: Now) {
        self.last_seen = now.boot;
        self.rate.take(self.policy.packet_cost(), now.boot);
        let taken = match (kind, self.handshake) {
            (Kind::Handshake, Handshake::Expected) => self.handle_handshake(body, now),
            (Kind::Ack, Handshake::Answered) => {
                self.handshake = Handshake::Done;
                self.next_beat = if self.has_extension {
                    now.boot.after(self.policy.settings.heartbeat)
                } else {
                    now.boot
                };
                Ok(())
            }
            (Kind::Heartbeat, _) => {
                self.heartbeat(body);
                Ok(())
            }
            (Kind::Data, Handshake::Done) if self.take_part(body) => Ok(()),
            (Kind::Data, Handshake::Done) => self.reliable_data(body, now),
            (Kind::Data | Kind::Ack, Handshake::Expected | Handshake::Unanswered | Handshake::Answered) => {
                Err(Reason::EarlyData)
            }
            (Kind::Handshake | Kind::Ack | Kind::Kick | Kind::Position, _) => Err(Reason::BadPacket),
        };
        if let Err(reason) = taken {
            self.close(reason.into());
        }
    }

    /// No more packets come. After [`Reason::Closed`], the calls that were read are still made, for a while.
    pub(crate) fn input_ended(&mut self, reason: Reason, now: Now) {
        self.is_input_over = true;
        match reason {
            Reason::Closed => {
                self.deadline = self.deadline.min((now.boot.after(limits::CALL_DEADLINE), reason))
            }
            _ => self.close(reason.into()),
        }
    }

    /// Ends the connection: nothing more is read, and no call leaves. The farewell follows the last answer (E2, E24).
    pub(crate) fn close(&mut self, farewell: Farewell) {
        if !self.admission.end() {
            return;
        }
        self.policy.count(farewell.reason);
        self.policy.figures.session_ended(self.session.is_some());
        self.abandon_login(farewell.reason);
        self.refuse_waiting(farewell.reason);
        self.streams.clear();
        self.farewell = Some(Box::new(farewell));
    }

    /// Whether the client waits for the answer to its logout.
    pub(crate) fn is_logging_out(&self) -> bool {
        self.logout.is_some()
    }

    /// The report of the connection's end is over. `is_stored`: the user's grain has answered it, or was never needed.
    pub(crate) fn reported(&mut self, is_stored: bool) {
        match self.logout.take() {
            Some(Logout(id)) if is_stored => self.answer(id, "{}"),
            Some(Logout(id)) => self.fail(id, Reason::Busy.json(), "unknown"),
            None => {}
        }
    }

    /// Asks a client with the extension to move to another gateway. Others are closed if this one `is_leaving`.
    pub(crate) fn ask_to_move(&mut self, is_leaving: bool) {
        match self.has_extension && matches!(self.handshake, Handshake::Answered | Handshake::Done) {
            _ if self.admission.is_closing() || self.control.len() >= limits::WRITE_BYTES => {}
            // It would resume on two connections at once. The gateway asks again.
            true if self.pending.is_some() || self.handshake == Handshake::Answered => {}
            true => Data::Push(b"millet.move").put(&mut self.control, "{}"),
            false if is_leaving => self.close(Reason::Leaving.into()),
            false => {}
        }
    }

    /// Handles timeouts and heartbeats, and returns when to call it next.
    pub(crate) fn tick(&mut self, now: Now) -> BootTime {
        let heartbeat = self.policy.settings.heartbeat;
        let silent = match self.handshake {
            Handshake::Unanswered | Handshake::Expected => BootTime::NEVER,
            Handshake::Answered | Handshake::Done => self.last_seen.after(2 * heartbeat + REPEAT),
        };
        let (end, reason) = self.deadline.min((silent, Reason::Heartbeat));
        if self.is_input_over && !self.calls.has_waiting() && !self.is_draining() {
            self.close(if self.is_logging_out() { Reason::LoggedOut } else { Reason::Closed }.into());
        } else if now.boot >= end {
            self.close(reason.into());
        }
        let calls = self.calls.expire(now.boot).min(self.expire_parked(now));
        if let Some(late) = self.await_last_messages(now) {
            return calls.min(late);
        }
        if self.admission.is_closing() {
            self.say_farewell(now);
            return calls;
        }
        if now.boot >= self.next_beat {
            let (body, next) = if self.has_extension {
                (wire::PING, now.boot.after(heartbeat))
            } else {
                (&[][..], BootTime::NEVER)
            };
            wire::put_packet(&mut self.control, Kind::Heartbeat, &[body]);
            self.next_beat = next;
            self.last_beat = now.boot;
        }
        let rate = Some(self.rate.free_at()).filter(|free| *free > now.boot).unwrap_or(BootTime::NEVER);
        end.min(calls).min(self.next_beat).min(rate)
    }

    /// The packets for the next write, and whether they need a valid node session.
    pub(crate) fn output(&mut self, now: Now) -> (Vec<u8>, bool) {
        let mut packets = std::mem::take(&mut self.control);
        let needs_lease = now.is_valid && !self.out.is_empty();
        match (needs_lease, packets.is_empty()) {
            (true, true) => packets = std::mem::take(&mut self.out),
            (true, false) => packets.extend(std::mem::take(&mut self.out)),
            (false, _) => {}
        }
        (packets, needs_lease)
    }

    /// Whether [`Link::output`] has given the last packet.
    pub(crate) fn is_output_complete(&self) -> bool {
        self.admission.is_closing()
            && self.farewell.is_none()
            && self.out.is_empty()
            && self.control.is_empty()
    }

    /// The memory that its buffers take.
    pub(crate) fn bytes(&self) -> usize {
        self.out.capacity() + self.control.capacity() + self.calls.bytes()
    }

    fn heartbeat(&mut self, body: &[u8]) {
        match (self.handshake, self.has_extension) {
            (Handshake::Done, true) if body == wire::PING => {
                wire::put_packet(&mut self.control, Kind::Heartbeat, &[])
            }
            // Some clients answer each heartbeat at once.
            (Handshake::Done, false) => self.next_beat = self.next_beat.min(self.last_beat.after(REPEAT)),
            _ => {}
        }
    }

    fn say_farewell(&mut self, now: Now) {
        let Some(farewell) = self.farewell.take_if(|_| self.calls.are_answered() && self.logout.is_none())
        else {
            return;
        };
        let kind = if self.handshake == Handshake::Unanswered { Kind::Handshake } else { Kind::Kick };
        let mut body = self.tell_ban(farewell.json());
        if farewell.reason == Reason::Crowded {
            body["retry_after_ms"] =
                serde_json::json!(self.policy.storm.lock().retry_after(now.boot).as_millis());
        }
        let to = if self.out.is_empty() { &mut self.control } else { &mut self.out };
        wire::put_packet(to, kind, &[wire::escape(&body.to_string()).as_bytes()]);
    }

    fn push(&mut self, route: &str, body: &Value) {
        Data::Push(route.as_bytes()).put(&mut self.out, &wire::escape(&body.to_string()));
    }

    fn answer(&mut self, id: Option<Id>, json: &str) {
        if let Some(id) = id {
            self.put(Data::Response(id), &self.readable(json));
        }
    }

    /// JSON as this client can read it.
    fn readable<'a>(&self, json: &'a str) -> Cow<'a, str> {
        if self.has_extension { json.into() } else { wire::escape(json) }
    }

    /// Adds a result or an event.
    fn put(&mut self, data: Data<'_>, json: &str) {
        data.put(&mut self.out, &if self.has_extension { json.into() } else { wire::as_object(json) });
    }

    fn fail(&mut self, id: Option<Id>, mut error: Value, ran: &str) {
        error["ran"] = ran.into();
        let data = match id {
            Some(id) if self.has_extension => Data::Failure(id),
            Some(id) => Data::Response(id),
            None => Data::Push(b"millet.error"),
        };
        let error = self.tell_ban(error).to_string();
        let error = self.readable(&error);
        data.put(&mut self.out, &error);
    }

    /// Refuses one request; the connection goes on.
    fn refuse(&mut self, id: Option<Id>, reason: Reason) {
        self.policy.count(reason);
        self.fail(id, reason.json(), "no");
    }

    fn release_address_quota(&mut self) {
        if std::mem::take(&mut self.counts_as_anonymous) {
            self.policy.leave(self.address);
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.release_address_quota();
        self.policy.figures.session_ended(self.session.is_some() && !self.admission.is_closing());
    }
}
