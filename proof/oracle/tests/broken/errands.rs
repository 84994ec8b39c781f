//! Each check of stored tasks refuses the history that it is for, and passes the same history without the fault.

use millet_oracle::{
    Invariant::{self, *},
    errands::{Diary, Ending, Errand, ErrandRecord, Stride},
    history::Observed,
};

use crate::common::{History, accepted, refused};

/// An errand of two steps that is cancelled after both, and compensates.
struct Story {
    attempts: Vec<Stride>,
    postings: Vec<Stride>,
    diary: Diary,
}

fn history(change: fn(&mut Story)) -> History {
    let strides = [(0, false), (1, false), (1, true), (0, true)];
    let strides = strides.map(|(step, is_undo)| Stride { errand: 1, step, is_undo }).to_vec();
    let diary = Diary { is_started: true, is_cancelled: true, endings: vec![Ending::Cancelled] };
    let mut story = Story { attempts: strides.clone(), postings: strides, diary };
    change(&mut story);
    let attempts = story.attempts.iter().map(|it| ErrandRecord::Attempted(*it, format!("{it:?}")));
    let ordered = ErrandRecord::Ordered(Errand { number: 1, steps: 2, ..Errand::default() });
    let read = [ErrandRecord::Read(1, story.diary), ErrandRecord::Posted(story.postings)];
    let mut history = History::new();
    for record in [ordered].into_iter().chain(attempts).chain(read) {
        history.saw(1, Observed::Errand { record });
    }
    history
}

#[test]
fn an_errand_may_repeat_the_step_that_it_has_reached() {
    let history = history(|it| it.attempts.insert(1, it.attempts[1]));
    Invariant::OF_TASKS.into_iter().for_each(|invariant| accepted(&history, invariant));
}

#[test]
fn each_broken_promise_of_a_task_is_found() {
    refused(&history(|it| it.diary.endings.clear()), TasksEnd, "has heard []");
    refused(&history(|it| it.diary.endings.push(Ending::Cancelled)), TasksEnd, "must end once");
    refused(&history(|it| it.diary.is_cancelled = false), TasksEnd, "once as Done");
    refused(&history(|it| it.diary = Diary::default()), TasksEnd, "without a stored start");
    refused(&history(|it| it.attempts.insert(2, it.attempts[0])), StepsStored, "runs after");
    refused(&history(|it| it.postings.extend_from_within(..)), StepsOnce, "more than once");
    refused(&history(|it| it.postings.truncate(3)), Compensated, "1 effects and 0 compensations");
    let is_done = |it: &mut Story| (it.diary.is_cancelled, it.diary.endings) = (false, vec![Ending::Done]);
    refused(&history(is_done), StepsOnce, "done without the effect of step 0");
}
