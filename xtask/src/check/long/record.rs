//! The file, outside the repository, that says where each step of `long` last passed. All clones of one user share it.

use std::{
    collections::BTreeMap,
    env, fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

/// Names another file. It does not begin with `MILLET_`, because those variables are the settings of nodes.
const VARIABLE: &str = "XTASK_LONG_RECORD";

/// The last pass of each step, by the step's name.
pub type Passes = BTreeMap<String, Pass>;

/// One run of a step that has passed.
#[derive(Clone, Serialize, Deserialize)]
pub struct Pass {
    pub commit: String,
    pub command: String,
    /// A hash of the compiler's version and of the variables that change what a step does.
    pub environment: String,
}

/// Where the record is.
pub fn file() -> Result<PathBuf> {
    let variable = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let state = variable("XDG_STATE_HOME").or_else(|| Some(env::home_dir()?.join(".local/state")));
    let file = variable(VARIABLE).or_else(|| Some(state?.join("millet/long.json")));
    file.with_context(|| {
        format!("there is no home folder for the record of `long`; name a file in {VARIABLE}")
    })
}

/// Reads the record. A missing file has no passes.
pub fn read(file: &Path) -> Result<Passes> {
    match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Passes::new()),
        bytes => Ok(serde_json::from_slice(&bytes?)?),
    }
}

/// Sets or removes the pass of one step, and keeps those that another run has added. A damaged record is replaced.
pub fn update(file: &Path, step: &str, pass: Option<Pass>) -> Result<()> {
    let write = || -> Result<()> {
        fs::create_dir_all(file.parent().context("it is no file")?)?;
        let lock = fs::File::create(file.with_added_extension("lock"))?;
        lock.lock()?;
        let mut passes = read(file).unwrap_or_default();
        passes.remove(step);
        passes.extend(pass.map(|pass| (step.to_owned(), pass)));
        // A run that is killed here leaves the old record whole.
        let new = file.with_added_extension("new");
        fs::write(&new, serde_json::to_string_pretty(&passes)? + "\n")?;
        Ok(fs::rename(new, file)?)
    };
    write().with_context(|| format!("cannot write {}", file.display()))
}
