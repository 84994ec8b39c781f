//! `milletctl`: sees and steers a cluster from the command line. Here: from arguments to an exit code. The tree
//! of commands is in `cli`, each noun in its own file, what answers look like in `output`, errors in `exit`.
//! `global` has the flags of every command, `input` reads arguments.
//! Knows the cluster only through `millet-client` and the wire contracts.

mod archive;
mod audit;
mod backup;
mod bench;
mod call;
mod check;
mod cli;
mod client;
mod context;
mod data;
mod dev;
mod doctor;
mod events;
mod exit;
mod explain;
mod global;
mod grain;
mod history;
mod inbox;
mod index;
mod index_keys;
mod input;
mod job;
mod json;
mod label;
mod lease;
mod listing;
mod meta;
mod new_file;
mod node;
mod output;
mod place;
mod progress;
mod reminder;
mod ring;
mod room;
mod sdk;
mod session;
mod shell;
mod state;
mod status;
mod store;
mod stub;
mod task;
mod template;
mod text;
mod top;
mod user;
mod version;
mod when;
mod write;
mod zones;

use std::{
    io::{self, IsTerminal as _},
    process::ExitCode,
    time::Duration,
};

use clap::{
    CommandFactory as _, Parser as _,
    error::{ContextKind, ContextValue, ErrorKind as Wrong},
};

use cli::Cli;
use exit::{Exit, Trouble};
use global::{Color, Global};
use output::{Done, Form, Output};
use session::Session;

/// Runs the command line. Only `milletctl` calls it.
#[doc(hidden)]
pub fn main() -> ExitCode {
    if let Err(e) = millet_world::terminal::enable_escape_codes() {
        output::tell(&format!("this console prints escape codes as text ({e}); use Windows Terminal"));
    }
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(e) if is_help(e.kind()) && e.exit_code() == 0 => e.exit(),
        Err(e) => return misused(&e).into(),
    };
    let is_check = matches!(cli.command, cli::Command::Check(_));
    let form = form(&cli.global);
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(e) => {
            let what = format!("the system gives no timer or network: {e}");
            return said(Trouble::new(Exit::Failed, what, "see ulimit -n"), is_check, &form).into();
        }
    };
    let done = runtime.block_on(async {
        tokio::select! {
            done = run(&cli, &form) => done,
            // `dev` listens itself, to stop its nodes first.
            () = interrupted(), if !matches!(cli.command, cli::Command::Dev(_)) => {
                if cli.command.is_write() {
                    output::tell("interrupted; what was asked for may go on: see milletctl audit");
                }
                Ok(Exit::Interrupted)
            }
        }
    });
    // A thread that waits for a key, or a call that nobody waits for, holds nothing up.
    runtime.shutdown_timeout(Duration::ZERO);
    done.unwrap_or_else(|trouble| said(trouble, is_check, &form)).into()
}

/// Until somebody asks this process to end. SIGTERM does so by itself, but for the first process of a container.
async fn interrupted() {
    match millet_world::signals::Endings::of_first_process() {
        Some(mut endings) => _ = endings.next().await,
        None => _ = tokio::signal::ctrl_c().await,
    }
}

/// Monitoring reads 1 and 2 as verdicts: what goes wrong with a check itself leaves it without one.
fn said(mut trouble: Trouble, is_check: bool, form: &Form) -> Exit {
    if is_check {
        trouble.exit = Exit::NotFound;
    }
    trouble.say(form)
}

async fn run(cli: &Cli, form: &Form) -> Result<Exit, Trouble> {
    form.check()?;
    if cli.global.watch.is_some() && !cli.command.is_repeatable() {
        return Err(Trouble::usage("--watch repeats reads, and this is none", "leave --watch out"));
    }
    let session = match cli.command.is_local() {
        // Whoever repairs the file of contexts does not need what is in it.
        true => Session::unconnected(form.clone()),
        false => Session::new(&cli.global, form.clone())?,
    };
    loop {
        let exit = match cli.command.run(&session, &cli.global).await? {
            Done::Printed => return Ok(Exit::Done),
            Done::Answer(answer) => {
                if cli.global.watch.is_some() && io::stdout().is_terminal() {
                    output::print("\x1b[2J\x1b[H")?;
                }
                answer.print(form)?
            }
        };
        match cli.global.watch {
            Some(pause) => tokio::time::sleep(pause).await,
            None => return Ok(exit),
        }
    }
}

fn form(global: &Global) -> Form {
    let plain = std::env::var_os("NO_COLOR").is_some_and(|v| !v.is_empty());
    let colour = |terminal: bool| match global.color {
        Color::Always => true,
        Color::Never => false,
        Color::Auto => terminal && !plain,
    };
    Form {
        output: global.output,
        columns: global.columns.clone(),
        headers: !global.no_headers,
        colour: (colour(io::stdout().is_terminal()), colour(io::stderr().is_terminal())),
    }
}

