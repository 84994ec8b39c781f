//! Makes a [`Case`] from a seed.
//!
//! Each program uses a random subset of the kinds of step (swarm testing), so that rare combinations come up densely.
//! Calls go only to grains with a higher number, which rules out call cycles.

use std::sync::Arc;

use millet::testing::CrashAt;
use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus, seq::IndexedRandom as _};

use crate::{
    plan::{Plan, Reversal, Stage, TaskOp},
    program::{
        ALWAYS, Build, Case, Deploy, Fault, Field, Flow, GRAINS, Incident, Kind, Method, Program, Request,
        Reshard, Script, Step, Via, WriteFault,
    },
};

/// The programs of one seed. They share the cost of starting a cluster, and of its failovers.
const PROGRAMS: usize = 25;
/// One seed in so many fills an inbox with real messages, which costs more than all its programs.
const FLOOD_EVERY: u64 = 50;
/// The scripts below one request.
const SCRIPTS: usize = 5;

/// Makes a step, or nothing where it does not fit.
type Maker = fn(&mut Generator, Place) -> Option<Step>;

/// Every kind of step, with its weight. The first is in every program.
const STEPS: &[(u32, Maker)] = &[
    (10, |g, _| Some(Step::Add(g.field()))),
    (2, |g, _| Some(Step::RemoveOldest(g.field()))),
    (2, |g, _| Some(Step::Clear(g.field()))),
    (3, |g, _| Some(g.field()).filter(|field| !field.is_table()).map(Step::Save)),
    (3, |g, _| Some(Step::Read(g.field()))),
    (12, |g, at| g.invoke(Via::Call, at)),
    (4, |g, at| g.invoke(Via::DetachedCall, at)),
    (2, |g, at| g.invoke(Via::KeptCall, at)),
    (10, |g, at| g.invoke(Via::Send, at)),
    (4, Generator::timed_send),
    (2, Generator::reminder),
    (3, |g, at| if at.in_transaction { None } else { g.invoke(Via::Timer, at) }),
    (2, |_, _| Some(Step::Publish)),
    (2, |_, _| Some(Step::SequenceId)),
    (1, |_, _| Some(Step::NewId)),
    (5, |_, _| Some(Step::Effect)),
    (2, |g, _| Some(Step::PauseMs(g.pick(&[1, 10, 100])))),
    (1, |g, at| (!at.in_transaction).then(|| g.pick(&[Step::Deactivate, Step::Migrate]))),
    (4, |g, _| Some(g.failure())),
    (8, Generator::block),
    (20, Generator::unsteady_calls),
    (6, Generator::parallel_calls),
    (7, |g, at| Some(g.task_step(at.grain))),
];

