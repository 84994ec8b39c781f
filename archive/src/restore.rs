//! Makes the first member of a new cluster from a moment of an archive (R16), and looks through the log that this drops (A4).

use std::{
    io::{self, BufWriter},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use millet_raft_meta::{
    MemberError,
    backup::{NewMember, Replay, restore},
    state::{PackedOp, StateCommand},
};
use millet_system_grains::data::dropped::{Dropped, Reapplied};
use millet_world::private::{self, Scratch};

use crate::{
    error::{Error, Time},
    fetch::{Moment, Source},
};

/// The longest wait for the clock to pass the old cluster's generation.
const PATIENCE: Duration = Duration::from_secs(5);

/// What the restore makes. The first five are as in [`NewMember`].
pub struct NewCluster {
    /// The member's data directory.
    pub dir: PathBuf,
    /// Its peer address.
    pub addr: String,
    /// The cluster's name; empty: the old one's.
    pub name: String,
    /// The session TTL of the old cluster.
    pub ttl: Duration,
    /// `None`: the Unix time.
    pub generation: Option<u32>,
    /// The erased grains that come back, and types of such.
    pub brought_back: Vec<String>,
}

/// What a restore has made.
#[derive(Debug, serde::Serialize)]
pub struct Restored {
    /// The new cluster's id.
    pub cluster: String,
    /// Its generation.
    pub generation: u32,
    /// The values of grains in it.
    pub values: u64,
    /// The database that the state is in instead.
    pub moved_to: Option<String>,
    /// The moment that it is of.
    #[serde(flatten)]
    pub moment: Moment,
    /// The newest moment of the archive. All between the two is dropped.
    pub newest_ms: u64,
    /// What was done about the dropped log.
    #[serde(flatten)]
    pub dropped: Reapplied,
    /// The parts of the dropped log that could not be looked through.
    pub unread: Vec<String>,
}

impl NewCluster {
    /// Refuses a directory that has anything, and else makes a folder in it for the restore's copies.
    pub fn prepare(&self) -> Result<Workplace, Error> {
        let failed = |error: io::Error| Error::Refused(format!("{}: {error}", self.dir.display()));
        millet_core::world::Disk::create_dir(&millet_world::RealDisk, &self.dir).map_err(failed)?;
        for entry in std::fs::read_dir(&self.dir).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name();
            if name != "lost+found" {
                let dir = self.dir.display();
                return Err(Error::Refused(format!(
                    "{dir} is not empty: it has {name:?}; name an empty directory, or clear it if a restore into it was interrupted"
                )));
            }
        }
        let folder = self.dir.join("restoring");
        std::fs::create_dir(&folder).map_err(failed)?;
        Ok(Workplace { scratch: Scratch::new(&folder, "copies-").map_err(failed)?, folder })
    }
}

/// The folder of a restore's copies. It is removed when this is dropped. If a kill leaves it, no node starts beside it.
pub struct Workplace {
    scratch: Scratch,
    folder: PathBuf,
}

impl Workplace {
    /// Only its owner can read it.
    pub fn path(&self) -> &Path {
        self.scratch.path()
    }
}

impl Drop for Workplace {
    fn drop(&mut self) {
        // A node says what is left.
        drop(std::fs::remove_dir_all(&self.folder));
    }
}

