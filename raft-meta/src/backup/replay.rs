//! Applies the log of an archive to its base, and writes the result as a backup (A3).

use std::{
    io::{self, Read, Write},
    path::Path,
    sync::Arc,
};

use bytes::Bytes;
use millet_core::{
    Epoch, GrainType, Grant, SessionId,
    store::Token,
    world::{Disk, Threads},
};
use millet_proto::{
    backup::{Reader, Writer},
    wire::{BackupHeader, BackupSection, LogPosition},
};
use parking_lot::Mutex;

use super::{
    reader::BackupReader,
    source::{BUFFER_BYTES, CACHE_BYTES, section},
};
use crate::{
    engine::{self, EngineKind},
    group::{Applied, ApplyEntry, GroupMachine},
    member::{META, STATE, group_name},
    meta_group::MetaGroup,
    state::StateGroup,
};

/// Entries applied at once.
const STEP: usize = 64;

/// Both groups of a cluster, apart from any member. Its methods wait for the disk.
pub struct Replay {
    header: BackupHeader,
    state: Arc<Mutex<StateGroup>>,
    meta: MetaGroup,
}

impl Replay {
    /// Reads a whole backup into an engine in `scratch`, which the caller removes.
    pub fn open(
        disk: Arc<dyn Disk>,
        threads: Arc<dyn Threads>,
        backup: impl Read,
        scratch: &Path,
    ) -> io::Result<Self> {
        let mut backup = Reader::new(backup)?;
        let engine = engine::open(EngineKind::Redb, disk, scratch, CACHE_BYTES)?;
        let state = StateGroup::open(engine::buffered(engine, BUFFER_BYTES, threads))?;
        let mut staging = state.checkpointer().expect("redb has checkpoints").stage()?;
        let mut replay = Self {
            header: backup.header().clone(),
            state: Arc::new(state.into()),
            meta: MetaGroup::new(|_| ()),
        };
        let at = |index| Applied { index, ..Applied::default() };
        let index = section(&mut backup, STATE.0)?.index;
        io::copy(&mut backup, &mut staging)?;
        staging.switch(&at(index))?;
        replay.state.lock().reopen()?;
        let (index, mut content) = (section(&mut backup, META.0)?.index, Vec::new());
        backup.read_to_end(&mut content)?;
        replay.meta.restore(at(index), Box::new(io::Cursor::new(content)))?;
        match backup.next_section()? {
            None => Ok(replay),
            Some(more) => {
                Err(io::Error::other(format!("it holds the group {}; upgrade this build", more.name)))
            }
        }
    }

    /// The id of the cluster.
    pub fn cluster(&self) -> &str {
        &self.header.cluster
    }

    /// The last entries that are applied.
    pub fn position(&self) -> LogPosition {
        LogPosition { state: self.state.lock().applied().index, meta: self.meta.applied().index }
    }

    /// Applies the commands that follow `after`, unless it has them already.
    pub fn apply(&mut self, after: LogPosition, state: &[Bytes], meta: &[Bytes]) -> io::Result<()> {
        apply(&mut *self.state.lock(), after.state, state)?;
        apply(&mut self.meta, after.meta, meta)
    }

    /// The types that the cluster knows.
    pub fn types(&self) -> Vec<GrainType> {
        self.meta.machine().read().types().map(|(_, ty)| ty.row().ty.clone()).collect()
    }

    /// The database that the state has moved to. Nothing can be written here then.
    pub fn moved_to(&self) -> io::Result<Option<String>> {
        self.state.lock().reader().moved_to()
    }

    /// The state as a store, and a token above all that it has seen. After a write, no entry of the log can follow.
    pub fn store(&self) -> io::Result<(BackupReader, Token)> {
        let (machine, reader) = (self.meta.machine(), self.state.lock().reader());
        let machine = machine.read();
        let generation =
            machine.types().map(|(_, ty)| ty.row().generation).fold(machine.generation(), u32::max);
        let grant = Grant { generation: generation.saturating_add(1), index: 1 };
        let session = reader.oldest_living()?.max(SessionId(1));
        let token = Token { epoch: Epoch { grant, activation: 1 }, session };
        Ok((BackupReader { reader, writer: Some(Arc::clone(&self.state)) }, token))
    }

    /// Writes a backup that says it was taken at this time.
    pub fn write_backup(&mut self, taken_ms: u64, to: impl Write) -> io::Result<()> {
        let mut backup = Writer::new(to, &BackupHeader { taken_ms, ..self.header.clone() })?;
        let state = self.state.lock().snapshot()?;
        for (group, mut source) in [(STATE, state), (META, self.meta.snapshot()?)] {
            let (name, index) = (group_name(group).into(), source.applied().index);
            backup.section(&BackupSection { group: group.0, name, index })?;
            source.write_to(&mut backup)?;
            backup.end_section()?;
        }
        backup.finish().map(drop)
    }
}

impl Drop for Replay {
    fn drop(&mut self) {
        // Closing ends the engine's thread. Its files are about to be removed, so an error does no harm.
        drop(self.state.lock().engine().close());
    }
}

fn apply(machine: &mut dyn GroupMachine, after: u64, commands: &[Bytes]) -> io::Result<()> {
    let applied = machine.applied().index;
    let Some(known) = applied.checked_sub(after) else {
        return Err(io::Error::other(format!("the entries from {} to {after} are missing", applied + 1)));
    };
    let new = commands.get(usize::try_from(known).unwrap_or(usize::MAX)..).unwrap_or_default();
    for (first, commands) in (applied + 1..).step_by(STEP).zip(new.chunks(STEP)) {
        let entries = (first..).zip(commands).map(|(index, command)| ApplyEntry {
            index,
            log_id: Bytes::new(),
            membership: None,
            command: Some(command.clone()).filter(|command| !command.is_empty()),
            wanted: false,
        });
        machine.apply(entries.collect())?;
    }
    Ok(())
}
