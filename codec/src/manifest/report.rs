//! The findings of a check (D1), and their text.

use std::{collections::BTreeSet, fmt};

use serde::Serialize;

/// How bad a finding is, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Severity {
    /// A node of the new build does not start.
    Refused,
    /// Data is lost, misread or out of reach, or deployed clients fail.
    Breaking,
    /// Worth knowing. It does not fail the check.
    Note,
    /// Breaking, and the program has named its subject in `accept_change`.
    Accepted,
    /// The check cannot tell.
    Unjudged,
}

/// When, or to whom, it would happen.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Stage {
    /// The new build reads what the old one has written.
    Forward,
    /// The old build reads what the new one has written, during the rollout or after a rollback.
    Back,
    /// Clients and outside callers that were written for the old build.
    Clients,
    /// The dry run has found it in stored data.
    Data,
}

/// One thing that a check has found.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// How bad it is.
    pub severity: Severity,
    /// The thing, such as `game.Clan state gold`.
    pub subject: String,
    /// When it would happen.
    pub stage: Stage,
    /// What would happen.
    pub effect: String,
    /// What mends it.
    pub fix: String,
}

/// The outcome of a check. `Display` gives the text for people.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Report {
    findings: BTreeSet<Finding>,
    /// What the check has looked at.
    checked: BTreeSet<String>,
    #[serde(skip)]
    accepted: BTreeSet<String>,
}

impl Report {
    /// Whether nothing is refused or breaking.
    pub fn is_safe(&self) -> bool {
        self.failures().next().is_none()
    }

    /// All findings, the worst first.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter()
    }

    /// The findings that are refused or breaking.
    pub fn failures(&self) -> impl Iterator<Item = &Finding> {
        self.findings().filter(|finding| finding.severity <= Severity::Breaking)
    }

    #[doc(hidden)]
    pub fn accepting(subjects: &BTreeSet<String>) -> Self {
        Self { accepted: subjects.clone(), ..Self::default() }
    }

    #[doc(hidden)]
    pub fn add(&mut self, (severity, stage): (Severity, Stage), subject: &str, effect: &str, fix: &str) {
        let [subject, effect, fix] = [subject, effect, fix].map(printable);
        let is_accepted = severity == Severity::Breaking && self.accepted.contains(&subject);
        let severity = if is_accepted { Severity::Accepted } else { severity };
        self.findings.insert(Finding { severity, subject, stage, effect, fix });
    }

    #[doc(hidden)]
    pub fn add_checked(&mut self, what: &str) {
        self.checked.insert(printable(what));
    }

    #[doc(hidden)]
    pub fn merge(&mut self, other: Self) {
        self.findings.extend(other.findings);
        self.checked.extend(other.checked);
    }
}

/// Keys and values are users' text, and must not steer a terminal.
fn printable(text: &str) -> String {
    let shown =
        |c: char| if matches!(c, '"' | '\'' | '\\') { c.into() } else { c.escape_debug().to_string() };
    text.chars().map(shown).collect()
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { severity, subject, stage, effect, fix } = self;
        let kind = format!("{severity:?} ({stage:?})").to_lowercase();
        write!(f, "{kind}: {subject}\n    {effect}\n    fix: {fix}")
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.findings().try_for_each(|finding| writeln!(f, "{finding}"))?;
        self.checked.iter().try_for_each(|what| writeln!(f, "checked: {what}"))?;
        let count = |severity| self.findings().filter(|finding| finding.severity == severity).count();
        let [refused, breaking, unjudged] =
            [Severity::Refused, Severity::Breaking, Severity::Unjudged].map(count);
        write!(f, "{refused} refused, {breaking} breaking, {unjudged} not judged")?;
        match self.findings().find(|finding| finding.severity == Severity::Breaking) {
            Some(first) => {
                write!(f, "; accept a change that you mean with `.accept_change({:?})`", first.subject)
            }
            None => Ok(()),
        }
    }
}
