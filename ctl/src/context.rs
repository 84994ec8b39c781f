//! `milletctl context`: names for the addresses of clusters, in `$XDG_CONFIG_HOME/millet/config.toml`.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Write as _},
    path::PathBuf,
};

use clap::Subcommand;
use millet_core::{limits, text};
use millet_world::{os, private};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    exit::{Exit, Trouble},
    global::Global,
    input::{self, addresses},
    output::{Answer, Grid, col},
};

/// What a file must look like, for one that does not.
const FORM: &str = "wants a text in `current`, and tables `[contexts.NAME]` with texts in `admin`, `endpoint`, `ca` or `token_file`";

/// Names for the addresses of clusters.
#[derive(Subcommand, Clone)]
pub enum Command {
    /// Writes a context down, or changes it.
    Add {
        name: String,
        /// Admin listeners of its nodes, separated by commas. Also --admin.
        #[arg(value_name = "ADMIN", value_parser = addresses)]
        admin_at: Option<String>,
        /// API listeners, likewise. Also --endpoint.
        #[arg(value_name = "ENDPOINT", value_parser = addresses)]
        endpoint_at: Option<String>,
    },
    /// Which there are; the one in use has a star.
    Ls,
    /// Takes a context as the default.
    Use { name: String },
    /// Forgets a context.
    Rm { name: String },
}

/// The file.
#[derive(Serialize, Deserialize, Default)]
#[serde(deny_unknown_fields)]
pub struct File {
    /// The context that is used unless another is named.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub contexts: BTreeMap<String, Context>,
}

/// Where a cluster is.
#[derive(Serialize, Deserialize, Default)]
#[serde(deny_unknown_fields)]
pub struct Context {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The file with the authority of its nodes' certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The file with the token that its nodes want to see; never the token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<String>,
}

fn path() -> Option<PathBuf> {
    let folder = |name| std::env::var_os(name).filter(|v| !v.is_empty()).map(PathBuf::from);
    let config = folder("XDG_CONFIG_HOME").or_else(|| os::home_dir().map(|home| home.join(".config")));
    Some(config?.join("millet").join("config.toml"))
}

/// Reads the file's text. An error says what is wrong where, but never what stands there: somebody may have written a
/// token into it. serde's errors quote values and names, so only those of the syntax are passed on.
fn parse(text: &str) -> Result<File, String> {
    let said = |error: &toml::de::Error, what: &str| {
        let before = text.get(..error.span().map_or(0, |span| span.start)).unwrap_or("");
        format!("line {}: {what}", before.matches('\n').count() + 1)
    };
    let document = toml::de::Deserializer::parse(text).map_err(|error| said(&error, error.message()))?;
    File::deserialize(document).map_err(|error| said(&error, FORM))
}

impl File {
    /// What is written down; nothing where there is no file.
    pub fn read() -> Result<Self, Trouble> {
        let Some(path) = path() else { return Ok(Self::default()) };
        let bad = |what: String| {
            Trouble::new(
                Exit::Failed,
                format!("{}: {what}", path.display()),
                "correct the file, or remove it and add the contexts anew",
            )
        };
        match input::read(&path, limits::TEXT_FILE_BYTES) {
            Ok(bytes) => {
                let text = text::read(&bytes).map_err(|e| bad(format!("it {e}")))?;
                parse(&text).map_err(bad)
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(e) => Err(bad(e.to_string())),
        }
    }

    pub fn named(&self, name: &str) -> Result<&Context, Trouble> {
        self.contexts.get(name).ok_or_else(|| {
            let known: Vec<&str> = self.contexts.keys().map(String::as_str).collect();
            let next = match known.is_empty() {
                true => "add one: milletctl context add NAME HOST:PORT".into(),
                false => format!("take one of {}", known.join(", ")),
            };
            Trouble::new(Exit::NotFound, format!("no context {name:?}"), next)
        })
    }

    /// Written beside and renamed, for its owner only: half a file is no file.
    fn write(&self) -> Result<(), Trouble> {
        let failed = |what: String| {
            Trouble::new(Exit::Failed, what, "set XDG_CONFIG_HOME to a folder that can be written")
        };
        let path = path().ok_or_else(|| failed("neither XDG_CONFIG_HOME nor HOME is set".into()))?;
        let text = toml::to_string(self).map_err(|e| failed(e.to_string()))?;
        let part = path.with_extension("part");
        let write = || -> io::Result<()> {
            if let Some(folder) = path.parent() {
                fs::create_dir_all(folder)?;
            }
            let _ = fs::remove_file(&part);
            let mut file = private::create(&part)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&part, &path)
        };
        write().map_err(|e| failed(format!("{}: {e}", path.display())))
    }
}

