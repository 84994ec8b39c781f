//! G15a to G15d: each errand's order and attempts against its diary and its postings.

use std::collections::BTreeMap;

use crate::{
    errands::{Diary, Ending, Errand, ErrandRecord, Stride},
    findings::Findings,
    history::Invariant::{self, Compensated, StepsOnce, StepsStored, TasksEnd},
};

/// All that the history has of one errand.
#[derive(Default)]
struct Trail<'a> {
    errand: Errand,
    is_acknowledged: bool,
    attempts: Vec<(Stride, &'a str)>,
    diary: Option<&'a Diary>,
    postings: Vec<Stride>,
}

pub(super) fn check(f: &mut Findings<'_>) {
    let (run, mut trails) = (f.run, BTreeMap::<u64, Trail<'_>>::new());
    for record in &run.errands {
        match record {
            ErrandRecord::Ordered(errand) => trails.entry(errand.number).or_default().errand = *errand,
            ErrandRecord::Started(number) => trails.entry(*number).or_default().is_acknowledged = true,
            ErrandRecord::Attempted(stride, key) => {
                trails.entry(stride.errand).or_default().attempts.push((*stride, key));
            }
            ErrandRecord::Read(number, diary) => trails.entry(*number).or_default().diary = Some(diary),
            ErrandRecord::Posted(strides) => {
                strides.iter().for_each(|it| trails.entry(it.errand).or_default().postings.push(*it));
            }
            ErrandRecord::Unread(why) => return f.violated_elsewhere(TasksEnd, "the errands", why),
        }
    }
    for (number, trail) in &trails {
        let Some(diary) = trail.diary else {
            f.invalid(TasksEnd, format!("errand {number} was not read back"));
            continue;
        };
        let mut judge = |invariant: Invariant, items: usize, fault: Option<String>| {
            f.checked(invariant, items);
            if let Some(what) = fault {
                let timeline =
                    trail.attempts.iter().map(|(stride, key)| format!("{stride:?} with key {key}"));
                f.violated_with(invariant, &format!("errand {number}"), what, timeline);
            }
        };
        judge(TasksEnd, 1, trail.wrong_end(diary));
        judge(StepsStored, trail.attempts.len(), trail.step_that_runs_again());
        judge(StepsOnce, trail.postings.len(), trail.wrong_effect(diary));
        if let [Ending::Failed | Ending::Cancelled] = diary.endings[..] {
            judge(Compensated, trail.postings.len(), trail.effect_that_stays());
        }
    }
}

impl Trail<'_> {
    fn wrong_end(&self, diary: &Diary) -> Option<String> {
        let due = match (diary.is_cancelled, self.errand.fails) {
            (true, _) => Ending::Cancelled,
            (false, true) => Ending::Failed,
            (false, false) => Ending::Done,
        };
        match diary.is_started {
            true if self.errand.is_rolled_back => Some("its start was rolled back, and is stored".into()),
            true if diary.endings != [due] => {
                Some(format!("it must end once as {due:?}, and its grain has heard {:?}", diary.endings))
            }
            false if self.is_acknowledged => Some("its start was answered, and is lost".into()),
            false if !self.attempts.is_empty() || !diary.endings.is_empty() => {
                Some("it has run without a stored start".into())
            }
            true | false => None,
        }
    }

    /// A task goes on only when its step is stored. So its attempts go up the steps, and then down the compensations.
    fn step_that_runs_again(&self) -> Option<String> {
        let place = |it: Stride| (it.is_undo, if it.is_undo { u32::MAX - it.step } else { it.step });
        let pair = self.attempts.windows(2).find(|pair| place(pair[1].0) < place(pair[0].0))?;
        Some(format!("{:?} runs after {:?}", pair[1].0, pair[0].0))
    }

    fn wrong_effect(&self, diary: &Diary) -> Option<String> {
        if let Some(stride) = self.postings.iter().find(|it| self.count(it.step, it.is_undo) > 1) {
            return Some(format!("{stride:?} has taken effect more than once"));
        }
        let has_other_key = |pair: &&[(Stride, &str)]| (pair[0].0 == pair[1].0) != (pair[0].1 == pair[1].1);
        if let Some(pair) = self.attempts.windows(2).find(has_other_key) {
            return Some(format!("effect keys do not name steps: {pair:?}"));
        }
        let is_off = |step: &u32| (self.count(*step, false), self.count(*step, true)) != (1, 0);
        let step = (0..self.errand.steps).find(is_off).filter(|_| diary.endings == [Ending::Done])?;
        Some(format!("it is done without the effect of step {step}"))
    }

    fn effect_that_stays(&self) -> Option<String> {
        let step = (0..self.errand.steps).find(|step| self.count(*step, false) != self.count(*step, true))?;
        let (effects, undos) = (self.count(step, false), self.count(step, true));
        Some(format!("it is not done, and step {step} has {effects} effects and {undos} compensations"))
    }

    fn count(&self, step: u32, is_undo: bool) -> usize {
        self.postings.iter().filter(|it| (it.step, it.is_undo) == (step, is_undo)).count()
    }
}
