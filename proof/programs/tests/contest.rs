//! Makes a contest from a seed: programs whose many requests overlap, so that their commits go through the queue.
//!
//! As in `generate`, calls go only to grains with a higher number. So the last grains are the most contested.

use std::sync::Arc;

use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus, seq::IndexedRandom as _};

use crate::program::{
    ALWAYS, Build, Case, Deploy, Fault, Field, GRAINS, Kind, Method, Program, Request, Script, Step, Via,
    WriteFault,
};

const PROGRAMS: usize = 6;
const REQUESTS: usize = 24;
/// The requests of a program begin within this time: about one for each round of the store.
const WINDOW_MS: u64 = 400;

struct Generator {
    random: Xoshiro256PlusPlus,
    script_count: usize,
}

/// Every fourth seed has crashes, and every eighth a rollout.
pub fn case(seed: u64) -> Case {
    let mut g = Generator { random: Xoshiro256PlusPlus::seed_from_u64(seed), script_count: 0 };
    let programs = (0..PROGRAMS).map(|_| g.program(seed % 4 == 3)).collect();
    let deploy = if seed % 8 == 6 { Deploy::Rollout } else { Deploy::OneBuild };
    let has_history = seed % 2 == 1;
    Case {
        seed,
        programs,
        deploy,
        incident: None,
        has_survivor: true,
        has_history,
        reshard: None,
        is_contest: true,
    }
}

impl Generator {
    fn program(&mut self, has_crashes: bool) -> Program {
        use WriteFault::{CrashAfter, CrashBefore, LoseAnswer, LoseRequest, Slow};
        self.script_count = 0;
        let requests = (0..REQUESTS).map(|_| self.request()).collect();
        let write = self.random.random_range(1..REQUESTS / 3);
        let fault = if has_crashes {
            Fault::AtWrite(write, self.pick(&[CrashBefore, CrashAfter]))
        } else if self.random.random_bool(0.1) {
            Fault::FullInbox { grain: 0, for_ms: 3000 }
        } else {
            Fault::AtWrite(write, self.pick(&[Slow, Slow, LoseRequest, LoseRequest, LoseRequest, LoseAnswer]))
        };
        Program { grains: [(); GRAINS].map(|()| self.pick(&Kind::ALL)), requests, fault: Some(fault) }
    }

    fn request(&mut self) -> Request {
        use Method::{Plain, Reader, Receipt, ReceiptTransaction, Transaction};
        let method = self.pick(&[
            Transaction,
            Transaction,
            Transaction,
            ReceiptTransaction,
            Reader,
            Reader,
            Plain,
            Receipt,
        ]);
        let grain = self.random.random_range(0..=GRAINS).min(GRAINS - 1);
        Request {
            via: Via::Call,
            at_ms: self.random.random_range(0..WINDOW_MS),
            times: 1 + usize::from(method.has_receipt()),
            build: Build::Old,
            script: self.script(grain, method),
        }
    }

    /// Each turn reads, so that the model knows which changes it stands on.
    fn script(&mut self, grain: usize, method: Method) -> Arc<Script> {
        let (id, is_paged) = (self.script_count, self.random.random_bool(0.15));
        self.script_count += 1;
        let mut steps = vec![Step::Read(Field::WriteThrough)];
        steps.extend(is_paged.then_some(Step::Read(Field::PagedTable)));
        if method != Method::Reader {
            steps.push(Step::Add(Field::WriteThrough));
            steps.push(self.further_step());
        }
        if method.is_transaction() && grain + 1 < GRAINS && self.random.random_bool(0.6) {
            let callee = self.pick(&[grain + 1, GRAINS - 1, GRAINS - 1]);
            let joined = self.pick(&[Method::Join, Method::Join, Method::Join, Method::Join, Method::Reader]);
            steps.push(Step::Invoke(Via::Call, self.script(callee, joined)));
        }
        steps.extend(self.random.random_bool(0.05).then_some(Step::Fail(ALWAYS)));
        Arc::new(Script { id, grain, method, steps })
    }

    fn further_step(&mut self) -> Step {
        match self.random.random_range(0..16) {
            0 => Step::Invoke(Via::Send, self.script(0, Method::Plain)),
            1 => Step::RemoveOldest(Field::PagedTable),
            2..6 => Step::Add(Field::PagedTable),
            6..8 => Step::RemoveOldest(Field::Table),
            8..10 => Step::PauseMs(5),
            _ => Step::Add(Field::Table),
        }
    }

    fn pick<T: Copy>(&mut self, among: &[T]) -> T {
        *among.choose(&mut self.random).unwrap()
    }
}
