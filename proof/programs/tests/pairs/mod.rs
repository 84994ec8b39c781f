//! Generated pairs of builds (G12): if the check and the dry run pass two builds, then rollout and rollback keep every
//! value and pay nothing twice.
//!
//! A seed draws one or two `changes` between two `build`s of one grain type. The `tills` are its interfaces, and the
//! `forms` its stored types. `deploy` lets a strict node judge the pair, and rolls out and back what it passes.

mod build;
mod changes;
mod deploy;
mod forms;
mod tills;

use changes::Pair;
use deploy::Outcome;

use crate::counts::Counts;

#[test]
fn pairs_of_builds_that_pass_the_check_keep_every_value_and_pay_nothing_twice() {
    let seeds = std::env::var("MILLET_PAIRS").map_or(0..changes::COUNT, |text| {
        let range = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
        range.expect("MILLET_PAIRS is a range of seeds, such as 0..400")
    });
    let (mut counts, mut violations) = (Counts::default(), Vec::new());
    for seed in seeds.clone() {
        let pair = Pair::draw(seed);
        let (group, violation) = match deploy::run(&pair) {
            Outcome::Refused(why) => {
                let group = if why.contains("(data)") { "refused by the dry run" } else { "refused" };
                (group, pair.is_harmless.then(|| format!("a harmless pair is refused: {why}")))
            }
            Outcome::Passed(verdict) => ("passed", verdict.err()),
        };
        for change in &pair.changes {
            counts.add(&format!("drawn: {change}"), 1);
            counts.add(&format!("{group}: {change}"), 1);
        }
        violations.extend(violation.map(|text| format!("seed {seed}, {:?}: {text}", pair.changes)));
    }
    println!("seeds {seeds:?}:\n{counts}");
    assert!(
        violations.is_empty(),
        "{}\nrepeat one: MILLET_PAIRS=SEED..SEED+1 cargo test -p millet-programs pairs",
        violations.join("\n")
    );
}
