//! What a misfit of two shapes means, by who writes the value and who reads it.

use crate::manifest::{
    Report,
    Severity::{self, Breaking, Note, Unjudged},
    Shape,
    Stage::{self, Back, Clients, Forward},
    State,
    misfit::{Match, Misfit, common_lists, misfits},
};

/// What kind of value it is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flow {
    /// A state or a row, which can have versions.
    Stored,
    /// Stored without versions: a row's key, or a topic's message.
    Fixed,
    /// The answer of a `#[once]` method, which is stored as it travels.
    StoredAnswer,
    Request,
    Answer,
    /// A topic's message, for an outside reader.
    Published,
}

impl Flow {
    fn is_stored(self) -> bool {
        matches!(self, Self::Stored | Self::Fixed | Self::StoredAnswer)
    }

    /// Whether the misfit is that of a 128-bit integer in MessagePack. That has 16 bytes whatever its value, and no
    /// sign of its own, so no other type reads it correctly.
    fn is_too_wide(self, misfit: Misfit<'_>) -> bool {
        let is_wide = |shape: &Shape| matches!(shape, Shape::U128 | Shape::I128);
        matches!(self, Self::StoredAnswer | Self::Request | Self::Answer)
            && match misfit {
                Misfit::Narrower { written, .. } => is_wide(written),
                Misfit::Retyped { written: Shape::Option(written), read } => {
                    is_wide(written) && read.integer().is_some() && **written != *read
                }
                _ => false,
            }
    }
}

impl Report {
    pub(super) fn both_ways(&mut self, flow: Flow, subject: &str, old: &Shape, new: &Shape) {
        self.values((flow, Forward), subject, old, new);
        self.values((flow, Back), subject, new, old);
    }

    /// Names the new fields of rows that the old build cannot tell apart.
    pub(super) fn inherited_fields(&mut self, subject: &str, old: &Shape, new: &Shape) {
        if matches!(old, Shape::Struct { fields, .. } if fields.contains_key("id")) {
            return;
        }
        for (path, misfit) in misfits(subject, new, old, Match::ByNumber) {
            if matches!(misfit, Misfit::Skipped { .. }) {
                let effect = "its rows have no `id`: the old build drops it when it moves a row, and may leave it on \
                              another value that it puts in a row's place";
                let fix = "if rows move or are replaced, first give them an `id`, or fill the field only after the rollout";
                self.add((Note, Back), &path, effect, fix);
            }
        }
    }

    /// Names the lists that are a set in only one build. That build drops repeated items.
    pub(super) fn sets(&mut self, subject: &str, old: &State, new: &State) {
        for path in common_lists(&old.value, &new.value) {
            let (kind, effect, fix) = match (old.sets.contains(&path), new.sets.contains(&path)) {
                (false, true) => (
                    (Unjudged, Forward),
                    "this build reads the list as a set, and drops repeated items",
                    "run the check against the cluster: its dry run finds them",
                ),
                (true, false) => (
                    (Breaking, Back),
                    "the old build reads the list as a set, and drops repeated items",
                    "accept it, and repeat items only when you will not roll back",
                ),
                (true, true) | (false, false) => continue,
            };
            self.add(kind, &format!("{subject}{path}"), effect, fix);
        }
    }

    pub(super) fn values(
        &mut self,
        (flow, stage): (Flow, Stage),
        subject: &str,
        written: &Shape,
        read: &Shape,
    ) {
        let by = if stage == Clients { Match::ByName } else { Match::ByNumber };
        for (path, misfit) in misfits(subject, written, read, by) {
            let Some(severity) = severity(misfit, flow, stage) else { continue };
            // One finding is enough for a thing that fails both ways.
            if (stage == Back || severity == Unjudged)
                && self.findings().any(|found| found.subject == path && found.severity <= severity)
            {
                continue;
            }
            let (effect, fix) = words(misfit, flow, stage);
            self.add((severity, stage), &path, &effect, &fix);
        }
    }
}