struct Generator {
    random: Xoshiro256PlusPlus,
    /// Panics cost a minute of simulated time, for quarantines and reminders. So only some seeds have them.
    has_panics: bool,
    steps: Vec<(u32, Maker)>,
    fields: Vec<Field>,
    receivers: Vec<usize>,
    /// The tasks that the program starts so far, by grain and name.
    tasks: Vec<(usize, &'static str, Plan)>,
    script_count: usize,
    scripts_left: usize,
}

/// Where a step stands.
#[derive(Clone, Copy)]
struct Place {
    grain: usize,
    in_transaction: bool,
    in_block: bool,
    /// The turn is a message's or a reminder's.
    is_retried: bool,
}

/// The kinds of fault go by the seed's remainder, so that any eight seeds in a row have them all.
pub fn case(seed: u64) -> Case {
    let mut g = Generator {
        random: Xoshiro256PlusPlus::seed_from_u64(seed),
        has_panics: seed.is_multiple_of(3),
        steps: Vec::new(),
        fields: Vec::new(),
        receivers: Vec::new(),
        tasks: Vec::new(),
        script_count: 0,
        scripts_left: 0,
    };
    let crash = Incident::Crash(
        g.random.random_range(0..80),
        g.pick(&[CrashAt::Before, CrashAt::During, CrashAt::Late, CrashAt::After]),
    );
    let outage = Incident::StoreDown { at_ms: g.pick(&[10, 30, 300]), for_ms: g.pick(&[1000, 4000, 12_000]) };
    let sometimes = g.random.random_bool(0.3);
    let (deploy, incident, has_crashes) = match seed % 8 {
        0 | 4 => (Deploy::OneBuild, None, false),
        1 => (Deploy::OneBuild, None, true),
        2 => (Deploy::SideBySide, None, sometimes),
        3 => (Deploy::OneBuild, Some(crash), true),
        5 => (Deploy::Rollback, None, sometimes),
        6 => (Deploy::OneBuild, Some(outage), sometimes),
        _ => (Deploy::Rollout, None, sometimes),
    };
    let mut programs: Vec<_> = (0..PROGRAMS).map(|_| g.program(deploy, has_crashes)).collect();
    if seed % FLOOD_EVERY == 4 {
        programs.iter_mut().any(flood);
    }
    // These go by other remainders, so that they meet each kind of fault in turn.
    let has_history = seed % 3 != 1;
    let reshard = Reshard { at_ms: g.pick(&[5, 30, 320, 1200]), shards: g.pick(&[1, 3, 16]) };
    let (reshard, has_survivor) = ((seed % 5 == 2).then_some(reshard), g.random.random_bool(0.5));
    Case { seed, programs, deploy, incident, has_survivor, has_history, reshard, is_contest: false }
}

/// Floods a grain that one of the program's requests sends to, if there is one.
fn flood(program: &mut Program) -> bool {
    for Request { script, .. } in &program.requests {
        if let Some(Step::Invoke(Via::Send, sent)) = script.steps.first()
            && sent.grain != script.grain
        {
            program.fault = Some(Fault::Flood { grain: sent.grain });
            return true;
        }
    }
    false
}

impl Generator {
    fn program(&mut self, deploy: Deploy, has_crashes: bool) -> Program {
        self.steps =
            STEPS[1..].iter().filter(|_| self.random.random_bool(0.6)).chain(&STEPS[..1]).copied().collect();
        self.fields = (0..3).map(|_| self.pick(&Field::ALL)).collect();
        (self.script_count, self.receivers, self.tasks) = (0, Vec::new(), Vec::new());
        let mut requests: Vec<_> = (0..self.pick(&[1, 1, 2, 2, 3])).map(|_| self.request(deploy)).collect();
        let fault = self.fault(has_crashes);
        if let Some(Fault::FullInbox { .. }) = fault {
            // The first commit is refused. Only the sends of the turns after it fail at once.
            requests.iter_mut().for_each(|request| request.times = 3);
        }
        Program { grains: [(); GRAINS].map(|()| self.pick(&Kind::ALL)), requests, fault }
    }

    fn request(&mut self, deploy: Deploy) -> Request {
        self.scripts_left = SCRIPTS;
        let (grain, method) = (self.pick(&[0, 0, 1]), self.first_method());
        let via = if self.random.random_bool(0.12) { Via::Job } else { Via::Call };
        let method = self.sometimes_later(via, method);
        Request {
            via,
            at_ms: self.pick(&[0, 0, 5, 300]),
            times: self.pick(&[1, 1, 2]) + usize::from(method.has_receipt()),
            build: if deploy == Deploy::OneBuild { Build::Old } else { self.pick(&[Build::Old, Build::New]) },
            script: self.script(grain, method, via.is_stored()),
        }
    }

    fn fault(&mut self, has_crashes: bool) -> Option<Fault> {
        let write = self.random.random_range(0..self.script_count);
        match self.random.random_range(0..10) {
            0..3 if !self.receivers.is_empty() => {
                let grain = *self.receivers.choose(&mut self.random)?;
                Some(Fault::FullInbox { grain, for_ms: self.pick(&[1000, 3000, 9000]) })
            }
            3 => Some(Fault::AtWrite(write, self.pick(&[WriteFault::LoseRequest, WriteFault::LoseAnswer]))),
            _ => has_crashes.then(|| {
                Fault::AtWrite(write, self.pick(&[WriteFault::CrashBefore, WriteFault::CrashAfter]))
            }),
        }
    }

