//! The grain `millet.User`: drives one user's sessions, and owns the stream of pushes that they all receive.
//!
//! The rules are in `millet_edge::login`. Each method that changes a session gives that state machine one input and then
//! calls `step` (in `driver`). That stores the record if it has changed, and starts or aborts jobs until they match the
//! state machine's list. A job (in `jobs`) runs off the turn, and its result is the next input. So no turn waits for a
//! gateway or for the application's grains (E23).
//!
//! ```plain
//! login -> step: start Ask -> its answer -> step: store, start Remind -> ... -> step: start Admit
//! ```
//!
//! The grain has two states. `session` is the login record, written before it is acted on (E3, E20). `stream` holds the
//! replay buffer only between an orderly deactivation and the next activation (E11).
//!
//! Most users are connected and idle, so that case is kept small. The grain frees its state machine when it can rebuild the
//! same from the stored record, and it needs no task of its own to watch its gateway (see `watches`).

mod driver;
mod jobs;
mod status;

use std::sync::{Arc, OnceLock};

use millet_edge::{
    bans::{Ban, Refusal},
    login::{Devices, Job, Login, Membership, PackedRecords, Presence, Rooms, Session, Values},
    protocol::{self, ConnectionId, StreamName},
    stream::{Image, Message, Position},
};
use millet_runtime::{Create, Ctx, EndReason, Grain, GrainOptions, Persistent};
use serde::{Deserialize, Serialize};

use self::driver::Work;
pub use self::status::{SessionStatus, UserStatus};
use crate::{
    players::{
        SHARDS, Shared,
        outlet::{HasOutlet, Outlet, Published, now},
    },
    reminders::{RemindCtx as _, Reminder},
};

/// The rooms after a join or a leave.
#[derive(Serialize, Deserialize)]
pub struct Changed {
    pub(crate) has_session: bool,
    /// The connection that is to hear of them.
    connection: Option<ConnectionId>,
    rooms: Rooms,
    /// The same for further sessions.
    #[serde(default)]
    others: Vec<(ConnectionId, Rooms)>,
}

impl Changed {
    /// Each connection that is to hear of its rooms.
    pub(crate) fn connections(mut self) -> Vec<(ConnectionId, Rooms)> {
        self.others.extend(self.connection.zip(Some(self.rooms)));
        self.others
    }
}

/// The grain of one user.
pub struct User {
    record: Persistent<PackedRecords>,
    image: Persistent<Option<Box<Image>>>,
    /// Empty while the user is connected and idle. The sessions are then rebuilt from `record` on demand.
    devices: OnceLock<Box<Devices>>,
    outlet: Outlet,
    /// By the index of its session.
    work: Vec<Work>,
    /// The streams' positions at a kick, up to which its clients get messages. Kept until their connections have ended.
    kick_positions: Box<[(StreamName, Position)]>,
    shared: Arc<Shared>,
}

impl Grain for User {
    type Service = UserService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(SHARDS)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        let shared = c.resource();
        let outlet = Outlet::new(StreamName::User(c.key().to_string().into()), &shared);
        Self {
            record: c.state("session"),
            image: c.state("stream"),
            devices: OnceLock::new(),
            outlet,
            work: Vec::new(),
            kick_positions: Box::default(),
            shared,
        }
    }

    millet_runtime::states!(record, image);

    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        let devices = Box::new(Devices::new(&self.record.unpack()));
        self.outlet.open(ctx, &mut self.image, 0).await?;
        for connection in devices.sessions().filter_map(Session::connection) {
            self.outlet.attach(ctx, connection.gateway);
        }
        self.devices = devices.into();
        self.step(ctx).await;
        Ok(())
    }

    async fn deactivate(&mut self, ctx: &Ctx<Self>, _: EndReason) {
        if self.devices().sessions().all(|session| session.record().presence == Presence::Out) {
            return;
        }
        *self.image = Some(Box::new(self.outlet.owner.image()));
        for index in 0..self.work.len() {
            if let Some(left) = self.work[index].grace_left(now(ctx)) {
                self.devices_mut().keep_grace(index, left.as_millis().try_into().ok());
            }
        }
        let records = PackedRecords::from(self.devices().records());
        if *self.record != records {
            *self.record = records;
        }
        // This tell activates the grain again at its next owner. If its gateway is dead, nothing else would (C4). If it
        // is lost, the reminder does the same later.
        let wake = user::WakeArgs { session: self.devices().session(0).record().session };
        let _lost = ctx.get::<UserService>(ctx.key().clone()).tell::<user::Wake>(wake);
    }
}