fn is_help(kind: Wrong) -> bool {
    matches!(
        kind,
        Wrong::DisplayHelp | Wrong::DisplayVersion | Wrong::DisplayHelpOnMissingArgumentOrSubcommand
    )
}

/// What the parser refused.
fn misused(refused: &clap::Error) -> Exit {
    let args: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let typed = closest(&args).0;
    let is_check = typed.split(' ').nth(1) == Some("check");
    if is_help(refused.kind()) {
        // A noun alone: its verbs are the answer.
        let _ = refused.print();
        return if is_check { Exit::NotFound } else { Exit::Usage };
    }
    usage(refused, &args, is_check)
}

/// Three lines of the many that the parser would print, or the JSON object.
fn usage(refused: &clap::Error, args: &[String], is_check: bool) -> Exit {
    // The first paragraph says what is wrong.
    let all = refused.to_string();
    let what = all.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
    let (typed, its_usage) = closest(args);
    let usage = refused.get(ContextKind::Usage).map_or(its_usage, |usage| first_usage(&usage.to_string()));
    let help = format!("{typed} --help");
    let next = tip(refused).map_or_else(|| help.clone(), |tip| format!("{tip}; or {help}"));
    let is_json =
        |word: &str| matches!(word, "-ojson" | "-o=json" | "--output=json" | "-ojsonl" | "--output=jsonl");
    let is_pair = |pair: &[String]| {
        matches!(pair[0].as_str(), "-o" | "--output") && matches!(pair[1].as_str(), "json" | "jsonl")
    };
    let output = match args.iter().any(|word| is_json(word)) || args.windows(2).any(is_pair) {
        true => Output::Json,
        false => Output::Table,
    };
    let form = Form { output, columns: Vec::new(), headers: true, colour: (false, false) };
    if output == Output::Json {
        return said(Trouble::usage(what, next), is_check, &form);
    }
    output::tell(&format!("error: {}", exit::one_line(what)));
    output::tell(&format!("usage: {usage}"));
    output::tell(&format!(" next: {}", exit::one_line(&next)));
    if is_check { Exit::NotFound } else { Exit::Usage }
}

/// The command that was most likely meant: as deep in the tree as the words lead. Its name and its usage.
fn closest(args: &[String]) -> (String, String) {
    let mut root = Cli::command();
    root.build();
    let mut command = &root;
    for word in args.iter().skip(1) {
        command = command.find_subcommand(word).unwrap_or(command);
    }
    let name = command.get_bin_name().unwrap_or("milletctl").to_owned();
    (name, first_usage(&command.clone().render_usage().to_string()))
}

fn first_usage(rendered: &str) -> String {
    rendered.trim_start_matches("Usage:").lines().next().unwrap_or_default().trim().to_owned()
}

/// The parser's first suggestion.
fn tip(refused: &clap::Error) -> Option<String> {
    let similar = |kind, noun: &str| match refused.get(kind)? {
        ContextValue::Strings(names) if names.len() > 1 => {
            Some(format!("some similar {noun}s exist: '{}'", names.join("', '")))
        }
        name => Some(format!("a similar {noun} exists: '{name}'")),
    };
    let other = || match refused.get(ContextKind::Suggested)? {
        ContextValue::StyledStrs(tips) => Some(tips.first()?.to_string()),
        _ => None,
    };
    similar(ContextKind::SuggestedSubcommand, "subcommand")
        .or_else(|| similar(ContextKind::SuggestedArg, "argument"))
        .or_else(|| similar(ContextKind::SuggestedValue, "value"))
        .or_else(other)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::Command;

    use super::*;

    #[test]
    fn the_arguments_are_consistent() {
        Cli::command().debug_assert();
    }

    fn leaves(command: &Command, path: &str, found: &mut Vec<String>) {
        if command.get_subcommands().next().is_none() {
            found.push(path.trim_start_matches('-').to_owned());
        }
        for verb in command.get_subcommands() {
            leaves(verb, &format!("{path}-{}", verb.get_name()), found);
        }
    }

    /// Each verb has its transcript in `tests/golden`, and each transcript its verb. `tests/verbs.rs` writes
    /// and compares them.
    #[test]
    fn every_verb_has_a_snapshot() {
        let mut verbs = Vec::new();
        leaves(&Cli::command(), "", &mut verbs);
        verbs.push("misuse".into());
        verbs.sort();
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
        let files = std::fs::read_dir(folder).expect("tests/golden");
        let mut shown: Vec<String> = files
            .map(|file| file.expect("an entry").file_name().to_string_lossy().replace(".txt", ""))
            .collect();
        shown.sort();
        assert_eq!(verbs, shown);
        assert!(verbs.len() > 40, "{verbs:?}");
    }
}