    /// A script that Millet retries often fails at its end, so that all its steps run again.
    fn script(&mut self, grain: usize, method: Method, is_retried: bool) -> Arc<Script> {
        let mut script = Script { id: self.script_count, grain, method, steps: Vec::new() };
        self.script_count += 1;
        let at = Place { grain, in_transaction: method.is_transaction(), in_block: false, is_retried };
        if self.tasks.iter().any(|(owner, ..)| *owner == grain) && self.random.random_bool(0.7) {
            script.steps.push(self.task_step(grain));
        }
        for _ in 0..self.random.random_range(1..=5) {
            script.steps.push(self.step(at));
            if !script.has_stable_calls() {
                script.steps.pop();
            }
        }
        // Something must come back to a task while it runs.
        if script.steps.iter().any(|step| matches!(step, Step::Task(_, TaskOp::Start(_)))) {
            let via = Via::SendAfterMs(self.pick(&[20, 60, 150, 600]));
            script.steps.extend(self.invoke_at(via, grain, at));
        }
        let is_unsteady =
            script.steps.iter().any(|step| matches!(step, Step::Block(Flow::AnyOrder | Flow::Cached, _)));
        if is_retried && self.random.random_bool(if is_unsteady { 0.8 } else { 0.3 }) {
            script.steps.push(self.failure());
        }
        if method == Method::Later {
            let via = Via::LaterMs(self.pick(&[0, 20, 150]));
            script.steps.push(Step::Invoke(via, self.script(grain, Method::Plain, false)));
        }
        Arc::new(script)
    }

    fn step(&mut self, at: Place) -> Step {
        loop {
            let (_, make) = *self.steps.choose_weighted(&mut self.random, |(weight, _)| *weight).unwrap();
            if let Some(step) = make(self, at) {
                return step;
            }
        }
    }

    fn invoke(&mut self, via: Via, at: Place) -> Option<Step> {
        let grain = match via {
            Via::Call | Via::DetachedCall | Via::KeptCall if at.grain + 1 == GRAINS => return None,
            Via::Call | Via::DetachedCall | Via::KeptCall => self.random.random_range(at.grain + 1..GRAINS),
            Via::Send | Via::SendAfterMs(_) => self.pick(&[0, 0, 1, 1, 2, 3]),
            Via::Reminder { .. } | Via::Timer => at.grain,
            Via::Job | Via::LaterMs(_) => unreachable!("this is no step of its own"),
        };
        self.invoke_at(via, grain, at)
    }

    fn invoke_at(&mut self, via: Via, grain: usize, at: Place) -> Option<Step> {
        self.scripts_left = self.scripts_left.checked_sub(1)?;
        self.receivers.extend((via == Via::Send && grain != at.grain).then_some(grain));
        // A few calls are ones that the manual says are refused.
        let method = match (via.is_call(), at.in_transaction, self.random.random_bool(0.02)) {
            (true, true, false) => self.pick(&Method::TRANSACTIONS),
            (true, true, true) => self.pick(&Method::OUTSIDE_TRANSACTIONS),
            (true, false, true) => Method::Join,
            (true, false, false) if at.is_retried && self.random.random_bool(0.4) => Method::Once,
            (true, false, false) | (false, ..) => self.first_method(),
        };
        let method = self.sometimes_later(via, method);
        Some(Step::Invoke(via, self.script(grain, method, via.is_stored())))
    }

    fn sometimes_later(&mut self, via: Via, method: Method) -> Method {
        let may_wait = via.is_call() && method == Method::Plain;
        if may_wait && self.random.random_bool(0.3) { Method::Later } else { method }
    }

    /// Mostly an order that fits a task which the program starts in this grain.
    fn task_step(&mut self, grain: usize) -> Step {
        let own = Vec::from_iter(self.tasks.iter().filter(|(owner, ..)| *owner == grain).cloned());
        let Some((_, name, plan)) = own.choose(&mut self.random).filter(|_| self.random.random_bool(0.9))
        else {
            let (name, plan) = (self.pick(&["a", "b"]), self.plan());
            self.tasks.push((grain, name, plan.clone()));
            return Step::Task(name, TaskOp::Start(plan));
        };
        let op = match self.random.random_range(0..10) {
            0..6 if plan.stages.contains(&Stage::Wait) => TaskOp::Signal,
            0..4 if plan.after_ms > 0 => TaskOp::PutOff,
            0 => self.pick(&[TaskOp::Signal, TaskOp::PutOff]),
            8.. => TaskOp::Replace(self.plan()),
            _ => TaskOp::Cancel,
        };
        Step::Task(name, op)
    }

