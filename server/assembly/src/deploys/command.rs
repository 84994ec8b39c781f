//! A program's command `check`: its flags, its output and its exit code.

use std::{
    io::{self, Write as _},
    process::ExitCode,
};

use millet_codec::manifest::{Report, Severity, Stage};
use millet_core::Secret;
use millet_runtime::GrainOptions;
use serde_json::json;

use super::{
    build::Build,
    live::{CheckOptions, check},
};

const USAGE: &str = "Checks this build against a running cluster and its stored data. It changes nothing.

  --admin HOST:PORT,…  admin ports of nodes [env: MILLET_ADMIN, default: 127.0.0.1:7402]
  --ca FILE            the authority of the nodes' certificates [env: MILLET_CA_FILE]
  --token-file FILE    a token with the role operate [env: MILLET_TOKEN_FILE, or MILLET_TOKEN]
  --limit N            reads only about N stored values of each type; 0 for none
  --json               prints the findings as JSON

Exit: 0 safe, 1 something breaks, 2 not checked.";

pub(crate) async fn run(build: Result<Build, String>, has_turn_limit: bool, args: Vec<String>) -> ExitCode {
    let outcome = async {
        if args.iter().any(|arg| arg == "--help" || arg == "-h") {
            return Ok((USAGE.to_owned(), true));
        }
        let options = options(&args, &|name| std::env::var(name).ok())?;
        let build = build?;
        let mut report = check(&build, &options).await.map_err(|error| error.to_string())?;
        let types = build.program.types.iter().filter(|_| !has_turn_limit);
        note_unlimited(&mut report, types.map(|(name, ty)| (*name, &ty.options)));
        let mut json = json!(report);
        json["safe"] = report.is_safe().into();
        let text = if args.iter().any(|arg| arg == "--json") { json.to_string() } else { report.to_string() };
        Ok::<_, String>((text, report.is_safe()))
    };
    // A closed pipe must not change the verdict.
    let (_written, code) = match outcome.await {
        Ok((text, is_safe)) => (writeln!(io::stdout(), "{text}"), u8::from(!is_safe)),
        Err(why) => (writeln!(io::stderr(), "error: {why}"), 2),
    };
    code.into()
}

/// Names the types that set no turn limit (W13). The check does not see the nodes' settings.
fn note_unlimited<'a>(report: &mut Report, types: impl Iterator<Item = (&'a str, &'a GrainOptions)>) {
    let names =
        Vec::from_iter(types.filter(|(_, options)| options.turn_limit.is_none()).map(|(name, _)| name));
    if !names.is_empty() {
        let effect = format!(
            "{} set none, so a turn that hangs keeps its grain until an operator stops it",
            names.join(", ")
        );
        let fix = "call `turn_limit` on the builder or in the type's options, unless the nodes have `node.turn_limit_ms`";
        report.add((Severity::Note, Stage::Forward), "turn limits", &effect, fix);
    }
}

fn options(args: &[String], env: &dyn Fn(&str) -> Option<String>) -> Result<CheckOptions, String> {
    let [mut admin, mut ca, mut token_file] =
        ["MILLET_ADMIN", "MILLET_CA_FILE", "MILLET_TOKEN_FILE"].map(env);
    let (mut limit, mut args) = (None, args.iter().map(String::as_str).filter(|arg| *arg != "--json"));
    while let Some(arg) = args.next() {
        let (flag, value) = arg.split_once('=').map_or((arg, None), |(flag, value)| (flag, Some(value)));
        let setting = match flag {
            "--admin" => &mut admin,
            "--ca" => &mut ca,
            "--token-file" => &mut token_file,
            "--limit" => &mut limit,
            _ => return Err(format!("unknown argument {flag:?}; see --help")),
        };
        *setting = Some(value.or_else(|| args.next()).ok_or_else(|| format!("{flag} needs a value"))?.into());
    }
    let read = |path: Option<String>| {
        let text = |path: String| {
            millet_world::read_text(path.as_ref()).map_err(|error| format!("{path:?}: {error}"))
        };
        path.filter(|path| !path.is_empty()).map(text).transpose()
    };
    let token = if token_file.is_some() { read(token_file)? } else { env("MILLET_TOKEN") };
    Ok(CheckOptions {
        admin: admin.unwrap_or_else(|| "127.0.0.1:7402".into()),
        authority: read(ca)?.map(String::into_bytes),
        token: token.filter(|token| !token.is_empty()).map(|token| Secret::new(token.trim())),
        limit: limit.map(|text| text.parse()).transpose().map_err(|_| "--limit takes a whole number")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn w13_the_check_names_the_types_without_a_turn_limit_and_still_passes() {
        let (none, some) =
            (GrainOptions::default(), GrainOptions::default().turn_limit(std::time::Duration::MAX));
        let mut report = Report::accepting(&Default::default());
        note_unlimited(&mut report, [("a.Hangs", &none), ("a.Chose", &some)].into_iter());
        let text = report.to_string();
        assert!(report.is_safe() && text.contains("a.Hangs set none") && !text.contains("a.Chose"), "{text}");
    }

    #[test]
    fn flags_win_over_the_environment_and_a_wrong_one_is_named() {
        let env = |name: &str| ["MILLET_ADMIN", "MILLET_TOKEN"].contains(&name).then(|| "env".to_owned());
        let parse = |line: &str| options(&Vec::from_iter(line.split(' ').map(String::from)), &env);
        let CheckOptions { admin, token, limit, .. } = parse("--json --admin=a --limit 7").unwrap();
        assert_eq!((&*admin, token.unwrap().expose(), limit), ("a", "env", Some(7)));
        for (line, words) in
            [("--admn a", "--admn"), ("--admin", "needs a value"), ("--limit -1", "whole number")]
        {
            assert!(parse(line).unwrap_err().contains(words), "{line}");
        }
    }
}
