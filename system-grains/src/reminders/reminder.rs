//! What a grain does with its reminders: set, list, change, cancel.

use std::{
    fmt::Display,
    marker::PhantomData,
    time::{Duration, SystemTime},
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use millet_core::{
    CallError, Epoch, ErrorKind, Method, PlatformError, Service, envelope::no_context, limits,
};
use millet_runtime::{Ctx, Detached, Grain, Placement, encode_stored_args};

use crate::reminders::{
    Calls, PageService,
    page::{
        self,
        page::{Change as ChangeMethod, ChangeArgs, List, ListArgs},
    },
    reminded::{self, Reminded},
    repeat::{Missed, Repeat, Timing},
    schedule::Schedule,
    table::{Call, Change, Changed, Id, Row, Terms},
};

/// Bytes of a reminder's name, and of its encoded arguments: each save of a page writes all of its reminders.
pub(crate) const NAME_BYTES: usize = 128;
pub(crate) const ARGUMENT_BYTES: usize = 1024;

/// Gives [`Ctx`] its reminders. The futures borrow nothing, so they may be spawned.
pub trait RemindCtx<G: Grain> {
    /// Has the grain's method `M` called at the times of `schedule`. Replaces a reminder of the same name, and returns
    /// when it is stored. A periodic one with the same call and schedule keeps the calls that it owes, so `activate` may set it.
    ///
    /// Each call is made at least once: it is repeated until the method has answered.
    ///
    /// # Errors
    /// `TooLarge` for a name over 128 bytes or arguments over 1 KiB; `BadArgument` for a wrong schedule, for
    /// arguments that their own type cannot read back, and in a pool; else as any call. A repeat may begin a new series.
    ///
    /// Cancel safety: the reminder may be set or not.
    fn remind<M: Method<Service = G::Service>>(
        &self,
        name: &str,
        args: M::Args,
        schedule: Schedule,
    ) -> impl Future<Output = Result<(), PlatformError>> + Send + 'static;

    /// This grain's reminder of this name, whether or not it is set.
    fn reminder(&self, name: impl Into<String>) -> Reminder<G::Service>;

    /// This grain's reminders, in the order of their names.
    ///
    /// # Errors
    /// As any call.
    ///
    /// Cancel safety: only reads.
    fn reminders(&self) -> impl Future<Output = Result<Vec<ReminderInfo>, PlatformError>> + Send + 'static;

    /// The reminder that this turn is called for, if it is.
    fn reminded(&self) -> Option<Reminded>;
}

impl<G: Grain> RemindCtx<G> for Ctx<G> {
    fn remind<M: Method<Service = G::Service>>(
        &self,
        name: &str,
        args: M::Args,
        schedule: Schedule,
    ) -> impl Future<Output = Result<(), PlatformError>> + Send + 'static {
        let reminder = self.reminder(name);
        let change = reminder.setting::<M>(&args, schedule);
        async move {
            let (change, terms) = change?;
            reminder.store(change, terms).await.map(drop)
        }
    }

    fn reminder(&self, name: impl Into<String>) -> Reminder<G::Service> {
        let id = Id { grain: self.grain(), name: name.into() };
        let options = self.grain_options();
        Reminder {
            is_being_called: self.reminded().is_some_and(|reminded| reminded.name == id.name),
            id,
            by: self.epoch(),
            out: self.detached(),
            version: Some(*options.versions.end()).filter(|version| *version != 1),
            is_of_a_worker: matches!(options.placement, Placement::Pool(_)),
            service: PhantomData,
        }
    }

    fn reminders(&self) -> impl Future<Output = Result<Vec<ReminderInfo>, PlatformError>> + Send + 'static {
        let any = self.reminder("");
        async move { list(&any.out, &any.id, |_| true).await }
    }

    fn reminded(&self) -> Option<Reminded> {
        reminded::read(self.context(), self.grain(), self.call_id())
    }
}

/// A reminder that is set.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct ReminderInfo {
    /// Its name within its grain.
    pub name: String,
    /// The method that it calls.
    pub method: String,
    /// When it is due next. In the past while that call is not answered.
    pub due: SystemTime,
    /// Which time of its series that is, from 1.
    pub count: u64,
    /// Its period, if it has one.
    pub every: Option<Duration>,
    /// Its cron text and time zone, if it has them.
    pub cron: Option<(String, String)>,
    /// What becomes of missed times.
    pub missed: Missed,
}

