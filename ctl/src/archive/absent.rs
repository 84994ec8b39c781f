//! Stands in for `present` in a build without the feature `archive`.

use std::{
    fs::File,
    io::{self, BufReader, Read, Write},
};

use super::command::Command;
use crate::{exit::Trouble, output::Answer, session::Session};

fn absent() -> Trouble {
    let next = "use the image's milletctl, or install it with `--features archive`";
    Trouble::usage("this milletctl is built without archives and encryption", next)
}

pub(crate) async fn run(_: &Command, _: &Session) -> Result<Answer, Trouble> {
    Err(absent())
}

/// Encrypts nothing.
pub(crate) struct Cipher;

/// A file as it is.
pub(crate) struct Plain(File);

impl Cipher {
    pub(crate) fn new(recipients: &[String]) -> Result<Self, Trouble> {
        if recipients.is_empty() { Ok(Self) } else { Err(absent()) }
    }

    pub(crate) fn writer(&self, file: File) -> io::Result<Plain> {
        Ok(Plain(file))
    }

    pub(crate) fn reader(&self, file: File) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(BufReader::new(file)))
    }
}

impl Plain {
    pub(crate) fn finish(self) -> io::Result<File> {
        Ok(self.0)
    }
}

impl Write for Plain {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
