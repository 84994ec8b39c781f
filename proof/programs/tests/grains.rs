//! The grain types of both builds. Their methods differ only in attributes, and hand each turn to the interpreter.

use std::{cell::Cell, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use millet::{
    NodeBuilder, PagedTable, Table,
    data::DataError,
    prelude::*,
    reminders::Schedule,
    tasks::{Ended, HasTasks, NewTask, Task, TaskResult, Tasks},
    testing::{grain_id, repairs::Job},
};
use parking_lot::Mutex;

use crate::{
    entry::Entry,
    history::{ActId, Error, History, TurnId},
    interpreter::{self, Access, Memory},
    methods::{Aliased, Answer as _, aliased},
    plan::{Note, Stride},
    program::{Build, Field, GRAINS, Kind, Method, Program},
    subscriber::{NEWS, Subscriber},
    tasks::{Errand, Signals},
};

/// The entry of the request context that names a call's act. As an argument, it would differ between tries.
pub const CAUSE: &str = "act";
/// The entry that names the request from outside. It stands for a player's identity.
pub const REQUEST: &str = "request";
/// The state in which a grain keeps its [`Note`]s.
pub const NOTES: &str = "notes";
const RETENTION: Duration = Duration::from_hours(30 * 24);
const WRITE_BEHIND: Duration = Duration::from_millis(200);

thread_local! {
    /// Whether the types have history in the cluster that this thread runs.
    pub static HAS_HISTORY: Cell<bool> = const { Cell::new(false) };
}

/// A resource of every host: the programs of its cluster.
pub type Programs = Vec<Arc<Running>>;

/// A program in a cluster.
pub struct Running {
    pub number: usize,
    pub program: Program,
    pub history: Mutex<History>,
}

/// The stored fields of a grain of any type.
pub struct Fields<'a> {
    /// In the order of [`Field`].
    pub states: [&'a mut Persistent<Vec<Entry>>; 3],
    pub table: &'a mut Table<u64, Entry>,
    pub paged: &'a mut PagedTable<u64, Entry>,
    pub tasks: &'a mut Tasks,
}

/// The same, to read.
#[derive(Clone, Copy)]
pub struct SharedFields<'a> {
    pub states: [&'a Persistent<Vec<Entry>>; 3],
    pub table: &'a Table<u64, Entry>,
    pub paged: &'a PagedTable<u64, Entry>,
}

/// A reference to a grain of any type.
pub trait Callee: Send + Sync {
    fn detach(&self) -> Box<dyn Callee>;
    /// The same, for calls that serve this request from outside.
    fn serving(&self, request: ActId) -> Box<dyn Callee>;
    fn run(&self, method: Method, name: String, cause: ActId) -> BoxFuture<'_, Result<TurnId, Error>>;
    fn has_reminders(&self) -> BoxFuture<'_, bool>;
}

/// How a grain has one of its own methods called later.
pub enum Later {
    Reminder(Schedule),
    ReminderInCommit(Schedule),
    Timer(Duration),
}

/// What the interpreter needs of a type's generated code.
pub trait Actor: Grain {
    fn new_task(errand: Errand) -> NewTask<Self>;

    fn send(
        ctx: &Ctx<impl Grain>,
        key: u64,
        delay: Option<Duration>,
        method: Method,
        name: String,
    ) -> Result<(), PlatformError>;

    fn call_later(
        ctx: &Ctx<Self>,
        later: Later,
        method: Method,
        name: String,
    ) -> BoxFuture<'_, Result<(), PlatformError>>;
}

/// Declares a grain type in a module of its own. `$added` is the argument of the new build.
macro_rules! grain_type {
    ($module:ident, $name:tt, $kind:ident, $options:expr $(, $added:ident)?) => {
        pub mod $module {
            use super::*;

            pub struct Scripted {
                through: Persistent<Vec<Entry>>,
                behind: Persistent<Vec<Entry>>,
                manual: Persistent<Vec<Entry>>,
                table: Table<u64, Entry>,
                paged: PagedTable<u64, Entry>,
                tasks: Tasks,
                notes: Persistent<Vec<Note>>,
                memory: Memory,
            }

            impl Grain for Scripted {
                type Service = ScriptedService;
                fn options() -> GrainOptions {
                    let options = $options.message_tries(Kind::$kind.message_tries());
                    if HAS_HISTORY.get() { options.history(RETENTION) } else { options }
                }
                fn create(c: &mut Create<'_, Self>) -> Self {
                    let is_new = <[&str]>::len(&[$(stringify!($added))?]) > 0;
                    let (through, table) = (Field::WriteThrough.slot(), Field::Table.slot());
                    Self {
                        through: if is_new { c.formerly(through).state("at_once") } else { c.state(through) },
                        behind: c.state::<Vec<Entry>>(Field::WriteBehind.slot()).write_behind(WRITE_BEHIND),
                        manual: c.state::<Vec<Entry>>(Field::Manual.slot()).manual(),
                        table: if is_new { c.formerly(table).table("rows") } else { c.table(table) },
                        paged: c.paged_table(Field::PagedTable.slot()),
                        tasks: Tasks::declare(c),
                        notes: c.state(NOTES),
                        memory: Memory::default(),
                    }
                }
                millet::states!(through, behind, manual, table, paged, tasks, notes);
            }

            impl HasTasks for Scripted {
                fn tasks(&mut self) -> &mut Tasks {
                    &mut self.tasks
                }
            }

            #[millet::grain(name = $name, key = int)]
            impl Scripted {
                async fn plain(
                    &mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> Result<TurnId, CallError<TurnId>> {
                    self.turn(ctx, name, &[$($added)?]).await
                }
                #[once]
                async fn once(
                    &mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> Result<TurnId, CallError<TurnId>> {
                    self.turn(ctx, name, &[$($added)?]).await
                }
                #[once(name)]
                async fn receipt(
                    &mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> Result<TurnId, CallError<TurnId>> {
                    self.turn(ctx, name, &[$($added)?]).await
                }
                #[transaction]
                async fn transaction(
                    &mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> Result<TurnId, CallError<TurnId>> {
                    self.turn(ctx, name, &[$($added)?]).await
                }
                #[transaction(join)]
                async fn join(
                    &mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> Result<TurnId, CallError<TurnId>> {
                    self.turn(ctx, name, &[$($added)?]).await
                }
                #[once]
                #[transaction]
                async fn once_transaction(
                    &mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> Result<TurnId, CallError<TurnId>> {
                    self.turn(ctx, name, &[$($added)?]).await
                }
                #[once(name)]
                #[transaction]
                async fn receipt_transaction(
                    &mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> Result<TurnId, CallError<TurnId>> {
                    self.turn(ctx, name, &[$($added)?]).await
                }
                async fn alias(&mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?) -> Aliased {
                    aliased(self.turn(ctx, name, &[$($added)?]).await)
                }
                #[transaction]
                async fn alias_transaction(
                    &mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> Aliased {
                    aliased(self.turn(ctx, name, &[$($added)?]).await)
                }
                #[transaction]
                async fn reader(
                    &self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> Result<TurnId, CallError<TurnId>> {
                    self.shared_turn(ctx, name, &[$($added)?]).await
                }
                async fn later(
                    &mut self, ctx: &Ctx<Self>, name: String $(, $added: bool)?
                ) -> millet::Later<Result<TurnId, CallError<TurnId>>> {
                    let first = self.turn(ctx, name, &[$($added)?]).await;
                    let Some((wait, name)) = first.as_ref().ok().and_then(|it| interpreter::wait_of(ctx, *it))
                    else {
                        return millet::Later::ready(first);
                    };
                    $(let $added = true;)?
                    let wait = millet::testing::pass(wait);
                    ctx.later_async(wait, move |grain, ctx, ()| grain.turn(ctx, name, &[$($added)?]))
                }

                #[task(then = ended)]
                async fn follow(task: &mut Task, errand: Errand) -> TaskResult<Signals> {
                    crate::tasks::follow(task, errand).await
                }
                #[task(timed)]
                async fn ring(&mut self, ctx: &Ctx<Self>, start: ActId) {
                    self.notes.push(crate::tasks::ring(ctx, start));
                }
                #[transaction]
                async fn post(
                    &mut self, _ctx: &Ctx<Self>, stride: Stride, is_refused: bool
                ) -> Result<(), String> {
                    self.notes.push(Note::Posted(stride));
                    if is_refused { Err("the plan says so".into()) } else { Ok(()) }
                }

                async fn reminder_count(&self, ctx: &Ctx<Self>) -> Result<usize, PlatformError> {
                    Ok(ctx.reminders().await?.len())
                }
                async fn stall(&mut self, _ctx: &Ctx<Self>, ms: u64) {
                    if ms > 0 {
                        millet::testing::pass(Duration::from_millis(ms)).await;
                    }
                }
                /// Sends messages that do nothing to another grain of this type.
                async fn flood(
                    &mut self, ctx: &Ctx<Self>, key: u64, count: usize
                ) -> Result<(), PlatformError> {
                    (0..count).try_for_each(|_| ctx.send::<ScriptedService>(key).stall(0))
                }
            }

            impl Scripted {
                async fn ended(&mut self, _ctx: &Ctx<Self>, ended: Ended<Signals>) {
                    self.notes.push(crate::tasks::ended(ended));
                }

                fn turn<'a>(
                    &'a mut self, ctx: &'a Ctx<Self>, name: String, added: &[bool]
                ) -> BoxFuture<'a, Result<TurnId, Error>> {
                    let Self { through, behind, manual, table, paged, tasks, memory, .. } = self;
                    let fields = Fields { states: [through, behind, manual], table, paged, tasks };
                    Box::pin(interpreter::turn(ctx, Access::Alone(fields, memory), name, added == [true]))
                }

                fn shared_turn<'a>(
                    &'a self, ctx: &'a Ctx<Self>, name: String, added: &[bool]
                ) -> BoxFuture<'a, Result<TurnId, Error>> {
                    let Self { through, behind, manual, table, paged, .. } = self;
                    let fields = SharedFields { states: [through, behind, manual], table, paged };
                    Box::pin(interpreter::turn(ctx, Access::Shared(fields), name, added == [true]))
                }
            }

            impl Actor for Scripted {
                fn new_task(errand: Errand) -> NewTask<Self> {
                    if errand.stages.is_empty() { Self::ring(errand.start) } else { Self::follow(errand) }
                }

                fn send(
                    ctx: &Ctx<impl Grain>, key: u64, delay: Option<Duration>, method: Method, name: String
                ) -> Result<(), PlatformError> {
                    $(let $added = true;)?
                    let to = match delay {
                        Some(delay) => ctx.send_after::<ScriptedService>(key, delay),
                        None => ctx.send::<ScriptedService>(key),
                    };
                    by_method!(method, to(name $(, $added)?))
                }

                fn call_later(
                    ctx: &Ctx<Self>, later: Later, method: Method, name: String
                ) -> BoxFuture<'_, Result<(), PlatformError>> {
                    $(let $added = true;)?
                    macro_rules! set {
                        ($method:ident, $args:ident) => {{
                            let args = scripted::$args { name: name.clone() $(, $added)? };
                            match later {
                                Later::Reminder(when) => {
                                    return Box::pin(ctx.remind::<scripted::$method>(&name, args, when));
                                }
                                Later::ReminderInCommit(when) => {
                                    ctx.reminder(name).set_in_commit::<scripted::$method>(ctx, args, when)
                                }
                                Later::Timer(after) => {
                                    ctx.method_timer::<scripted::$method>(&name, args, after, None).map(drop)
                                }
                            }
                        }};
                    }
                    Box::pin(std::future::ready(by_method_type!(method, set)))
                }
            }

            /// Starts a job that calls the method on these grains, each with its argument.
            #[allow(dead_code, reason = "only the old build starts jobs")]
            pub async fn start_job(job: &Job, method: Method, list: &[(u64, String)]) -> Result<(), DataError> {
                $(let $added = true;)?
                macro_rules! start {
                    ($method:ident, $args:ident) => {{
                        let args = |name: &String| scripted::$args { name: name.clone() $(, $added)? };
                        let list = Vec::from_iter(list.iter().map(|(key, name)| (*key, args(name))));
                        job.start_on::<scripted::$method>(list).await
                    }};
                }
                by_method_type!(method, start)
            }

            impl Callee for ScriptedRef {
                fn detach(&self) -> Box<dyn Callee> {
                    Box::new(Self::from((**self).clone().detached()))
                }

                fn serving(&self, request: ActId) -> Box<dyn Callee> {
                    Box::new(Self::from((**self).clone().with_context(REQUEST, request.to_string())))
                }

                fn run(
                    &self, method: Method, name: String, cause: ActId
                ) -> BoxFuture<'_, Result<TurnId, Error>> {
                    $(let $added = true;)?
                    let to = Self::from((**self).clone().with_context(CAUSE, cause.to_string()));
                    Box::pin(async move {
                        match method {
                            Method::Join => to.join(name $(, $added)?).await,
                            Method::Later => to.later(name $(, $added)?).await,
                            _ => by_method!(method, to(name $(, $added)?).await.flat()),
                        }
                    })
                }

                fn has_reminders(&self) -> BoxFuture<'_, bool> {
                    Box::pin(async { !matches!(self.reminder_count().await, Ok(0)) })
                }
            }
        }
    };
}

grain_type!(leased, "programs.Leased", Leased, GrainOptions::default());
grain_type!(new_leased, "programs.Leased", Leased, GrainOptions::default().versions(1..=2), added);
grain_type!(sharded, "programs.Sharded", Sharded, GrainOptions::sharded(4));
grain_type!(new_sharded, "programs.Sharded", Sharded, GrainOptions::sharded(4).versions(1..=2), added);
grain_type!(hot, "programs.Hot", Hot, GrainOptions::default().placed(Placement::Random).hot());
grain_type!(hot_sharded, "programs.HotSharded", HotSharded, GrainOptions::sharded(4).hot());

/// Evaluates `$body` with `$ty` as the module that has this kind of grain in this build.
macro_rules! with_type {
    ($kind:expr, $build:expr, $ty:ident => $body:expr) => {{
        use $crate::{
            grains,
            program::{Build, Kind},
        };
        match ($kind, $build) {
            (Kind::Leased, Build::Old) => {
                use grains::leased as $ty;
                $body
            }
            (Kind::Leased, Build::New) => {
                use grains::new_leased as $ty;
                $body
            }
            (Kind::Sharded, Build::Old) => {
                use grains::sharded as $ty;
                $body
            }
            (Kind::Sharded, Build::New) => {
                use grains::new_sharded as $ty;
                $body
            }
            (Kind::Hot, _) => {
                use grains::hot as $ty;
                $body
            }
            (Kind::HotSharded, _) => {
                use grains::hot_sharded as $ty;
                $body
            }
        }
    }};
}
pub(crate) use with_type;

/// A node that hosts all types.
pub fn host(node: NodeBuilder, build: Build, programs: Programs) -> NodeBuilder {
    let node =
        node.resource(build).resource(programs).grain::<Subscriber>().reminders().counters().topics(&[&NEWS]);
    Kind::ALL.into_iter().fold(node, |node, kind| with_type!(kind, build, ty => node.grain::<ty::Scripted>()))
}

/// A node that only calls.
pub fn caller(node: NodeBuilder, build: Build) -> NodeBuilder {
    Kind::ALL.into_iter().fold(node, |node, kind| {
        let version = if build == Build::New && kind.is_versioned() { 2 } else { 1 };
        with_type!(kind, build, ty => node.offer_version::<ty::ScriptedService>(version))
    })
}

impl Running {
    pub fn key(&self, grain: usize) -> u64 {
        (self.number * GRAINS + grain) as u64
    }

    pub fn grain_id(&self, grain: usize) -> GrainId {
        with_type!(self.program.grains[grain], Build::Old, ty => grain_id::<ty::ScriptedService>(self.key(grain)))
    }

    pub fn callee(&self, node: &Node, build: Build, grain: usize) -> Box<dyn Callee> {
        with_type!(self.program.grains[grain], build, ty => Box::new(node.get::<ty::ScriptedService>(self.key(grain))))
    }
}
