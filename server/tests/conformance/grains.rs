//! The grain that the rows call, and those that it calls.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use millet::{
    NodeBuilder, NodeId,
    core::Epoch,
    placement::{Host, Routed, To},
    prelude::*,
    reminders::Schedule,
};
use serde::{Deserialize, Serialize};
use tokio::sync::Barrier;

pub fn describe(node: NodeBuilder) -> NodeBuilder {
    node.reminders().resource(Greeting("hello")).grain::<Subject>().grain::<Doubler>().grain::<Porter>()
}

pub const MAILBOX: usize = 200;

struct Greeting(&'static str);

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Value {
    Text(String),
    Numbers(u64, i64, f64),
    Nested(BTreeMap<String, Vec<Option<Value>>>),
}

/// What a subject holds.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Seen {
    pub node: NodeId,
    pub epoch: Epoch,
    pub notes: Vec<u64>,
    /// The states `through`, `behind` and `manual`.
    pub states: [u64; 3],
    pub version: u64,
    pub timer_left: Option<u32>,
}

pub struct Subject {
    notes: Vec<u64>,
    through: Persistent<u64>,
    behind: Persistent<u64>,
    manual: Persistent<u64>,
    greeting: Arc<Greeting>,
    readers: Barrier,
}

fn by_parity(grain: &GrainId, hosts: &[Host]) -> Option<NodeId> {
    let Key::Int(key) = grain.key else { return None };
    let number = (key % 2).to_string();
    hosts.iter().find(|host| host.labels.get("number") == Some(&number)).map(|host| host.node)
}

impl Grain for Subject {
    type Service = SubjectService;
    fn options() -> GrainOptions {
        GrainOptions::default().placed_by(by_parity).mailbox(MAILBOX)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            notes: Vec::new(),
            through: c.state("through"),
            behind: c.state::<u64>("behind").write_behind(Duration::from_secs(3_600)),
            manual: c.state::<u64>("manual").manual(),
            greeting: c.resource(),
            readers: Barrier::new(2),
        }
    }
    millet::states!(through, behind, manual);
    millet::migrates!(notes);
}

