//! The interface of the deterministic machine that a Raft group replicates. The adapter in `raft-meta` drives it.

use std::{fmt, io};

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Visitor};

/// The adapter's bookkeeping, kept by the machine beside its own data so that both move together.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Applied {
    /// Index of the last applied entry; 0: none.
    pub index: u64,
    /// The adapter's log id of that entry, encoded.
    pub log_id: Bytes,
    /// The adapter's last membership, encoded; empty: none.
    pub membership: Bytes,
}

/// One entry to apply.
#[derive(Clone, Debug)]
pub struct ApplyEntry {
    /// The entry's index in the log.
    pub index: u64,
    /// The adapter's log id, encoded.
    pub log_id: Bytes,
    /// Set where the entry changes the membership.
    pub membership: Option<Bytes>,
    /// The command; `None` for blank and membership entries.
    pub command: Option<Bytes>,
    /// Whether a proposer waits for the reply. If not, the reply may be left empty.
    pub wanted: bool,
}

/// A deterministic state machine. `apply` asks no clock, no random source, no ring, no hash-map order.
pub trait GroupMachine: Send + 'static {
    /// The last applied entry. At start it comes from the machine's own storage; a machine in memory has none.
    fn applied(&self) -> Applied;

    /// Applies entries in order and returns one reply each (empty for entries without a command).
    /// An error is a storage error: the member stops.
    fn apply(&mut self, entries: Vec<ApplyEntry>) -> io::Result<Vec<Bytes>>;

    /// The bytes of the values that patches have become since the last call. Applying the log again costs these too.
    fn take_expanded_bytes(&mut self) -> u64 {
        0
    }

    /// A consistent snapshot, cheap to take. Another thread encodes it while `apply` continues.
    fn snapshot(&mut self) -> io::Result<Box<dyn SnapshotSource>>;

    /// Replaces everything by a snapshot's content.
    fn restore(&mut self, applied: Applied, content: Box<dyn io::Read + Send>) -> io::Result<()>;

    /// Goes on from what its storage holds, after that was replaced.
    fn reopen(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A snapshot of a machine, ready to be written out.
pub trait SnapshotSource: Send + 'static {
    /// The last entry that the snapshot includes.
    fn applied(&self) -> Applied;
    /// Writes the content; `restore` reads the same bytes back. [`io::ErrorKind::ResourceBusy`]: the machine
    /// has changed too much meanwhile, so take another snapshot; nothing is wrong with the disk.
    fn write_to(&mut self, to: &mut dyn io::Write) -> io::Result<()>;
}

/// Opaque bytes: a command, a reply or a stored value. Serialized in one piece; serde would take them one by one.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Blob(pub Bytes);

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}
impl fmt::Display for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&self.0)
    }
}
impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct V;
        impl Visitor<'_> for V {
            type Value = Blob;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }
            fn visit_bytes<E>(self, v: &[u8]) -> Result<Blob, E> {
                Ok(Blob(Bytes::copy_from_slice(v)))
            }
            fn visit_byte_buf<E>(self, v: Vec<u8>) -> Result<Blob, E> {
                Ok(Blob(v.into()))
            }
        }
        from.deserialize_byte_buf(V)
    }
}
