//! Compares what decides about stored data without being a type: retentions, and the options of states and methods.
//!
//! A build that promises less than the old one has a breaking change. One that promises more gets a note, because a
//! rollback takes the promise back.

use std::time::Duration;

use crate::manifest::{
    Grain, Mode, Report, Retention,
    Severity::{Breaking, Note, Unjudged},
    Stage::{Back, Forward},
    State, Terms, Transaction,
};

impl Report {
    pub(super) fn terms(&mut self, ty: &str, old: &Grain, new: &Grain) {
        let (was, is) = match (old.terms, new.terms) {
            (Some(was), Some(is)) => (was, is),
            (None, Some(_)) => {
                let effect = "the old manifest is of Millet 0.1.2, which shows no retentions, no options of states, and \
                              only whether a method has `#[once]`";
                return self.add(
                    (Unjudged, Forward),
                    "options",
                    effect,
                    "compare them yourself for this deploy",
                );
            }
            (_, None) => return,
        };
        self.history(ty, was, is);
        if old.methods.values().any(|method| method.once) {
            let (subject, fix) = (&format!("{ty} requests_kept"), "`.requests_kept(…)`");
            let loss = "the retry of an older request runs again";
            self.bound(subject, [was.answers_ms, is.answers_ms], time, loss, fix);
        }
        for (name, state) in &old.states {
            if let Some(now) = new.states.get(name) {
                let subject = &format!("{ty} {} {name}", state.kind());
                self.visibility(subject, state, now, was.history.is_some());
                self.mode(subject, state.mode, now.mode);
            }
        }
    }

    fn history(&mut self, ty: &str, was: Terms, is: Terms) {
        let subject = &format!("{ty} history");
        match (was.history, is.history) {
            (Some(was), Some(is)) => {
                self.retention(subject, was, is, ["`.history(…)`", "`.history_bytes(…)`"])
            }
            (Some(_), None) => {
                let effect =
                    "this build records no changes: searches miss them, and no restore reaches behind them";
                self.add((Breaking, Forward), subject, effect, "keep `.history(…)`");
            }
            (None, _) => {}
        }
    }

    /// `options` are those that set the time and the bytes.
    pub(super) fn retention(&mut self, subject: &str, was: Retention, is: Retention, options: [&str; 2]) {
        let loss = "older entries are removed for good";
        self.bound(&format!("{subject} retention"), [was.ms, is.ms], time, loss, options[0]);
        let bytes = |bytes| format!("{bytes} bytes");
        self.bound(&format!("{subject} bytes"), [was.bytes, is.bytes], bytes, loss, options[1]);
    }

    fn bound(
        &mut self,
        subject: &str,
        [was, is]: [u64; 2],
        show: fn(u64) -> String,
        loss: &str,
        option: &str,
    ) {
        if is < was {
            let effect = format!("this build keeps {} instead of {}: {loss}", show(is), show(was));
            self.add((Breaking, Forward), subject, &effect, &format!("keep {option} as it was"));
        } else if is > was {
            let effect = format!("the old build keeps {} instead of {}: {loss}", show(was), show(is));
            self.add((Note, Back), subject, &effect, "rely on it only when you will not roll back");
        }
    }

    fn visibility(&mut self, subject: &str, was: &State, is: &State, has_history: bool) {
        let later = "rely on it only when you will not roll back";
        let at = &format!("{subject} secret");
        match (was.secret, is.secret) {
            (true, false) => {
                let effect = "this build shows its values to operators, and puts them into logs and history";
                self.add((Breaking, Forward), at, effect, "keep `secret`");
            }
            (false, true) if has_history => {
                let effect =
                    "a secret has no history, so its earlier values can no longer be read or restored";
                self.add((Breaking, Forward), at, effect, "accept it when no repair needs them");
            }
            (false, true) => self.add((Note, Back), at, "the old build shows its values", later),
            (true, true) | (false, false) => {}
        }
        let at = &format!("{subject} never_restored");
        match (was.never_restored, is.never_restored) {
            (true, false) => {
                let effect = "a restore now puts it back, so its receipts or ids can be used twice";
                self.add((Breaking, Forward), at, effect, "keep `never_restored`");
            }
            (false, true) => self.add((Note, Back), at, "a restore by the old build puts it back", later),
            (true, true) | (false, false) => {}
        }
    }

    fn mode(&mut self, subject: &str, was: Mode, is: Mode) {
        let effect = match is {
            Mode::BehindMs(ms) if is > was => {
                format!("a crash now loses the answered changes of up to {}", time(ms))
            }
            Mode::Manual if is > was => "a change is now lost unless the grain calls `save`".into(),
            Mode::Through | Mode::BehindMs(_) | Mode::Manual => return,
        };
        self.add(
            (Breaking, Forward),
            &format!("{subject} mode"),
            &effect,
            "keep its mode, or accept that loss",
        );
    }

    pub(super) fn transaction(&mut self, subject: &str, was: Option<Transaction>, is: Option<Transaction>) {
        let (kind, effect, fix) = match (was, is) {
            (Some(_), None) => (
                (Breaking, Forward),
                "a failure can now leave half of its work stored, and transactions that call it abort",
                "keep `#[transaction]`",
            ),
            (None | Some(Transaction::BeginOrJoin), Some(Transaction::Join)) => (
                (Breaking, Forward),
                "it now only joins: plain calls are refused, and its messages and reminders do not run",
                "write `#[transaction]` without `join`",
            ),
            (None, Some(Transaction::BeginOrJoin)) => (
                (Note, Back),
                "old nodes run it without a transaction, and transactions that call it there abort",
                "rely on it only after the rollout",
            ),
            (Some(Transaction::Join), Some(Transaction::BeginOrJoin)) => {
                ((Note, Back), "old nodes refuse plain calls of it", "make those only after the rollout")
            }
            (None, None)
            | (Some(Transaction::Join), Some(Transaction::Join))
            | (Some(Transaction::BeginOrJoin), Some(Transaction::BeginOrJoin)) => return,
        };
        self.add(kind, &format!("{subject} transaction"), effect, fix);
    }
}

fn time(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min")];
    match units.into_iter().find(|(unit, _)| ms > 0 && ms.is_multiple_of(*unit)) {
        _ if ms == u64::MAX => "everything".into(),
        Some((unit, name)) => format!("{} {name}", ms / unit),
        None => format!("{:?}", Duration::from_millis(ms)),
    }
}