/// Writes down where a file is, from any folder; an empty name takes it out.
fn set(known: &mut Option<String>, path: Option<&String>) {
    if let Some(path) = path {
        let whole =
            std::path::absolute(path).map_or_else(|_| path.clone(), |path| path.display().to_string());
        *known = (!path.is_empty()).then_some(whole);
    }
}

/// Runs a command; a context takes whatever the global flags name.
pub fn run(command: &Command, global: &Global) -> Result<Answer, Trouble> {
    let mut file = File::read()?;
    let said = match command {
        Command::Ls => return Ok(list(&file)),
        Command::Add { name, admin_at, endpoint_at } => {
            let admin = admin_at.clone().or(global.admin.clone());
            let endpoint = endpoint_at.clone().or(global.endpoint.clone());
            let is_new = !file.contexts.contains_key(name);
            if is_new && admin.is_none() && endpoint.is_none() {
                let next = format!("milletctl context add {name} HOST:PORT [HOST:PORT]");
                return Err(Trouble::usage(
                    "a context has an admin listener, an API listener, or both",
                    next,
                ));
            }
            for addr in [&admin, &endpoint].into_iter().flatten() {
                addresses(addr).map_err(|what| Trouble::usage(what, "write HOST:PORT"))?;
            }
            let context = file.contexts.entry(name.clone()).or_default();
            context.admin = admin.or(context.admin.take());
            context.endpoint = endpoint.or(context.endpoint.take());
            set(&mut context.ca, global.ca.as_ref());
            set(&mut context.token_file, global.token_file.as_ref());
            file.current.get_or_insert_with(|| name.clone());
            "written down"
        }
        Command::Use { name } => {
            file.named(name)?;
            file.current = Some(name.clone());
            "is used from now on"
        }
        Command::Rm { name } => {
            file.named(name)?;
            file.contexts.remove(name);
            file.current.take_if(|current| current == name);
            "forgotten"
        }
    };
    let (Command::Add { name, .. } | Command::Use { name } | Command::Rm { name }) = command else {
        return Ok(list(&file));
    };
    file.write()?;
    let text = format!("{name}: {said}\n");
    Ok(Answer::value(json!({ "context": name }), text, vec![name.clone()]))
}

struct Row<'a>(&'a str, &'a Context, bool);

fn list(file: &File) -> Answer {
    let is_current = |name: &str| file.current.as_deref() == Some(name);
    let rows: Vec<Row> = file.contexts.iter().map(|(name, c)| Row(name, c, is_current(name))).collect();
    let grid = Grid::of(
        &rows,
        &[
            col("CURRENT", |r: &Row| if r.2 { "*" } else { "" }.into()),
            col("NAME", |r| r.0.to_owned()),
            col("ADMIN", |r| r.1.admin.clone().unwrap_or_default()),
            col("ENDPOINT", |r| r.1.endpoint.clone().unwrap_or_default()),
        ],
    );
    let value =
        |r: &Row| json!({ "name": r.0, "admin": r.1.admin, "endpoint": r.1.endpoint, "current": r.2 });
    let names = rows.iter().map(|r| r.0.to_owned()).collect();
    let answer = Answer::local(rows.iter().map(value).collect(), grid, names);
    if rows.is_empty() {
        answer.note("no contexts; add one: milletctl context add NAME HOST:PORT")
    } else {
        answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_the_line_and_quotes_nothing() {
        for (text, line) in [
            ("contexts = \"s3cret\"", 1),
            ("[contexts.live]\ns3cret = \"x\"", 2),
            ("[contexts.live]\n\ntoken_file = s3cret", 3),
        ] {
            let said = parse(text).map(drop).unwrap_err();
            assert!(said.starts_with(&format!("line {line}: ")) && !said.contains("s3cret"), "{said}");
        }
        assert_eq!(parse("current = \"live\"").unwrap().current.as_deref(), Some("live"));
    }
}
