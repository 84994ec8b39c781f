//! `milletctl sdk`: typed routes and events for clients, generated from an application's sources. No node is asked.
//! `install` writes the SDKs themselves.

mod client_folder;
pub mod generated;
pub mod install;

use std::{fs, io, path::PathBuf};

use clap::{Args, Subcommand};
use millet_stub_gen::{csharp, gdscript, typescript};
use serde_json::json;

use crate::{
    exit::{Exit, Trouble},
    output::{Answer, Done},
    text::{clean, count},
};

/// The default namespace of generated C#.
pub const NAMESPACE: &str = "Millet.Generated";
/// The default global name of generated GDScript.
pub const CLASS_NAME: &str = "Api";

/// For which language.
#[derive(Subcommand)]
pub enum Command {
    /// Write the routes and events that clients may use as a TypeScript module for @millet/client
    Typescript(Files),
    /// Write the routes, events and views that clients may use as a C# file for Millet.Client
    Csharp {
        #[command(flatten)]
        files: Files,
        /// The namespace of the generated types
        #[arg(long, value_name = "NAME", default_value = NAMESPACE)]
        namespace: String,
    },
    /// Write the routes, events and views that clients may use as a script for the Godot addon
    Gdscript {
        #[command(flatten)]
        files: Files,
        /// The global name of the script
        #[arg(long, value_name = "NAME", default_value = CLASS_NAME)]
        class_name: String,
    },
    /// Write the TypeScript package or the Godot addon into a project
    Install(install::Install),
}

/// What is read and written.
#[derive(Args)]
pub struct Files {
    /// .proto files, .rs files, or folders with such files
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,
    /// A folder in which imports of .proto files are looked up; may be repeated
    #[arg(short = 'I', long = "include", value_name = "DIR")]
    includes: Vec<PathBuf>,
    /// The file to write instead of standard output; one that milletctl has not generated is never replaced
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub fn run(command: &Command) -> Result<Done, Trouble> {
    let (module, out) = match command {
        Command::Install(install) => return Ok(install::run(install)?.into()),
        Command::Typescript(files) => (typescript::generate(&files.paths, &files.includes), &files.out),
        Command::Csharp { files, namespace } => {
            (csharp::generate(&files.paths, &files.includes, namespace), &files.out)
        }
        Command::Gdscript { files, class_name } => {
            (gdscript::generate(&files.paths, &files.includes, class_name), &files.out)
        }
    };
    let module = module.map_err(|e| {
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
            generated::check_replaceable(file).and_then(|()| fs::write(file, &module.code)).map_err(|e| {
                let (exit, next) = match e.kind() {
                    io::ErrorKind::AlreadyExists => {
                        (Exit::Conflict, "name another file, or move this one away")
                    }
                    _ => (Exit::Failed, "name a file that can be written"),
                };
                Trouble::new(exit, format!("{shown}: {e}"), next)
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
