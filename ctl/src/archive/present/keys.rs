//! Keys, and encrypted backups.

use std::{
    fs::File,
    io::{self, BufReader, Read, Write as _},
    path::Path,
};

use millet_archive::{Encrypting, Error, Identities, Recipients, generate_key};
use serde_json::json;

use super::trouble;
use crate::{exit::Trouble, input, new_file::NewFile, output::Answer};

/// Of an identity file.
const KEYS_BYTES: usize = 1 << 20;

/// Encrypts one backup, and can read it back.
pub(crate) struct Cipher(Recipients, Identities);

impl Cipher {
    pub(crate) fn new(recipients: &[String]) -> Result<Self, Trouble> {
        let (recipients, own) =
            Recipients::parse(recipients).map_err(|e| trouble::of(&e, ""))?.with_own_key();
        Ok(Self(recipients, own))
    }

    pub(crate) fn writer(&self, file: File) -> io::Result<Encrypting<File>> {
        self.0.writer(file)
    }

    pub(crate) fn reader(&self, file: File) -> io::Result<Box<dyn Read>> {
        self.1.decrypt(BufReader::new(file)).map_err(io::Error::other)
    }
}

pub(super) fn identities(file: Option<&Path>) -> Result<Identities, Trouble> {
    let Some(file) = file else { return Ok(Identities::default()) };
    let read = || {
        let bytes = input::read(file, KEYS_BYTES).map_err(|e| Error::Usage(e.to_string()))?;
        Identities::parse(&millet_core::text::read(&bytes).map_err(|why| Error::Usage(format!("it {why}")))?)
    };
    read().map_err(|e| trouble::of(&e, &file.display().to_string()))
}

pub(super) fn generate(to: &Path) -> Result<Answer, Trouble> {
    let (private, public) = generate_key();
    let write = || {
        let (part, mut out) = NewFile::create(to)?;
        out.write_all(private.as_bytes()).and_then(|()| out.sync_all())?;
        part.place(to)
    };
    write().map_err(|e| NewFile::trouble(to, &e))?;
    let note = format!(
        "keep {} outside the cluster, in two places: without it nothing can be restored",
        to.display()
    );
    Ok(Answer::value(json!({ "recipient": public }), format!("{public}\n"), vec![public]).note(note))
}

pub(super) fn decrypt(file: &Path, identity: &Path, to: &Path) -> Result<Answer, Trouble> {
    let (keys, disk) = (identities(Some(identity))?, |e| NewFile::trouble(to, &e));
    let (part, mut out) = NewFile::create(to).map_err(disk)?;
    let mut copy =
        || Ok::<_, Error>(io::copy(&mut keys.decrypt(BufReader::new(File::open(file)?))?, &mut out)?);
    let bytes = copy().map_err(|error| {
        let trouble = trouble::of(&error, &file.display().to_string());
        if matches!(error, Error::Key(_)) {
            trouble
        } else {
            Trouble { next: "name a whole backup".into(), ..trouble }
        }
    })?;
    out.sync_all().and_then(|()| part.place(to)).map_err(disk)?;
    let to = to.display().to_string();
    Ok(Answer::value(json!({ "file": to, "bytes": bytes }), format!("{to}: {bytes} bytes\n"), vec![to]))
}
