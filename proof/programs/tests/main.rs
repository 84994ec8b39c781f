//! A test that writes programs (proof/README.md, "Generated programs"). It uses only the public API.
//!
//! `generate` or `contest` makes a `program` from a seed. `run` starts a cluster of `grains` under `faults`, in which the
//! `interpreter` records a `history`. The `model` judges that, and `shrink` makes a failing program small. A stored task has
//! a `plan`, which `tasks` runs. `indexed` has its own grains and histories.

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]

#[macro_use]
mod methods;

mod campaign;
mod contest;
mod counts;
mod entry;
mod faults;
mod generate;
mod grains;
mod history;
mod indexed;
mod interpreter;
mod jobs;
mod model;
mod pairs;
mod past;
mod plan;
mod program;
mod run;
mod shrink;
mod subscriber;
mod tasks;

use campaign::Campaign;
use counts::Counts;
use history::History;
use millet_test_postgres::Server;
use plan::Note;

/// Shows G15.
#[test]
fn generated_programs_keep_the_promises_in_memory() {
    Campaign::run(generate::case, 0..16, None);
}

#[test]
fn generated_programs_keep_the_promises_on_postgres() {
    let Some(server) = Server::start() else { return };
    Campaign::run(generate::case, 17..18, Some(&server.url()));
}

#[test]
fn contests_keep_the_promises() {
    Campaign::run(contest::case, 0..2, None);
}

#[test]
fn the_model_rejects_falsified_histories() {
    let case = generate::case(8);
    let histories = run::run(&case, None).histories;
    let rejects = |falsify: fn(&mut History)| {
        case.programs.iter().zip(histories.clone()).any(|(program, mut history)| {
            falsify(&mut history);
            model::check(&case, program, &history, &mut Counts::default()).is_err()
        })
    };
    assert!(!rejects(|_| {}));
    assert!(rejects(|history| history.stored.values_mut().for_each(Vec::clear)), "lost changes");
    assert!(rejects(|history| history.parked.clear()), "lost messages");
    assert!(rejects(|history| history.received.extend_from_within(..)), "doubled publishes");
    assert!(rejects(|history| history.received_by_key.clear()), "lost messages of a key");
    assert!(rejects(|history| history.notes.retain(|it| !matches!(it.1, Note::Ended(..)))), "lost outcomes");
    assert!(rejects(|history| history.notes.retain(|it| !matches!(it.1, Note::Posted(_)))), "lost steps");
    assert!(rejects(|history| history.notes.extend_from_within(..)), "doubled outcomes");
    assert!(rejects(|history| history.task_events.extend_from_within(..)), "steps that run again");
    assert!(rejects(|history| history.past.values_mut().for_each(Vec::clear)), "lost history");
    assert!(rejects(|history| history.restored.iter_mut().for_each(|it| it.1.clear())), "a wrong restore");
    assert!(
        rejects(|history| history.turns.iter_mut().for_each(|turn| turn.served.push(99))),
        "another user"
    );
    assert!(
        rejects(|history| history.turns.iter_mut().for_each(|turn| turn.end = history::End::Panic)),
        "no rollback"
    );
}