#[millet_macros::grain(name = "millet.User", key = text, crate = crate)]
impl User {
    /// Takes a login, or says why not.
    #[idempotent]
    async fn login(&mut self, ctx: &Ctx<Self>, request: Login) -> Option<Refusal> {
        self.take_login(ctx, request, None).await
    }

    /// The same with a device class.
    #[idempotent]
    async fn login_on(&mut self, ctx: &Ctx<Self>, request: protocol::DeviceLogin) -> Option<Refusal> {
        self.take_login(ctx, request.login, Some(&request.device)).await
    }

    /// A connection has ended.
    #[idempotent]
    async fn closed(&mut self, ctx: &Ctx<Self>, request: protocol::Closed) {
        self.devices_mut()
            .sessions_mut()
            .for_each(|session| session.closed(request.connection, request.is_final));
        self.step(ctx).await;
        self.end_if_unused(ctx);
    }

    /// A gateway wants the stream.
    #[idempotent]
    async fn attach(&mut self, ctx: &Ctx<Self>, request: protocol::Attach) {
        self.outlet.attach(ctx, request.gateway);
    }

    /// Gives a message its offset. `None` without a session.
    async fn push(&mut self, ctx: &Ctx<Self>, message: Message) -> Option<Published> {
        self.has_session().then(|| self.outlet.publish(ctx, message))
    }

    /// Ends all sessions. False if there was none. Clients still get their own stream, and `rooms` up to these positions.
    async fn kick(&mut self, ctx: &Ctx<Self>, reason: String, rooms: Vec<(StreamName, Position)>) -> bool {
        if self.devices().sessions().any(|session| session.connection().is_some()) {
            self.kick_positions = rooms
                .into_iter()
                .chain([(self.outlet.name.clone(), self.outlet.owner.tail.head())])
                .collect();
        }
        let had_session = self.devices_mut().kick(&reason, wall_ms(ctx));
        self.step(ctx).await;
        had_session
    }

    /// Stores a ban together with a kick.
    async fn set_ban(&mut self, ctx: &Ctx<Self>, ban: Ban, rooms: Vec<(StreamName, Position)>) {
        let reason = ban.reason.clone();
        self.devices_mut().set_ban(Some(ban));
        self.kick(ctx, reason, rooms).await;
    }

    /// Lifts the ban. False if none was in force.
    async fn unban(&mut self, ctx: &Ctx<Self>) -> bool {
        let was_banned = self.devices().ban(wall_ms(ctx)).is_some();
        if was_banned {
            self.devices_mut().set_ban(None);
            self.step(ctx).await;
        }
        was_banned
    }

    /// Drops what past sessions have left. False while one has not ended.
    #[idempotent]
    async fn forget(&mut self, ctx: &Ctx<Self>) -> bool {
        let is_forgotten = self.devices_mut().forget(wall_ms(ctx));
        if is_forgotten {
            self.work.drain(..).for_each(|mut work| work.stop(|_| true));
            self.step(ctx).await;
            // The last pushes are only in memory.
            ctx.deactivate_when_idle();
        }
        is_forgotten
    }

    /// Sets or removes a value in all sessions, or `only` in the one with this class and number. Returns for each what its
    /// connection is to hear, or `None` if the values would be too large.
    #[idempotent]
    async fn set_value(
        &mut self,
        ctx: &Ctx<Self>,
        only: Option<(Option<String>, u64)>,
        name: String,
        value: Option<String>,
    ) -> Option<Vec<Option<(ConnectionId, Values)>>> {
        let only = only.map(|(class, session)| (self.devices().index(class.as_deref()), session));
        let is_meant = |&index: &usize| {
            let record = self.devices().session(index).record();
            record.current.is_some() && only.is_none_or(|only| only == (Some(index), record.session))
        };
        let indexes: Vec<_> = (0..self.work.len()).filter(is_meant).collect();
        if !self.devices_mut().set_value(&indexes, &name, value.as_deref()) {
            return None;
        }
        indexes.iter().for_each(|&index| self.work[index].stop(|job| matches!(job, Job::Admit(..))));
        self.step(ctx).await;
        let news =
            |index| self.devices().session(index).connection().zip(self.devices().values(index).cloned());
        Some(indexes.into_iter().map(news).collect())
    }

    /// Adds a room to the sessions. `None` if they have as many as they may.
    #[idempotent]
    async fn join(&mut self, ctx: &Ctx<Self>, membership: Membership) -> Option<Changed> {
        let has_room = self.devices_mut().sessions_mut().all(|session| session.join(membership.clone()));
        let changed = self.rooms_changed(ctx).await;
        has_room.then_some(changed)
    }

