//! Encryption in the age format (A5). Who writes has only public keys.

#![expect(
    deprecated,
    reason = "the library prefers post-quantum keys, but `age-keygen` makes these, which fit a line"
)]

use std::{
    io::{self, BufRead, Read, Write},
    sync::Arc,
};

use age::{DecryptError, Decryptor, Encryptor, IdentityFile, pq, secrecy::ExposeSecret as _, x25519};

use crate::error::Error;

/// How every file of age begins.
const MAGIC: &[u8] = b"age-encryption.org/";

/// The public keys that can each open what is written. Without any, nothing is encrypted.
#[derive(Clone, Default)]
pub struct Recipients {
    keys: Vec<Arc<dyn age::Recipient + Send + Sync>>,
    is_post_quantum: bool,
}

/// The private keys of an identity file.
#[derive(Clone, Default)]
pub struct Identities(Arc<Vec<Box<dyn age::Identity + Send + Sync>>>);

/// A file that is being written. It is whole only after [`finish`](Self::finish).
pub struct Encrypting<W>(Sink<W>);

enum Sink<W> {
    Plain(W),
    Age(age::stream::StreamWriter<W>),
}

/// The text of a new identity file, as `age-keygen` writes it, and its public key.
pub fn generate_key() -> (String, String) {
    let identity = x25519::Identity::generate();
    let public = identity.to_public().to_string();
    (format!("# public key: {public}\n{}\n", identity.to_string().expose_secret()), public)
}

impl Recipients {
    /// Reads keys of the form `age1…`. An error never repeats the text, which may be a private key.
    pub fn parse(keys: &[String]) -> Result<Self, Error> {
        let is_post_quantum = keys.iter().any(|key| key.trim().starts_with("age1pq1"));
        let parse = |key: &String| match is_post_quantum {
            true => key.trim().parse::<pq::Recipient>().ok().map(|key| Arc::new(key) as _),
            false => key.trim().parse::<x25519::Recipient>().ok().map(|key| Arc::new(key) as _),
        };
        let unfit = "a recipient is no public key of the form age1…, or only some are post-quantum; `milletctl archive keygen` prints one";
        let keys = keys.iter().map(parse).collect::<Option<_>>().ok_or_else(|| Error::Usage(unfit.into()))?;
        Ok(Self { keys, is_post_quantum })
    }

    /// Adds a key that only the returned identity has, so that the writer can read back what it has written.
    pub fn with_own_key(mut self) -> (Self, Identities) {
        if self.keys.is_empty() {
            return (self, Identities::default());
        }
        let own: Box<dyn age::Identity + Send + Sync> = if self.is_post_quantum {
            let own = pq::Identity::generate();
            self.keys.push(Arc::new(own.to_public()));
            Box::new(own)
        } else {
            let own = x25519::Identity::generate();
            self.keys.push(Arc::new(own.to_public()));
            Box::new(own)
        };
        (self, Identities(Arc::new(vec![own])))
    }

    /// Begins a file.
    pub fn writer<W: Write>(&self, to: W) -> io::Result<Encrypting<W>> {
        if self.keys.is_empty() {
            return Ok(Encrypting(Sink::Plain(to)));
        }
        let encryptor = Encryptor::with_recipients(self.keys.iter().map(|key| &**key as &dyn age::Recipient));
        Ok(Encrypting(Sink::Age(encryptor.map_err(io::Error::other)?.wrap_output(to)?)))
    }

    /// Encrypts all that `write` writes.
    pub(crate) fn encrypt<T>(
        &self,
        to: impl Write,
        write: impl FnOnce(&mut dyn Write) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut to = self.writer(to)?;
        let written = write(&mut to)?;
        to.finish().map(|_| written)
    }
}

impl<W: Write> Encrypting<W> {
    /// Ends the file.
    pub fn finish(self) -> io::Result<W> {
        match self.0 {
            Sink::Plain(to) => Ok(to),
            Sink::Age(to) => to.finish(),
        }
    }

    fn sink(&mut self) -> &mut dyn Write {
        match &mut self.0 {
            Sink::Plain(to) => to,
            Sink::Age(to) => to,
        }
    }
}

impl<W: Write> Write for Encrypting<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.sink().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.sink().flush()
    }
}

impl Identities {
    /// Reads the text of an identity file.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let unfit = || {
            Error::Usage(
                "it has no private key, or other lines; name a file with lines AGE-SECRET-KEY-1…".into(),
            )
        };
        let lines = Vec::from_iter(text.lines().map(str::trim)).join("\n");
        let file = IdentityFile::from_buffer(lines.as_bytes()).map_err(|_| unfit())?;
        let keys = file.into_identities().ok().filter(|keys| !keys.is_empty()).ok_or_else(unfit)?;
        Ok(Self(Arc::new(keys)))
    }

    /// The plain bytes. What is not encrypted is passed on.
    pub fn decrypt<'a>(&self, mut from: impl BufRead + 'a) -> Result<Box<dyn Read + 'a>, Error> {
        if !from.fill_buf()?.starts_with(MAGIC) {
            return Ok(Box::new(from));
        }
        let keys = self.0.iter().map(|key| &**key as &dyn age::Identity);
        match Decryptor::new_buffered(from).and_then(|decryptor| decryptor.decrypt(keys)) {
            Ok(plain) => Ok(Box::new(plain)),
            Err(DecryptError::NoMatchingKeys) => Err(Error::Key(match self.0.is_empty() {
                true => "it is encrypted; name the file with the private key: --identity FILE".into(),
                false => "it is encrypted for another key than those of --identity".into(),
            })),
            Err(DecryptError::Io(error)) => Err(error.into()),
            Err(error) => Err(Error::Refused(format!("its encryption is damaged: {error}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a5_each_recipient_reads_what_is_encrypted_and_no_other_key_does() {
        let [(first, a), (second, b), (other, _)] = [(); 3].map(|()| generate_key());
        let mut stored = Vec::new();
        Recipients::parse(&[a, b]).unwrap().encrypt(&mut stored, |to| to.write_all(b"secret")).unwrap();
        assert!(!stored.windows(6).any(|bytes| bytes == b"secret"));
        let read = |keys: &Identities| Ok::<_, Error>(io::read_to_string(keys.decrypt(&stored[..])?)?);
        for file in [first.replace('\n', " \r\n"), other.clone() + &second] {
            assert_eq!(read(&Identities::parse(&file).unwrap()).unwrap(), "secret");
        }
        for keys in [Identities::parse(&other).unwrap(), Identities::default()] {
            assert_matches!(read(&keys), Err(Error::Key(_)));
        }
        let private = first.lines().last().unwrap();
        assert!(
            Recipients::parse(&[private.into()]).is_err_and(|error| !error.to_string().contains(private))
        );
    }

    #[test]
    fn a5_a_post_quantum_key_works_and_is_not_weakened_by_a_classic_one() {
        let (key, mut stored) = (pq::Identity::generate(), Vec::new());
        let public = key.to_public().to_string();
        assert!(Recipients::parse(&[generate_key().1, public.clone()]).is_err());
        let (recipients, own) = Recipients::parse(&[public]).unwrap().with_own_key();
        recipients.encrypt(&mut stored, |to| to.write_all(b"secret")).unwrap();
        for keys in [own, Identities::parse(key.to_string().expose_secret()).unwrap()] {
            assert_eq!(io::read_to_string(keys.decrypt(&stored[..]).unwrap()).unwrap(), "secret");
        }
    }
}
