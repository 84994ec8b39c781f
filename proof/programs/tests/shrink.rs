//! Makes a failing case smaller, one simplification at a time, for as long as it fails.

use std::sync::Arc;

use crate::{
    plan::{Plan, TaskOp},
    program::{Case, Deploy, Fault, GRAINS, Kind, Method, Program, Request, Script, Step, Via},
};

/// The most cases that one search tries.
const RUNS: usize = 150;

/// `fails` runs a case. The last case for which it returns true is the smallest.
pub fn shrink(mut case: Case, mut fails: impl FnMut(&Case) -> bool) {
    let (mut candidates, mut next, mut misses) = (simpler_cases(&case), 0, 0);
    for _ in 0..RUNS {
        if misses == candidates.len() {
            return;
        }
        next %= candidates.len();
        if fails(&candidates[next]) {
            case = candidates.swap_remove(next);
            (candidates, misses) = (simpler_cases(&case), 0);
        } else {
            (next, misses) = (next + 1, misses + 1);
        }
    }
}

fn simpler_cases(case: &Case) -> Vec<Case> {
    let mut all = vec![
        Case { incident: None, ..case.clone() },
        Case { deploy: Deploy::OneBuild, ..case.clone() },
        Case { has_survivor: false, ..case.clone() },
        Case { has_history: false, ..case.clone() },
        Case { reshard: None, ..case.clone() },
    ];
    // A program that is left out stays as an empty one, so that the others keep their keys and shards.
    let active: Vec<_> =
        (0..case.programs.len()).filter(|n| !case.programs[*n].requests.is_empty()).collect();
    if active.len() > 1 {
        all.extend(active.chunks(active.len().div_ceil(4)).map(|chunk| only(case, |n| !chunk.contains(&n))));
    }
    for &number in active.iter().filter(|_| active.len() <= 3) {
        for program in simpler_programs(&case.programs[number]) {
            all.push(Case { programs: replaced(&case.programs, number, &[program]), ..case.clone() });
        }
    }
    all.retain(|simpler| simpler != case);
    all
}

/// The case with only the programs of these numbers.
pub fn only(case: &Case, keeps: impl Fn(usize) -> bool) -> Case {
    let mut case = case.clone();
    for (_, program) in case.programs.iter_mut().enumerate().filter(|(number, _)| !keeps(*number)) {
        (program.requests, program.fault) = (Vec::new(), None);
    }
    case
}

fn simpler_programs(program: &Program) -> Vec<Program> {
    let mut all = vec![Program { fault: None, ..program.clone() }];
    for (position, request) in program.requests.iter().enumerate() {
        let mut options = vec![vec![]];
        options
            .extend(inner_scripts(&request.script).map(|script| vec![Request { script, ..request.clone() }]));
        options.push(vec![Request { times: (request.times - 1).max(1), ..request.clone() }]);
        options.extend(
            simpler_scripts(&request.script).map(|script| vec![Request { script, ..request.clone() }]),
        );
        for option in options {
            let simpler =
                Program { requests: replaced(&program.requests, position, &option), ..program.clone() };
            // With less work before it, the write has a lower number.
            if let Some(Fault::AtWrite(write @ 1.., fault)) = program.fault {
                all.push(Program { fault: Some(Fault::AtWrite(write - 1, fault)), ..simpler.clone() });
            }
            all.push(simpler);
        }
    }
    all.push(Program { grains: [Kind::Leased; GRAINS], ..program.clone() });
    all
}

fn inner_scripts(script: &Script) -> impl Iterator<Item = Arc<Script>> {
    script.steps.iter().filter_map(|step| {
        let Step::Invoke(_, inner) = step else { return None };
        (!matches!(inner.method, Method::Join | Method::Later)).then(|| inner.clone())
    })
}

fn simpler_scripts(script: &Script) -> impl Iterator<Item = Arc<Script>> {
    let shorter = simpler_steps(&script.steps).into_iter().map(|steps| Script { steps, ..script.clone() });
    let methods =
        [Method::Plain].into_iter().chain(script.method.is_transaction().then_some(Method::Transaction));
    shorter
        .chain(methods.map(|method| Script { method, ..script.clone() }))
        .filter(Script::has_stable_calls)
        .map(Arc::new)
}

fn simpler_steps(steps: &[Step]) -> Vec<Vec<Step>> {
    let mut all: Vec<_> = (0..steps.len()).map(|position| replaced(steps, position, &[])).collect();
    for (position, step) in steps.iter().enumerate() {
        let with = |step| replaced(steps, position, &[step]);
        if let Step::Block(flow, inner) = step {
            all.push(replaced(steps, position, inner));
            all.extend(simpler_steps(inner).into_iter().map(|inner| with(Step::Block(*flow, inner))));
        } else if let Step::Task(name, TaskOp::Start(plan) | TaskOp::Replace(plan)) = step {
            let shorter = |stage| Plan { stages: replaced(&plan.stages, stage, &[]), ..*plan };
            all.extend((0..plan.stages.len()).map(|it| with(Step::Task(name, TaskOp::Replace(shorter(it))))));
        } else if let Step::Invoke(via, script) = step {
            all.push(with(Step::Invoke(if via.is_call() { Via::Call } else { Via::Send }, script.clone())));
            all.extend(simpler_scripts(script).map(|script| with(Step::Invoke(*via, script))));
        }
    }
    all
}

fn replaced<T: Clone>(list: &[T], position: usize, with: &[T]) -> Vec<T> {
    [&list[..position], with, &list[position + 1..]].concat()
}