    /// Takes a room from the sessions. Clients still get its messages up to `until`.
    #[idempotent]
    async fn leave(&mut self, ctx: &Ctx<Self>, room: String, until: Option<Position>) -> Changed {
        self.devices_mut().sessions_mut().for_each(|session| session.leave_at(&room, until));
        self.rooms_changed(ctx).await
    }

    /// The reminder of a session without a class.
    #[idempotent]
    async fn wake(&mut self, ctx: &Ctx<Self>, session: u64) {
        self.check(ctx, None, session).await;
    }

    /// The reminder of a session with a class.
    #[idempotent]
    async fn wake_device(&mut self, ctx: &Ctx<Self>, device: String, session: u64) {
        self.check(ctx, Some(&device), session).await;
    }

    /// How the user stands.
    async fn status(&self, ctx: &Ctx<Self>) -> UserStatus {
        UserStatus::of(self.devices(), wall_ms(ctx))
    }
}

impl User {
    async fn take_login(&mut self, ctx: &Ctx<Self>, login: Login, class: Option<&str>) -> Option<Refusal> {
        let head = self.outlet.owner.tail.head();
        let refusal = self.devices_mut().login(login, class, head, wall_ms(ctx));
        self.step(ctx).await;
        self.end_if_unused(ctx);
        refusal
    }

    /// A session's reminder has fired (E22). It is cancelled only here, and no later session has its name, so a cancel that
    /// comes late does no harm.
    async fn check(&mut self, ctx: &Ctx<Self>, class: Option<&str>, session: u64) {
        let record = self.devices().index(class).map(|index| self.devices().session(index).record());
        if record.is_none_or(|record| record.session != session || record.presence == Presence::Out) {
            let reminder = reminder(ctx, class, session);
            // If this fails, it fires once more.
            ctx.spawn(async move { reminder.cancel().await }, |_, _, _| ());
        }
        let stored = self.record.unpack();
        self.devices_mut().check(&stored);
        self.step(ctx).await;
    }

    fn devices(&self) -> &Devices {
        self.devices.get_or_init(|| Box::new(Devices::at_rest(&self.record.unpack())))
    }

    fn devices_mut(&mut self) -> &mut Devices {
        self.devices();
        self.devices.get_mut().expect("they were just rebuilt")
    }

    /// Frees the sessions of a connected user if [`User::devices`] would rebuild exactly the same.
    fn free_sessions_if_idle(&mut self) {
        if self.work.iter().all(Work::only_watches)
            && self.has_session()
            && *self.devices() == Devices::at_rest(&self.record.unpack())
        {
            self.devices.take();
        }
    }

    /// Does not rebuild `devices`, which is freed only while there is a session.
    fn has_session(&self) -> bool {
        self.devices.get().is_none_or(|it| it.sessions().any(|session| session.record().current.is_some()))
    }

    /// A resume can name any user without a token, so an activation that holds nothing ends at once.
    fn end_if_unused(&self, ctx: &Ctx<Self>) {
        if !self.has_session() && self.devices().sessions().all(Session::is_unused) {
            ctx.deactivate_when_idle();
        }
    }

    async fn rooms_changed(&mut self, ctx: &Ctx<Self>) -> Changed {
        self.step(ctx).await;
        let mut connected = self.devices().sessions().filter_map(|session| {
            // After a kick, the connection is among these until its end is confirmed.
            let connection = session.connection().or(session.record().unconfirmed.last().copied())?;
            Some((connection, session.record().rooms.clone()))
        });
        let (connection, rooms) = connected.next().unzip();
        let (rooms, others) = (rooms.unwrap_or_default(), connected.collect());
        Changed { has_session: self.has_session(), connection, rooms, others }
    }
}

fn reminder(ctx: &Ctx<User>, class: Option<&str>, session: u64) -> Reminder<UserService> {
    ctx.reminder(match class {
        Some(class) => format!("session {session} on {class}"),
        None => format!("session {session}"),
    })
}

fn wall_ms(ctx: &Ctx<User>) -> u64 {
    ctx.detached().clock().wall_ms()
}

impl HasOutlet for User {
    fn outlet(&mut self) -> &mut Outlet {
        &mut self.outlet
    }
}

#[cfg(test)]
mod tests {
    /// The allocator's next size would cost each session 128 bytes more.
    #[test]
    fn a_user_fits_into_512_bytes() {
        let bytes = size_of::<super::User>();
        assert!(bytes <= 512, "{bytes}");
    }
}