impl Source {
    /// Restores this time, or the newest moment. `scratch` is that of [`NewCluster::prepare`]. This waits for the disk, so
    /// it needs a thread outside the runtime.
    pub fn restore(&self, at_ms: Option<u64>, new: NewCluster, scratch: &Path) -> Result<Restored, Error> {
        let (engine, file) = (Scratch::new(scratch, "state-")?, scratch.join("backup"));
        let (mut replay, moment) = self.replay(at_ms, engine.path())?;
        let known = replay.types();
        if let Some(unknown) = new
            .brought_back
            .iter()
            .find(|name| known.iter().all(|ty| Some(ty.as_str()) != name.split('/').next()))
        {
            return Err(Error::Usage(format!("--bring-back: the cluster has no type {unknown:?}")));
        }
        let (mut dropped, mut unread) = self.read_dropped(moment.entry, moment.reached_ms)?;
        for later in &self.later {
            let Some(first) = later.catalog.pieces.first() else { continue };
            let (done, holes) = later.read_dropped(first.after.state, first.until_ms)?;
            dropped.add_later(&later.cluster, done);
            unread.extend(holes.iter().map(|hole| format!("of the later cluster {} {hole}", later.cluster)));
        }
        let dropped = self.reapply(dropped, &replay, &new.brought_back)?;
        self.tell("writing the restored state");
        // With the newest time, a clock that would give the dropped log's ids again is refused.
        let newest_ms = self.catalog.newest_ms();
        replay.write_backup(newest_ms, BufWriter::new(private::create(&file)?))?;
        drop((replay, engine));

        self.tell("making the new member");
        let (world, NewCluster { dir, addr, name, ttl, generation, .. }) = (self.world.clone(), new);
        let (disk, threads, entropy, clock) = (world.disk, world.threads, world.entropy, world.clock);
        let member = NewMember { dir, addr, name, ttl, generation, disk, threads, entropy, clock };
        let made = match restore(&file, &member) {
            Err(MemberError::TooEarly { wait, .. }) if wait <= PATIENCE => {
                std::thread::sleep(wait);
                restore(&file, &member)
            }
            made => made,
        };
        let made = made.map_err(|error| Error::Refused(error.to_string()))?;
        // The next restore must get a later second as its generation.
        let next_ms = (u64::from(made.generation) + 1) * 1000;
        std::thread::sleep(Duration::from_millis(next_ms.saturating_sub(member.clock.wall_ms()).min(1000)));
        let (cluster, generation, values, moved_to) =
            (made.cluster, made.generation, made.values, made.moved_to);
        Ok(Restored { cluster, generation, values, moved_to, moment, newest_ms, dropped, unread })
    }

    fn reapply(
        &self,
        dropped: Dropped,
        replay: &Replay,
        brought_back: &[String],
    ) -> Result<Reapplied, Error> {
        if replay.moved_to()?.is_some() {
            return Ok(Reapplied::default());
        }
        self.tell("applying erasures again, and raising ids");
        let ((store, token), types) = (replay.store()?, replay.types());
        let reapplied =
            dropped.reapply((Arc::new(store), token), &types, brought_back, self.world.clock.wall_ms());
        futures::executor::block_on(reapplied).map_err(|error| Error::Refused(error.to_string()))
    }

    /// A gap or a damaged piece is the usual reason for restoring an earlier time, so it only is reported.
    fn read_dropped(&self, after: u64, after_ms: u64) -> Result<(Dropped, Vec<String>), Error> {
        let (mut dropped, mut unread) = (Dropped::default(), Vec::new());
        let (mut seen, mut seen_ms) = (after, after_ms);
        let later = self.catalog.pieces.iter().filter(|piece| piece.last.state > after);
        let later = Vec::from_iter(later.copied());
        let hole = |from_ms, until_ms| format!("from {} to {}", Time(from_ms), Time(until_ms));
        for (number, (name, piece)) in later.iter().zip(self.pieces(&later)).enumerate() {
            self.tell(&format!("the dropped log: piece {} of {}", number + 1, later.len()));
            let piece = match piece {
                Err(Error::Unusable { .. }) => continue,
                piece => piece?,
            };
            if name.after.state > seen {
                unread.push(hole(seen_ms, name.until_ms));
            }
            let new = piece.state.iter().skip(seen.saturating_sub(name.after.state) as usize);
            new.filter(|command| !command.is_empty()).try_for_each(|command| note(&mut dropped, command))?;
            (seen, seen_ms) = (seen.max(name.last.state), seen_ms.max(name.until_ms));
        }
        unread.extend((seen < self.catalog.last_entry()).then(|| hole(seen_ms, self.catalog.newest_ms())));
        Ok((dropped, unread))
    }
}

fn note(dropped: &mut Dropped, command: &Bytes) -> Result<(), Error> {
    let ops = match StateCommand::decode(command).map_err(|error| Error::Refused(error.to_string()))? {
        StateCommand::Packed { ops, .. } => ops,
        StateCommand::Batch(ops) => ops.into_iter().map(PackedOp::from).collect(),
        StateCommand::OldestLiving(_) | StateCommand::Seal { .. } | StateCommand::Index { .. } => {
            return Ok(());
        }
    };
    for op in ops {
        op.parts(Dropped::wants)?.iter().for_each(|part| dropped.note(part));
    }
    Ok(())
}
