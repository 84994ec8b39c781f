//! Tracks which turns have touched each state since its last history entry, so that the next entry can name them. Pure.

use millet_core::{Chain, store::Part};

use super::entry::Cause;
use crate::{
    fields::field::{Fields, Mode},
    rules::is_change,
};

/// The entry of a request context in which a gateway names the user.
pub(crate) const USER: &str = "millet.user";
/// The entry of a request context that marks the call of a reminder.
#[doc(hidden)]
pub const REMINDER_ENTRY: &str = "millet-reminder";
/// How the sender of such a call begins. A restore names it, as it names the sender of a timed message (H5).
const REMINDER: &str = "millet.Reminder/";
/// Beyond so many, only the method of a turn is noted. A write-behind state may have any number of callers.
const WITH_CALLERS: usize = 32;

#[derive(Default)]
pub(crate) struct Causes {
    touched: Vec<(&'static str, Cause)>,
    /// What `touched` was before the turns that may be rolled back.
    checkpoint: Vec<(&'static str, Cause)>,
    /// The last turn, which is the cause of a commit that only sends.
    last: Cause,
}

impl Cause {
    /// A turn with this call chain and request context.
    #[doc(hidden)]
    pub fn of(method: &str, chain: &Chain, context: &[(String, String)]) -> Self {
        let caller = chain.frames().last().map(|frame| frame.grain.to_string());
        let user = context.iter().find(|(name, _)| name == USER).map(|(_, user)| user.clone());
        let sender =
            context.iter().any(|(name, _)| name == REMINDER_ENTRY).then(|| format!("{REMINDER}{method}"));
        Self { caller, sender, user, ..Self::named(method) }
    }

    /// Keeps only what the number of methods bounds.
    fn without_callers(&self) -> Self {
        Self {
            sender: self.sender.clone().filter(|sender| sender.starts_with(REMINDER)),
            ..Self::named(&self.method)
        }
    }

    pub(crate) fn named(method: &str) -> Self {
        Self { method: method.into(), ..Self::default() }
    }

    fn is_like(&self, other: &Self) -> bool {
        (&self.method, &self.caller, &self.sender, &self.user, &self.build)
            == (&other.method, &other.caller, &other.sender, &other.user, &other.build)
    }

    /// Widens its time to that of `other`. A cause without a time is the turn that ends now.
    fn include(&mut self, other: &Self, now_ms: u64) {
        if self.since_ms.or(other.since_ms).is_some() {
            let first = |cause: &Self| cause.since_ms.unwrap_or(now_ms);
            let last = |cause: &Self| cause.until_ms.unwrap_or(first(cause));
            let (since_ms, until_ms) = (first(self).min(first(other)), last(self).max(last(other)));
            (self.since_ms, self.until_ms) = (Some(since_ms), (until_ms > since_ms).then_some(until_ms));
        }
    }
}

impl Causes {
    /// A turn ends.
    pub(crate) fn note(&mut self, fields: Fields<'_>, cause: Cause, now_ms: u64) {
        fields(&mut |field| {
            if !field.is_touched() || field.slot().is_secret() {
                return;
            }
            field.leave_behind();
            let (state, is_late) = (field.slot().name, field.mode() != Mode::Through);
            let is_crowded = is_late && self.touched.len() >= WITH_CALLERS;
            let cause = if is_crowded { cause.without_callers() } else { cause.clone() };
            let cause = Cause { since_ms: is_late.then_some(now_ms), ..cause };
            match self.touched.iter_mut().find(|(name, known)| *name == state && known.is_like(&cause)) {
                Some((_, known)) => known.include(&cause, now_ms),
                None => self.touched.push((state, cause)),
            }
        });
        self.last = cause;
    }

    /// The turns from now on may be rolled back.
    pub(crate) fn set_checkpoint(&mut self) {
        self.checkpoint.clone_from(&self.touched);
    }

    /// Forgets the turns since the checkpoint.
    pub(crate) fn roll_back(&mut self) {
        self.touched.clone_from(&self.checkpoint);
    }

    /// The turns that have touched this state, for a node that may have another build.
    pub(crate) fn pack(&self, state: &str, build: &str) -> Vec<Cause> {
        let causes = self.touched.iter().filter(|(name, _)| *name == state).map(|(_, cause)| cause.clone());
        causes.map(|cause| Cause { build: cause.build.or_else(|| Some(build.into())), ..cause }).collect()
    }

    /// Takes over what another node has packed. Later turns of the same build merge with these.
    pub(crate) fn unpack(&mut self, state: &'static str, build: &str, causes: Vec<Cause>) {
        for cause in causes {
            self.touched.push((state, Cause { build: cause.build.filter(|other| other != build), ..cause }));
        }
    }

    /// Forgets the turns whose changes were none.
    pub(crate) fn forget_unchanged(&mut self, fields: Fields<'_>) {
        fields(&mut |field| self.touched.retain(|(state, _)| field.dirty() || *state != field.slot().name));
    }

    /// Forgets the turns that have touched this state.
    pub(crate) fn forget(&mut self, state: &str) {
        self.touched.retain(|(name, _)| *name != state);
        self.checkpoint.retain(|(name, _)| *name != state);
    }

    /// The turns whose changes are in these parts, each once.
    pub(crate) fn of(&self, parts: &[Part], now_ms: u64) -> Vec<Cause> {
        let mut causes = Vec::<Cause>::new();
        for (_, cause) in self.touched.iter().filter(|(state, _)| changes(parts, state)) {
            match causes.iter_mut().find(|known| known.is_like(cause)) {
                Some(known) => known.include(cause, now_ms),
                None => causes.push(cause.clone()),
            }
        }
        if causes.is_empty() {
            causes.push(self.last.clone());
        }
        causes
    }
}

fn changes(parts: &[Part], state: &str) -> bool {
    parts.iter().any(|part| part.write().slot == state && is_change(part))
}
