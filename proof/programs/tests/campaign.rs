//! Runs a range of seeds, and reports the first violation of each rule with its shrunk program.

use std::{collections::BTreeSet, ops::Range};

use crate::{
    counts::Counts,
    history::History,
    model::{self, Rule, Violation},
    program::{Case, Fault, Program, WriteFault},
    run::run,
    shrink::{only, shrink},
};

/// A sweep takes the program with the most writes up to this number. Each write costs two more runs.
const SWEPT_WRITES: usize = 12;
/// So many seeds exercise all that [`Counts::missing`] asks for.
const COMPLETE_SEEDS: usize = 16;

pub struct Campaign<'a> {
    postgres: Option<&'a str>,
    is_contest: bool,
    counts: Counts,
    broken: BTreeSet<Rule>,
}

/// The seeds of `MILLET_PROGRAMS`, or else these.
pub fn seeds(default: Range<u64>) -> Range<u64> {
    std::env::var("MILLET_PROGRAMS").map_or(default, |text| {
        let range = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
        range.expect("MILLET_PROGRAMS is a range of seeds, such as 0..40")
    })
}

impl<'a> Campaign<'a> {
    /// Runs the seeds of `MILLET_PROGRAMS`, or else `seeds`. Panics after a violation, or if the run was vacuous.
    pub fn run(case_of: fn(u64) -> Case, seeds: Range<u64>, postgres: Option<&'a str>) {
        let seeds = self::seeds(seeds);
        let is_contest = case_of(seeds.start).is_contest;
        let mut campaign = Self { postgres, is_contest, counts: Counts::default(), broken: BTreeSet::new() };
        seeds.clone().for_each(|seed| campaign.run_case(&case_of(seed)));
        println!("seeds {seeds:?} {}:\n{}", campaign.test_name(), campaign.counts);
        let Self { counts, broken, .. } = campaign;
        assert!(broken.is_empty(), "programs violate {broken:?}; the output has each with its command");
        assert!(counts.of("model: turn proved stored") > 0, "the run is vacuous: nothing was stored");
        assert!(
            !is_contest || counts.of("queue: merged transaction") > 0,
            "the run is vacuous: it has not reached the queue"
        );
        let missing = counts.missing(is_contest);
        assert!(
            seeds.count() < COMPLETE_SEEDS || missing.is_empty(),
            "the run is vacuous: it lacks {missing:?}"
        );
    }

    fn run_case(&mut self, case: &Case) {
        self.counts.add("run: programs", case.programs.len());
        let write_counts = self.check(case);
        if case.is_contest {
            return;
        }
        let spared = case.programs.iter().zip(write_counts).filter(|(program, _)| case.spares(program));
        if let Some((program, writes)) =
            spared.filter(|(_, writes)| *writes <= SWEPT_WRITES).max_by_key(|(_, writes)| *writes)
        {
            self.sweep(case, program, writes);
        }
    }

    /// Runs copies of a program side by side: one for a crash before each of its writes, and one for a crash after it.
    fn sweep(&mut self, case: &Case, program: &Program, writes: usize) {
        let around = |write| {
            [WriteFault::CrashBefore, WriteFault::CrashAfter].map(|fault| Fault::AtWrite(write, fault))
        };
        let programs =
            (0..writes).flat_map(around).map(|fault| Program { fault: Some(fault), ..program.clone() });
        let struck = |counts: &Counts| counts.of("fault: CrashBefore") + counts.of("fault: CrashAfter");
        let before = struck(&self.counts);
        self.check(&Case { programs: programs.collect(), has_survivor: false, has_history: false, ..*case });
        self.counts.add("sweep: programs", 1);
        self.counts.add("sweep: crash points", 2 * writes);
        self.counts.add("sweep: crash points that struck", struck(&self.counts) - before);
    }

    /// Returns the number of each program's writes.
    fn check(&mut self, case: &Case) -> Vec<usize> {
        let outcome = run(case, self.postgres);
        self.counts.merge(&outcome.counts);
        // One unfinished program fails the run, and keeps the stored histories of the others from being read.
        let is_cut_short = case.has_history && outcome.histories.iter().any(|it| it.unfinished.is_some());
        for (number, (program, history)) in case.programs.iter().zip(outcome.histories).enumerate() {
            if is_cut_short && history.unfinished.is_none() {
                continue;
            }
            self.counts.add_history(program, &history);
            let Err(violation) = model::check(case, program, &history, &mut self.counts) else { continue };
            println!("seed {}, program {number}: {:?}: {}", case.seed, violation.rule, violation.text);
            self.counts.add(&format!("VIOLATED: {:?}", violation.rule), 1);
            if self.broken.insert(violation.rule) {
                self.report(case, number, violation, history);
            }
        }
        outcome.write_counts
    }

    fn report(&self, case: &Case, number: usize, violation: Violation, history: History) {
        // Each run of a program that never ends takes seconds, so such a one is shrunk only on request.
        let is_wanted = |rules: String| rules.split(',').any(|rule| rule == format!("{:?}", violation.rule));
        let shrinks = std::env::var("MILLET_SHRINK").map_or(violation.rule != Rule::Progress, is_wanted);
        let (rule, mut smallest) = (violation.rule, (case.clone(), violation, history));
        let mut fails = |case: &Case| {
            if case.programs[number].requests.is_empty() {
                return false;
            }
            let history = run(case, self.postgres).histories.swap_remove(number);
            let verdict = model::check(case, &case.programs[number], &history, &mut Counts::default());
            let Some(violation) = verdict.err().filter(|violation| violation.rule == rule) else {
                return false;
            };
            smallest = (case.clone(), violation, history);
            true
        };
        let alone = only(case, |other| other == number);
        if shrinks {
            shrink(if fails(&alone) { alone } else { case.clone() }, fails);
        }

        let (Case { seed, programs, deploy, incident, reshard, .. }, violation, history) = smallest;
        let others = programs.iter().filter(|program| !program.requests.is_empty()).count() - 1;
        println!("\n==== {rule:?}, within {} programs: {}", self.counts.of("run: programs"), violation.text);
        println!(
            "deploy {deploy:?}, incident {incident:?}, reshard {reshard:?}, beside {others} other programs"
        );
        println!("{}---- history\n{history}", programs[number]);
        println!(
            "repeat it: MILLET_PROGRAMS={seed}..{} cargo test -p millet-programs {}\n",
            seed + 1,
            self.test_name()
        );
    }

    fn test_name(&self) -> &'static str {
        match self.postgres {
            Some(_) => "on_postgres",
            None if self.is_contest => "contests",
            None => "in_memory",
        }
    }
}
