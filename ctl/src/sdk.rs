//! `milletctl sdk`: typed routes and events for clients, generated from an application's sources. No node is asked.

use std::{fs, path::PathBuf};

use clap::Subcommand;
use serde_json::json;

use crate::{
    exit::{Exit, Trouble},
    output::{Answer, Done},
    text::{clean, count},
};

/// For which language.
#[derive(Subcommand)]
pub enum Command {
    /// Write the routes and events that clients may use as a TypeScript module for @millet/client
    Typescript {
        /// .proto files, .rs files, or folders with such files
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<PathBuf>,
        /// A folder in which imports of .proto files are looked up; may be repeated
        #[arg(short = 'I', long = "include", value_name = "DIR")]
        includes: Vec<PathBuf>,
        /// The file to write instead of standard output
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
}

pub fn run(command: &Command) -> Result<Done, Trouble> {
    let Command::Typescript { paths, includes, out } = command;
    let module = millet_stub_gen::typescript::generate(paths, includes).map_err(|e| {
        Trouble::new(
            Exit::Failed,
            e.to_string(),
            "correct the file or the path; -I names a folder with imports",
        )
    })?;
    if module.routes + module.events + module.views == 0 {
        let next = "name the folder with the grains; mark methods with #[client] or option (millet.client)";
        return Err(Trouble::new(
            Exit::NotFound,
            "these files have no routes for clients and no events",
            next,
        ));
    }
    let mut value = json!({ "routes": module.routes, "events": module.events, "warnings": module.warnings });
    let mut answer = match out {
        Some(file) => {
            let shown = file.display().to_string();
            fs::write(file, &module.code).map_err(|e| {
                Trouble::new(Exit::Failed, format!("{shown}: {e}"), "name a file that can be written")
            })?;
            let (routes, events) =
                (count(module.routes as u64, "route"), count(module.events as u64, "event"));
            value["file"] = json!(shown);
            Answer::value(value, format!("{}: {routes}, {events}\n", clean(&shown)), vec![shown])
        }
        None => {
            value["code"] = json!(module.code);
            Answer::value(value, module.code, Vec::new())
        }
    };
    answer.notes = module.warnings;
    Ok(answer.into())
}
