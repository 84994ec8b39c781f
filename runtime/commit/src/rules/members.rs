//! The participants of an attempt: the grains that it holds, their changes, and any reason to abort (T3 to T5). Pure.

use millet_core::{Epoch, ErrorKind, GrainId, PlatformError, Ran, SessionId, limits, sabotage, store::Part};
use serde::{Deserialize, Serialize};

use super::{
    fault::{AbortReason, Fault},
    is_change,
    lock::Access,
};
use crate::errors::reason;

/// What a joined call and all calls below it have done. Its answer carries this.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub struct Members {
    /// The grains that are held.
    pub held: Vec<Member>,
    /// Grains that were called and have not answered. They may be held, too.
    pub unanswered: Vec<GrainId>,
    /// Why the attempt must abort.
    pub abort: Option<Abort>,
    /// Whether one of these calls has changed or sent anything.
    pub has_changed: bool,
    /// What the call wanted that has met a conflict. On the wire it follows the answer.
    #[serde(skip)]
    pub wanted: Access,
    /// The time to which the coordinator has moved the entries of their histories. It travels with the verdict (H1).
    #[serde(skip)]
    pub commit_ms: Option<u64>,
}

/// A held grain.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Member {
    /// Its name.
    pub grain: GrainId,
    /// Where its verdict goes.
    pub session: SessionId,
    /// Its activation, and which time that is held.
    pub hold: (Epoch, u64),
    /// How many calls it has run in this hold.
    pub call_count: u32,
    /// Its states after the last of them.
    pub parts: Vec<Part>,
    /// On the wire it follows the answer.
    #[serde(skip)]
    pub standing: Standing,
}

/// How a grain is held. The default is that of a build without a queue.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub struct Standing {
    /// The attempt has seen changes that wait in the queue of the grain's node.
    pub is_ahead: bool,
    /// That queue may free the grain. A reader of stored data stays held, so that it joins no line.
    pub is_offered: bool,
    /// How much work waits for the grain, if the attempt has it alone.
    pub contention: u32,
}

/// Why an attempt must abort.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Abort {
    /// It may not wait for this grain. The next attempt asks for that one first.
    Conflict(GrainId),
    /// A fault that another attempt may not meet.
    #[serde(rename = "Passing")]
    Retryable(AbortReason),
    /// A fault that every attempt would meet.
    Final(AbortReason),
    /// A method of this grain has returned its own error after a change. The transaction can still answer with an error.
    Refused(GrainId),
}

impl Abort {
    /// Classifies a failed call.
    pub fn of(error: &PlatformError) -> Self {
        let (kind, grain) = error.clone().into_parts();
        let is_transient = match kind {
            ErrorKind::ActivateFailed { .. } | ErrorKind::Quarantined { .. } => false,
            ErrorKind::DeadlineExceeded { .. } => true,
            _ => kind.is_retryable() || kind.ran() == Ran::Unknown,
        };
        let fault = Fault::of_error(error);
        let why = grain.map(|grain| format!("{grain}: ")).unwrap_or_default() + &reason(kind);
        let why = AbortReason::new(fault, why);
        if is_transient { Self::Retryable(why) } else { Self::Final(why) }
    }

    /// The error for the caller.
    pub fn error(&self) -> PlatformError {
        let why = match self {
            Self::Conflict(grain) => AbortReason::blocked(format!("{grain} is busy")),
            Self::Retryable(why) | Self::Final(why) => why.clone(),
            Self::Refused(grain) => AbortReason::own(format!(
                "{grain} returned an error after a change, and its caller went on; return an error too, or check before \
                 the change"
            )),
        };
        why.into_error()
    }
}

impl Members {
    /// Of a call that has held nothing.
    pub fn aborted(abort: Abort) -> Self {
        Self { abort: Some(abort), ..Self::default() }
    }

    /// The first reason counts, because later ones may follow from it. Any other outweighs `Refused`.
    pub fn abort(&mut self, abort: Abort) {
        if matches!(
            (&self.abort, &abort),
            (None, _) | (Some(Abort::Refused(_)), Abort::Conflict(_) | Abort::Retryable(_) | Abort::Final(_))
        ) {
            self.abort = Some(abort);
        }
    }

    /// A call to `grain` has failed without an answer of its method (T5).
    pub fn note_failure(&mut self, grain: &GrainId, error: &PlatformError) {
        self.unanswered.push(grain.clone());
        sabotage!(T5, return);
        self.abort(Abort::of(&error.clone().at(grain)));
    }

    /// The method of `grain` that has made these calls returns its own error (T5).
    pub fn note_refusal(&mut self, grain: &GrainId) {
        sabotage!(T5Refusal, return);
        if self.has_changed {
            self.abort(Abort::Refused(grain.clone()));
        }
    }

    /// Adds what an answer has carried.
    pub fn merge(&mut self, other: Self) {
        if self.abort.is_none() {
            self.wanted = other.wanted;
        }
        other.abort.into_iter().for_each(|abort| self.abort(abort));
        other.held.into_iter().for_each(|member| self.add(member));
        self.unanswered.extend(other.unanswered);
        self.has_changed |= other.has_changed;
    }

    /// Adds a grain, or its state after a later call.
    pub fn add(&mut self, member: Member) {
        // An owner has died while the type's number of shards changed. No commit holds two generations (D6).
        let generation = |member: &Member| member.hold.0.grant.generation;
        if self
            .held
            .iter()
            .any(|known| generation(known) != generation(&member) && known.grain.ty == member.grain.ty)
        {
            let why = format!("the shards of {} have changed", member.grain.ty);
            self.abort(Abort::Retryable(AbortReason::blocked(why)));
        }
        match self.held.iter_mut().find(|known| known.grain == member.grain) {
            Some(known) if known.hold == member.hold && known.call_count > member.call_count => {}
            Some(known) if known.hold == member.hold => *known = member,
            Some(known) => {
                sabotage!(T4, return *known = member);
                let why = format!("{} was released before the transaction ended", member.grain);
                self.abort(Abort::Retryable(AbortReason::blocked(why)));
                self.held.push(member);
            }
            None => self.held.push(member),
        }
        if self.held.len() > limits::COMMIT_PARTS {
            self.abort(Abort::Final(AbortReason::own(format!(
                "a transaction may have {} grains",
                limits::COMMIT_PARTS
            ))));
        }
    }

    /// Takes the parts of the commit. With `only`, other grains are checked and not changed. There are none if one grain
    /// has only shown stored data: its lease covers that, as it does for any turn.
    pub fn take_parts(&mut self, only: Option<&GrainId>) -> Vec<Part> {
        let mut parts = Vec::new();
        for member in &mut self.held {
            let is_kept = only.is_none_or(|only| *only == member.grain);
            let kept = |part: Part| if is_kept { part } else { part.to_check() };
            parts.extend(member.parts.drain(..).map(kept));
        }
        sabotage!(T3, parts.retain(is_change));
        sabotage!(
            Q1,
            if let ([one], false) = (&mut self.held[..], parts.iter().any(is_change)) {
                one.standing = Standing::default();
            }
        );
        let is_covered = matches!(&self.held[..], [one] if !one.standing.is_ahead);
        if is_covered && !parts.iter().any(is_change) { Vec::new() } else { parts }
    }
}