async fn take(ms: u64) {
    // tidy: sleep: a turn that takes its time
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

fn text<T, E: std::fmt::Display>(result: Result<T, E>) -> Result<T, String> {
    result.map_err(|error| error.to_string())
}

#[millet::grain(name = "conformance.Subject", key = int)]
impl Subject {
    async fn seen(&self, ctx: &Ctx<Self>) -> Seen {
        Seen {
            node: ctx.node(),
            epoch: ctx.epoch(),
            notes: self.notes.clone(),
            states: [*self.through, *self.behind, *self.manual],
            version: self.through.version().0,
            timer_left: ctx.find_timer("note").and_then(|timer| timer.times_left()),
        }
    }
    async fn echo(&self, _ctx: &Ctx<Self>, value: Value) -> Value {
        value
    }
    /// Reads its notes, waits, and writes them with one more: turns that overlapped would lose notes.
    async fn note(&mut self, _ctx: &Ctx<Self>, note: u64, ms: u64) {
        let before = self.notes.clone();
        take(ms).await;
        self.notes = [before, vec![note]].concat();
    }
    async fn note_for(&mut self, _ctx: &Ctx<Self>, owner: u64) {
        self.notes.push(owner);
    }
    /// Ends only when two such turns have begun.
    async fn meet(&self, _ctx: &Ctx<Self>) {
        self.readers.wait().await;
    }
    /// Adds to all three states.
    async fn add(&mut self, _ctx: &Ctx<Self>, n: u64, refuses: bool) -> Result<(), u64> {
        for state in [&mut self.through, &mut self.behind, &mut self.manual] {
            **state += n;
        }
        if refuses { Err(n) } else { Ok(()) }
    }
    async fn save(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        text(self.manual.save(ctx).await)
    }
    async fn clear(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        text(self.through.clear(ctx).await)
    }
    async fn burst(&mut self, _ctx: &Ctx<Self>) {
        *self.through += 1_000;
        panic!("on purpose");
    }
    async fn quit(&mut self, ctx: &Ctx<Self>) {
        ctx.deactivate_when_idle();
    }
    async fn greeting(&self, _ctx: &Ctx<Self>) -> String {
        self.greeting.0.to_owned()
    }
    async fn effect(&self, ctx: &Ctx<Self>) -> String {
        ctx.effect_key(0).to_string()
    }
    /// Calls along `path` with shared turns; the last says its context, and the milliseconds that it has left.
    async fn read_on(&self, ctx: &Ctx<Self>, path: Vec<u64>) -> Result<(Vec<(String, String)>, u64), String> {
        match path.split_first() {
            Some((next, rest)) => {
                text(Box::pin(ctx.get::<SubjectService>(*next).read_on(rest.to_vec())).await)
            }
            None => Ok((ctx.context().to_vec(), ctx.deadline_left().as_millis() as u64)),
        }
    }
    /// The same with exclusive turns; the last takes a note.
    async fn write_on(&mut self, ctx: &Ctx<Self>, path: Vec<u64>) -> Result<(), String> {
        let Some((next, rest)) = path.split_first() else {
            self.notes.push(0);
            return Ok(());
        };
        text(Box::pin(ctx.get::<SubjectService>(*next).write_on(rest.to_vec())).await)
    }
    async fn tell_self(&mut self, ctx: &Ctx<Self>, note: u64) -> Result<(), String> {
        text(
            ctx.get::<SubjectService>(ctx.key().clone())
                .tell::<subject::Note>(subject::NoteArgs { note, ms: 0 }),
        )
    }
    /// Takes the notes 1, 2 and 3 by a timer, by spawned work and by blocking work.
    async fn off_turn(&mut self, ctx: &Ctx<Self>, note: u64) {
        match note {
            1 => drop(ctx.timer(Duration::ZERO, None, |me, _| Box::pin(async { me.notes.push(1) }))),
            2 => assert!(ctx.spawn(async { 2 }, |me, _, note| me.notes.push(note))),
            _ => assert!(ctx.spawn_blocking(|| 3, |me, _, note| me.notes.push(note))),
        }
    }
    async fn note_later(&mut self, ctx: &Ctx<Self>, note: u64, ms: u64, times: u32) -> Result<(), String> {
        let (every, args) = (Duration::from_millis(ms), subject::NoteArgs { note, ms: 0 });
        text(ctx.method_timer::<subject::Note>("note", args, every, Some(every)))
            .map(|timer| drop(timer.times(times)))
    }
    async fn cancel_timer(&mut self, ctx: &Ctx<Self>) -> bool {
        ctx.find_timer("note").map(|timer| timer.cancel()).is_some()
    }
    async fn remind(&self, ctx: &Ctx<Self>, name: String, ms: u64) -> Result<(), String> {
        let after = Schedule::after(Duration::from_millis(ms));
        text(ctx.remind::<subject::Note>(&name, subject::NoteArgs { note: ms, ms: 0 }, after).await)
    }
    /// Cancels one reminder, and lists the others.
    async fn cancel_reminder(&self, ctx: &Ctx<Self>, name: String) -> Result<Vec<String>, String> {
        text(ctx.reminder(name).cancel().await)?;
        Ok(text(ctx.reminders().await)?.into_iter().map(|set| set.name).collect())
    }
    /// Appends a digit to `through`, which so shows the order and the number of such turns.
    async fn digit(&mut self, _ctx: &Ctx<Self>, digit: u64) {
        *self.through = *self.through * 10 + digit;
    }
    /// Sends digits, each at once or after its milliseconds.
    async fn send_digits(
        &mut self,
        ctx: &Ctx<Self>,
        to: u64,
        digits: Vec<(u64, Option<u64>)>,
    ) -> Result<(), String> {
        text(digits.into_iter().try_for_each(|(digit, ms)| match ms {
            None => ctx.send::<SubjectService>(to).digit(digit),
            Some(ms) => ctx.send_after::<SubjectService>(to, Duration::from_millis(ms)).digit(digit),
        }))
    }
    /// Adds 1 here and along `path`. The last grain may send a digit to a grain, and may then refuse.
    #[transaction]
    async fn add_along(
        &mut self,
        ctx: &Ctx<Self>,
        path: Vec<u64>,
        sends: Option<(u64, u64)>,
        refuses: bool,
    ) -> Result<(), CallError<u64>> {
        *self.through += 1;
        if let Some((next, rest)) = path.split_first() {
            return Box::pin(ctx.get::<SubjectService>(*next).add_along(rest.to_vec(), sends, refuses)).await;
        }
        if let Some((to, digit)) = sends {
            ctx.send::<SubjectService>(to).digit(digit)?;
        }
        if refuses { Err(CallError::App(ctx.int_key())) } else { Ok(()) }
    }
    #[once(receipt)]
    async fn redeem(&mut self, _ctx: &Ctx<Self>, receipt: u64, n: u64) -> (u64, u64) {
        *self.through += n;
        (receipt, *self.through)
    }
    /// Has a worker double a number; says whether that ran on this grain's node.
    async fn double(&self, ctx: &Ctx<Self>, n: u64) -> Result<(u64, bool), String> {
        text(ctx.get::<DoublerService>(0).double(n).await).map(|(n, node)| (n, node == ctx.node()))
    }
    /// The labels `number` of the nodes that a selector chooses, from their porters.
    async fn porters(&self, ctx: &Ctx<Self>, selector: String) -> Result<Vec<String>, String> {
        let porters = ctx.many::<PorterService>(To::labelled(selector));
        let replies = text(porters.each(|porter| async move { porter.number().await }).await)?;
        let mut numbers =
            text(replies.each.into_iter().map(|(_, number)| number).collect::<Result<Vec<_>, _>>())?;
        numbers.sort();
        Ok(numbers)
    }
}

impl Routed for subject::NoteFor {
    fn key(args: &subject::NoteForArgs) -> Result<Key, ErrorKind> {
        Ok(Key::Int(args.owner))
    }
}

pub struct Doubler;

impl Grain for Doubler {
    type Service = DoublerService;
    fn options() -> GrainOptions {
        GrainOptions::pool(2)
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "conformance.Doubler", key = int)]
impl Doubler {
    async fn double(&mut self, ctx: &Ctx<Self>, n: u64) -> (u64, NodeId) {
        (2 * n, ctx.node())
    }
}

pub struct Porter;

impl Grain for Porter {
    type Service = PorterService;
    fn options() -> GrainOptions {
        GrainOptions::per_node()
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "conformance.Porter", key = int)]
impl Porter {
    async fn number(&self, ctx: &Ctx<Self>) -> String {
        ctx.labels()["number"].clone()
    }
}
