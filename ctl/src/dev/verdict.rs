//! Decides whether a build may start on the stored state; pure.
//!
//! It is more lenient than the check before a deploy: there is no rollout, and no player has an old client.

use millet_codec::manifest::{Finding, Manifest, Severity, Stage, compare};

const RESET: &str = "type `reset` to delete the state (or start with --reset)";
const ACCEPT: &str = "type `accept` to start it anyway (or start with --accept)";

/// What the developer has asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Request {
    #[default]
    Build,
    /// Start despite breaking changes.
    Accept,
    /// Start without the stored state.
    Reset,
}

impl Request {
    pub fn parse(line: &str) -> Option<Self> {
        match line.trim() {
            "" => Some(Self::Build),
            "accept" => Some(Self::Accept),
            "reset" => Some(Self::Reset),
            _ => None,
        }
    }
}

/// The warnings with which `new` starts; or why it does not, and the ways on.
pub fn judge(stored: &Manifest, new: &Manifest, request: Request) -> Result<Vec<String>, String> {
    let Ok(report) = compare(stored, new) else {
        return Err(format!("this build shares no grain type of its own with the stored state\n{RESET}"));
    };
    let is_refused = |finding: &Finding| finding.severity == Severity::Refused;
    let blocks =
        |finding: &Finding| is_refused(finding) || (request != Request::Accept && harms_state(finding));
    let blockers =
        Vec::from_iter(report.failures().filter(|finding| blocks(finding)).map(ToString::to_string));
    if blockers.is_empty() {
        let relevant = report.failures().filter(|finding| finding.stage != Stage::Back);
        return Ok(relevant.map(warning).collect());
    }
    let ways =
        if report.failures().any(is_refused) { RESET.to_owned() } else { format!("{ACCEPT}, or\n{RESET}") };
    Err(format!(
        "{}\nthis build does not fit the stored state: change the code, or\n{ways}",
        blockers.join("\n")
    ))
}

fn warning(Finding { subject, effect, fix, .. }: &Finding) -> String {
    format!("warning: {subject}\n    {effect}\n    before a deploy: {fix}")
}

/// Methods are renamed all the time during development, and only calls that are stored notice it.
fn harms_state(finding: &Finding) -> bool {
    finding.stage == Stage::Forward && finding.subject.split(' ').nth(1) != Some("method")
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"millet_manifest": 1, "build": "", "topics": {}, "types": {"game.Hero": {
        "routing": {"key": "text"}, "versions": [1, 1],
        "states": {"gold": {"store": "default", "versions": [1, 1], "value": "u64"}},
        "methods": {"look": {"open_to": ["outside"], "arguments": {}, "result": "u64"}}}}}"#;

    fn after(from: &str, to: &str, request: Request) -> Result<Vec<String>, String> {
        let read = |json: &str| Manifest::from_json(json).unwrap();
        judge(&read(STORED), &read(&STORED.replace(from, to)), request)
    }

    #[test]
    fn a_renamed_state_starts_only_when_accepted() {
        let why = after("gold", "gems", Request::Build).unwrap_err();
        assert!(why.contains("game.Hero state gold") && why.contains(ACCEPT) && why.contains(RESET), "{why}");
        assert!(after("gold", "gems", Request::Accept).unwrap().concat().contains("state gold"));
    }

    #[test]
    fn the_advice_on_a_renamed_state_fits_a_derived_grain() {
        let why = after("gold", "gems", Request::Build).unwrap_err();
        assert!(why.contains(r#"write `#[state("gems", formerly = "gold")]`"#), "{why}");
    }

    #[test]
    fn another_key_or_game_needs_a_reset() {
        for (from, to) in [("text", "int"), ("Hero", "Ship")] {
            let why = after(from, to, Request::Accept).unwrap_err();
            assert!(why.contains(RESET) && !why.contains(ACCEPT), "{why}");
        }
    }

    #[test]
    fn a_renamed_method_is_only_a_warning() {
        let warnings = after("look", "see", Request::Build).unwrap();
        assert!(warnings.concat().contains("warning: game.Hero method look"), "{warnings:?}");
    }

    #[test]
    fn only_the_whole_word_deletes_the_state() {
        assert_eq!(
            ["reset\r", "r", ""].map(Request::parse),
            [Some(Request::Reset), None, Some(Request::Build)]
        );
    }
}