fn severity(misfit: Misfit<'_>, flow: Flow, stage: Stage) -> Option<Severity> {
    // A call between nodes that cannot be read fails with its reason, or is parked. Nothing is lost.
    let if_refused = if stage == Clients || flow.is_stored() { Breaking } else { Note };
    let client_reads = stage == Clients && matches!(flow, Flow::Answer | Flow::Published);
    match misfit {
        // It looks like a widening, and yet every such call between the builds fails.
        _ if flow.is_too_wide(misfit) => Some(Breaking),
        Misfit::Unknown(_) => Some(Unjudged),
        Misfit::Skipped { .. } => None,
        Misfit::Defaulted => client_reads.then_some(Breaking),
        // The way forward has named a plain rename, and a number may be widened.
        Misfit::Renamed { is_alias: false, .. } | Misfit::Narrower { .. } if stage == Back => None,
        Misfit::Narrower { .. } if client_reads => Some(Note),
        // protobuf may read these as another value without an error.
        Misfit::Retyped { written: Shape::Encoded(_), .. }
        | Misfit::Retyped { read: Shape::Encoded(_), .. } => Some(Breaking),
        Misfit::Renamed { .. } | Misfit::Renumbered => Some(Breaking),
        Misfit::Retyped { .. }
        | Misfit::Narrower { .. }
        | Misfit::Missing
        | Misfit::Denied
        | Misfit::Variant { .. } => Some(if_refused),
    }
}

/// What would happen, and what mends it.
fn words(misfit: Misfit<'_>, flow: Flow, stage: Stage) -> (String, String) {
    let (reader, is_new) = match (stage, flow) {
        (Clients, Flow::Answer | Flow::Published) => ("a deployed client", false),
        (Back, _) => ("the old build", false),
        _ => ("this build", true),
    };
    let (fails, instead) = match (flow, stage) {
        (Flow::Stored, _) => ("the value does not load", "add a version with `.upgrade(…)`"),
        (Flow::Fixed | Flow::StoredAnswer, _) => {
            ("what is stored cannot be read", "use a new name for the new form")
        }
        (Flow::Request, Forward | Back) => {
            ("the call fails, and a stored one is parked", "add a second method")
        }
        (Flow::Request | Flow::Answer | Flow::Published, _) => ("the call fails", "add a second method"),
    };
    let first = if stage == Clients { "first update the clients to a build" } else { "first deploy a build" };
    let by_reader = |new: &str, old: &str| if is_new { new.to_owned() } else { format!("{first} {old}") };
    match misfit {
        Misfit::Retyped { written: written @ Shape::Encoded(_), read }
        | Misfit::Retyped { written, read: read @ Shape::Encoded(_) } => (
            format!("{reader} expects {read} and gets {written}, which it may misread"),
            "keep it, or add a field".into(),
        ),
        Misfit::Retyped { written, read } => (
            format!("{reader} expects {read} and gets {written}: {fails}"),
            format!("keep the type, or {instead}"),
        ),
        Misfit::Narrower { written, read }
            if flow.is_too_wide(misfit) && !matches!(read, Shape::U128 | Shape::I128) =>
        {
            (
                format!(
                    "{reader} expects {read} and gets {written}, which travels as 16 bytes even if it is small: {fails}"
                ),
                format!("keep the type, or {instead}"),
            )
        }
        Misfit::Narrower { written, read } => (
            format!("{reader} expects {read} and gets {written}, which may not fit"),
            by_reader(&format!("keep {written}"), &format!("that reads {written}")),
        ),
        Misfit::Missing => (
            format!("{reader} needs it, and it is not written: {fails}"),
            by_reader("make it an `Option`, or give a field `#[serde(default)]`", "in which it is optional"),
        ),
        Misfit::Defaulted => (format!("{reader} no longer gets it"), format!("keep it, or {instead}")),
        Misfit::Denied | Misfit::Skipped { .. } => (
            format!("{reader} does not know it, and refuses unknown names: {fails}"),
            by_reader("keep it, unused", "without `deny_unknown_fields`"),
        ),
        Misfit::Renamed { written, read, .. } => {
            let (old, new) = if is_new { (written, read) } else { (read, written) };
            (
                format!("{reader} looks for `{read}` and finds `{written}`, so it misses the value"),
                format!("keep the name `{old}`; on the field `{new}`, write `#[serde(rename = {old:?})]`"),
            )
        }
        Misfit::Renumbered => (format!("{reader} reads it under another number"), "keep its number".into()),
        Misfit::Variant { has_other } => (
            match has_other {
                true => format!("{reader} reads it as its `#[serde(other)]` variant"),
                false => format!("{reader} lacks the variant: {fails}"),
            },
            by_reader(
                "keep it, or name it in `#[serde(rename)]`",
                "that knows it and never uses it; accept it there",
            ),
        ),
        Misfit::Unknown(why) => (why.into(), "compare it yourself; a dry run reads what is stored".into()),
    }
}