    fn plan(&mut self) -> Plan {
        if self.random.random_bool(0.25) {
            return Plan { after_ms: self.pick(&[0, 60, 300, 1000]), stages: Vec::new() };
        }
        let stages = (0..self.random.random_range(1..=4)).map(|_| self.stage()).collect();
        Plan { after_ms: self.pick(&[0, 0, 0, 0, 100]), stages }
    }

    fn stage(&mut self) -> Stage {
        use Reversal::{NoReturn, NoUndo, Undo};
        let grain = self.random.random_range(0..GRAINS);
        match self.random.random_range(0..16) {
            0 => Stage::Refused { grain },
            1 => Stage::GiveUp,
            2..4 => Stage::SleepMs(self.pick(&[30, 700])),
            4..7 => Stage::Wait,
            _ => {
                let reversal = self.pick(&[Undo, Undo, Undo, Undo, NoUndo, NoReturn]);
                Stage::Post { grain, failures: self.pick(&[0, 0, 0, 1, 2]), reversal }
            }
        }
    }

    fn timed_send(&mut self, at: Place) -> Option<Step> {
        let via = Via::SendAfterMs(self.pick(&[50, 1000, 2500]));
        self.invoke(via, at)
    }

    fn reminder(&mut self, at: Place) -> Option<Step> {
        let (in_commit, repeat_on_error): (bool, bool) = self.random.random();
        self.invoke(Via::Reminder { in_commit: in_commit || at.in_transaction, repeat_on_error }, at)
    }

    fn failure(&mut self) -> Step {
        let tries = self.pick(&[1, 1, 2, ALWAYS]);
        if self.has_panics && self.random.random_bool(0.5) { Step::Panic(tries) } else { Step::Fail(tries) }
    }

    fn block(&mut self, at: Place) -> Option<Step> {
        if at.in_block {
            return None;
        }
        let flow = self.pick(&[Flow::AnyOrder, Flow::Cached, Flow::Twice, Flow::IgnoreError, Flow::MapError]);
        let count = if flow == Flow::AnyOrder { 3 } else { self.pick(&[1, 2]) };
        Some(Step::Block(flow, (0..count).map(|_| self.step(Place { in_block: true, ..at })).collect()))
    }

    /// Calls that differ from one try to the next.
    fn unsteady_calls(&mut self, at: Place) -> Option<Step> {
        if at.in_block || !at.is_retried {
            return None;
        }
        let (flow, count) = self.pick(&[(Flow::AnyOrder, 2), (Flow::AnyOrder, 3), (Flow::Cached, 1)]);
        let calls: Vec<_> = (0..count).filter_map(|_| self.invoke(Via::Call, at)).collect();
        (!calls.is_empty()).then_some(Step::Block(flow, calls))
    }

    fn parallel_calls(&mut self, at: Place) -> Option<Step> {
        if at.in_block {
            return None;
        }
        let calls: Vec<_> = (0..self.pick(&[2, 3])).filter_map(|_| self.invoke(Via::Call, at)).collect();
        (!calls.is_empty()).then_some(Step::Block(Flow::Parallel, calls))
    }

    /// A method that needs no transaction around it.
    fn first_method(&mut self) -> Method {
        match self.random.random_range(0..10) {
            0..2 => Method::Plain,
            2 => Method::Once,
            3..7 => self.pick(&Method::OUTSIDE_TRANSACTIONS),
            _ => Some(self.pick(&Method::TRANSACTIONS))
                .filter(|m| *m != Method::Join)
                .unwrap_or(Method::Transaction),
        }
    }

    fn field(&mut self) -> Field {
        *self.fields.choose(&mut self.random).unwrap()
    }

    fn pick<T: Clone>(&mut self, among: &[T]) -> T {
        among.choose(&mut self.random).unwrap().clone()
    }
}