impl From<Row> for ReminderInfo {
    fn from(Row { id, call, timing: Timing { due_ms, count, repeat, missed }, .. }: Row) -> Self {
        let (every, cron) = match repeat {
            Repeat::Never => (None, None),
            Repeat::EveryMs(ms) => (Some(Duration::from_millis(ms)), None),
            Repeat::Cron(cron) => (None, Some((cron.text, cron.zone))),
        };
        Self { name: id.name, method: call.method, due: reminded::time(due_ms), count, every, cron, missed }
    }
}

/// One reminder of a grain of service `S`. It may be used off the turn.
pub struct Reminder<S> {
    id: Id,
    by: Epoch,
    out: Detached,
    version: Option<u32>,
    is_of_a_worker: bool,
    /// The turn that made this serves the reminder's call.
    is_being_called: bool,
    service: PhantomData<fn() -> S>,
}

impl<S: Service> Reminder<S> {
    /// Short for [`RemindCtx::remind`] with [`Schedule::after`], and [`Schedule::every`] if there is a period.
    ///
    /// Cancel safety: the reminder may be set or not.
    pub async fn set<M: Method<Service = S>>(
        &self,
        args: M::Args,
        after: Duration,
        every: Option<Duration>,
    ) -> Result<(), PlatformError> {
        let schedule = every.into_iter().fold(Schedule::after(after), Schedule::every);
        let (change, terms) = self.setting::<M>(&args, schedule)?;
        self.store(change, terms).await.map(drop)
    }

    /// The reminder, if it is set.
    ///
    /// # Errors
    /// As any call.
    ///
    /// Cancel safety: only reads.
    pub async fn get(&self) -> Result<Option<ReminderInfo>, PlatformError> {
        let found = list(&self.out, &self.id, |key| self.id.path().any(|own| own == key)).await?;
        Ok(found.into_iter().find(|info| info.name == self.id.name))
    }

    /// Gives the reminder other times; method and arguments stay. False if it is not set.
    ///
    /// # Errors
    /// `BadArgument` for a wrong schedule; else as any call. It is safe to repeat.
    ///
    /// Cancel safety: the reminder may be changed or not.
    pub async fn change(&self, schedule: Schedule) -> Result<bool, PlatformError> {
        let terms = self.terms(&schedule);
        self.store(Change::Reschedule(self.timing(schedule)?), terms).await
    }

    /// Removes the reminder, if it is set. A call that is on its way still arrives.
    ///
    /// # Errors
    /// As any call. It is safe to repeat.
    ///
    /// Cancel safety: the reminder may be removed or not.
    pub async fn cancel(&self) -> Result<(), PlatformError> {
        self.store(Change::Cancel, Terms::default()).await.map(drop)
    }

    /// As [`RemindCtx::remind`], as a send: the reminder is set if and only if this turn's commit is stored, and shortly
    /// after it. So it may be used in a transaction.
    ///
    /// # Errors
    /// Those of `remind` for name, arguments and schedule, and those of a send. `Unavailable` if this node keeps no reminders.
    pub fn set_in_commit<M: Method<Service = S>>(
        &self,
        ctx: &Ctx<impl Grain<Service = S>>,
        args: M::Args,
        schedule: Schedule,
    ) -> Result<(), PlatformError> {
        let (change, terms) = self.setting::<M>(&args, schedule).inspect_err(|_| ctx.note_failed_send())?;
        self.send(ctx, change, terms)
    }

    /// As [`cancel`](Self::cancel), in the way of [`set_in_commit`](Self::set_in_commit). Both keep their order.
    ///
    /// # Errors
    /// Those of a send. `Unavailable` if this node keeps no reminders.
    pub fn cancel_in_commit(&self, ctx: &Ctx<impl Grain<Service = S>>) -> Result<(), PlatformError> {
        self.send(ctx, Change::Cancel, Terms::default())
    }

    fn send(&self, ctx: &Ctx<impl Grain>, change: Change, terms: Terms) -> Result<(), PlatformError> {
        // A send succeeds even if no node hosts its receiver.
        if ctx.resource::<Calls>().is_err() {
            ctx.note_failed_send();
            let what = "this node keeps no reminders; build it with .reminders()".into();
            return Err(ErrorKind::Unavailable { what }.into());
        }
        let root = self.id.path().next().expect("every path has a root");
        ctx.send::<PageService>(root).change_sent(self.id.clone(), self.by, change, terms)
    }

    fn setting<M: Method<Service = S>>(
        &self,
        args: &M::Args,
        schedule: Schedule,
    ) -> Result<(Change, Terms), PlatformError> {
        if self.is_of_a_worker {
            let why = "a pool's workers have no lasting identity, and so no reminders; let a grain with a key keep the \
                       reminder and call the pool";
            return Err(ErrorKind::BadArgument { why: why.into() }.into());
        }
        let args = encode_stored_args::<M>(args)?;
        for (what, bytes, limit) in
            [("name", self.id.name.len(), NAME_BYTES), ("arguments", args.len(), ARGUMENT_BYTES)]
        {
            if bytes > limit {
                let what = format!("a reminder's {what} of {bytes} bytes");
                return Err(ErrorKind::TooLarge { what, limit }.into());
            }
        }
        let call = Call { method: M::INFO.name.to_owned(), args: BASE64_STANDARD.encode(args) };
        let terms = self.terms(&schedule);
        Ok((Change::Set(call, self.timing(schedule)?), terms))
    }

    fn terms(&self, schedule: &Schedule) -> Terms {
        // The method is paying what the reminder owes, so there its times begin anew.
        let is_relative = schedule.is_relative() && !self.is_being_called;
        Terms { version: self.version, repeats_errors: schedule.repeats_errors, is_relative }
    }

    fn timing(&self, schedule: Schedule) -> Result<Timing, PlatformError> {
        schedule.begin(self.out.clock().wall_ms()).map_err(|why| ErrorKind::BadArgument { why }.into())
    }

    async fn store(&self, change: Change, terms: Terms) -> Result<bool, PlatformError> {
        store(&self.out, self.id.clone(), self.by, change, terms).await
    }
}

/// The reminders of the grain of `id` on the pages for which `reads` holds.
pub(crate) async fn list(
    out: &Detached,
    id: &Id,
    reads: impl Fn(u64) -> bool,
) -> Result<Vec<ReminderInfo>, PlatformError> {
    let (mut keys, mut found) = (Vec::from_iter(id.path().next()), Vec::new());
    while let Some(key) = keys.pop() {
        let (rows, children) = ask::<List>(out, key, &ListArgs { grain: id.grain.clone() }).await?;
        found.extend(rows.into_iter().map(ReminderInfo::from));
        keys.extend(children.into_iter().filter(|child| reads(*child)));
    }
    found.sort_by(|a: &ReminderInfo, b| a.name.cmp(&b.name));
    Ok(found)
}

pub(crate) fn not_kept() -> ErrorKind {
    ErrorKind::Unavailable { what: "no node keeps reminders; build the nodes with .reminders()".into() }
}

/// False if there was no reminder to change.
pub(crate) async fn store(
    out: &Detached,
    id: Id,
    by: Epoch,
    change: Change,
    terms: Terms,
) -> Result<bool, PlatformError> {
    let args = ChangeArgs { id, by, change, terms };
    for key in args.id.path() {
        match ask::<ChangeMethod>(out, key, &args).await? {
            Changed::Done => return Ok(true),
            Changed::NotFound => return Ok(false),
            Changed::Fenced => return Err(ErrorKind::Fenced.into()),
            Changed::Below => {}
        }
    }
    Err(ErrorKind::Overloaded { retry_after: Duration::from_secs(1), what: "the table of reminders".into() }
        .into())
}

/// Calls the page `key`.
pub(crate) async fn ask<M: Method<Error: Display>>(
    out: &Detached,
    key: u64,
    args: &M::Args,
) -> Result<M::Res, PlatformError> {
    let (to, args) = ((page::id(key), M::INFO.id), M::encode_args(args)?);
    let outcome = out.call(to, args, no_context(), limits::DEFAULT_DEADLINE).await;
    M::decode_result(outcome).map_err(|error| match error {
        CallError::App(why) => ErrorKind::Unknown { why: format!("storing a reminder: {why}") }.into(),
        CallError::Platform(error) if matches!(error.kind(), ErrorKind::NoSuchGrain { .. }) => {
            not_kept().into()
        }
        CallError::Platform(error) => error,
    })
}
