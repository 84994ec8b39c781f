//! Creates the first member of a new cluster from an old cluster's data (R16). The cluster gets a new id and a higher
//! generation, ends all sessions, and grants nothing for one TTL. The member starts alone; others are added later.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use millet_core::{
    Clock, SessionId, limits,
    world::{Disk, Entropy, Threads},
};
use millet_proto::wire::BackupHeader;

use super::source::{Directory, File, Source};
use crate::{
    identity::{DataDir, Membership, PARTS, SCRATCH, is_named},
    log::{LogStore, Wal, WalOptions},
    machine::Recovery,
    member::{META, MemberError, STATE},
    raft::{Founding, SnapshotFiles, found},
    state::recover,
};

/// The first member's id: the cluster is new, so are its ids.
const MEMBER: u64 = 1;

/// The member that the new cluster begins with.
pub struct NewMember {
    /// Its data directory: an empty one.
    pub dir: PathBuf,
    /// Its peer address, as others will reach it.
    pub addr: String,
    /// The cluster's name; empty: the old one's.
    pub name: String,
    /// The longest TTL that sessions of the old cluster may have.
    pub ttl: Duration,
    /// The new generation. `None`: the Unix time in seconds, which no other recovery has. Required if the old cluster's
    /// generation is not below that time.
    pub generation: Option<u32>,
    /// The file system that holds the data directory.
    pub disk: Arc<dyn Disk>,
    /// Starts the threads of the log.
    pub threads: Arc<dyn Threads>,
    /// The source of random numbers.
    pub entropy: Arc<dyn Entropy>,
    /// The node's clocks.
    pub clock: Arc<dyn Clock>,
}

/// The new cluster that a recovery has made.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recovered {
    /// The new cluster's id.
    pub cluster: String,
    /// The old cluster's id.
    pub old: String,
    /// Its generation: above every one of the old cluster.
    pub generation: u32,
    /// How many values of grains it holds.
    pub values: u64,
    /// The database that the state has moved to. The values are from before that.
    pub moved_to: Option<String>,
    /// The last entries in it: of `meta`, of `state`.
    pub indexes: (u64, u64),
}

/// Makes the first member of a new cluster from a backup file.
pub fn restore(file: &Path, new: &NewMember) -> Result<Recovered, MemberError> {
    let mut source = File { disk: Arc::clone(&new.disk), path: file.to_owned() };
    let mut dir = new.open()?;
    new.or_clear(new.make(&mut source, &mut dir))
}

/// Creates the first member of a new cluster from a surviving member's directory, after the permanent loss of the
/// majority. `confirm` is the old cluster's name or id, as typed.
pub fn force_new_cluster(old: &Path, confirm: &str, new: &NewMember) -> Result<Recovered, MemberError> {
    let (disk, entropy) = (Arc::clone(&new.disk), &*new.entropy);
    let unreadable = |source| MemberError::Storage { dir: old.to_owned(), source };
    // Check first, because opening would initialize an empty directory.
    new.disk.read(&old.join("identity")).map_err(unreadable)?;
    let held = DataDir::open(disk, old, None, entropy, new.clock.wall_ms())?;
    let membership = held.identity().membership.clone().ok_or_else(|| {
        MemberError::Refused(format!("data directory {} belongs to no cluster", old.display()))
    })?;
    if held.identity().retired {
        return Err(MemberError::Refused(format!(
            "data directory {} belonged to member {} of cluster {}, which went on without it: what it has is old; take the directory of a member that had not left",
            old.display(),
            membership.member,
            membership.cluster
        )));
    }
    if !is_named(&membership.cluster, confirm) {
        return Err(MemberError::Refused(format!(
            "{confirm:?} is not the name of cluster {}; what only the lost members had will be gone: nothing was done",
            membership.cluster
        )));
    }
    let mut dir = new.open()?;
    let scratch = new.dir.join(SCRATCH);
    let made = Directory::open(&new.disk, &new.threads, entropy.next_u64(), old, held.identity(), &scratch)
        .and_then(|source| new.remove_files(&scratch).map(|()| source))
        .map_err(unreadable)
        .and_then(|mut source| new.make(&mut source, &mut dir));
    new.or_clear(made)
}

/// The name in a cluster's id: all but the 32 digits behind it.
fn name_of(cluster: &str) -> &str {
    let drawn = |d: &str| d.len() == 32 && d.bytes().all(|b| b.is_ascii_hexdigit());
    cluster.rsplit_once('-').filter(|(_, rest)| drawn(rest)).map_or("", |(name, _)| name)
}

impl NewMember {
    fn failed(&self, source: io::Error) -> MemberError {
        MemberError::Storage { dir: self.dir.clone(), source }
    }

    /// The new directory, locked; it must be empty.
    fn open(&self) -> Result<DataDir, MemberError> {
        let (disk, entropy) = (Arc::clone(&self.disk), &*self.entropy);
        let dir = DataDir::open(disk, &self.dir, None, entropy, self.clock.wall_ms())?;
        match &dir.identity().membership {
            None => Ok(dir),
            Some(membership) => Err(MemberError::Refused(format!(
                "data directory {} belongs to member {} of cluster {}; name an empty one",
                self.dir.display(),
                membership.member,
                membership.cluster
            ))),
        }
    }

    /// Cleans up after a failed attempt, so that the directory is either empty again or refused at start. The identity
    /// is removed first, durably: without log and snapshots it would start the new cluster empty. If the identity
    /// cannot be removed, the other files stay too.
    fn or_clear<T>(&self, made: Result<T, MemberError>) -> Result<T, MemberError> {
        made.map_err(|why| {
            let cleared = DataDir::forget(&*self.disk, &self.dir)
                .and_then(|()| PARTS.iter().try_for_each(|part| self.remove_files(&self.dir.join(part))));
            match cleared {
                Ok(()) => why,
                Err(e) => MemberError::Refused(format!(
                    "{why}; what was begun in {} could not be removed either ({e}): clear that directory",
                    self.dir.display()
                )),
            }
        })
    }

    fn remove_files(&self, folder: &Path) -> io::Result<()> {
        let names = match self.disk.list(folder) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
            names => names?,
        };
        names.iter().try_for_each(|name| self.disk.remove(&folder.join(name)))?;
        self.disk.sync_dir(folder)
    }

    /// Refuses a wall clock that is behind the backup's time: it would reissue snowflakes and generations (R16).
    fn check_clock(&self, header: &BackupHeader, wall_ms: u64) -> Result<(), MemberError> {
        if wall_ms >= header.taken_ms {
            return Ok(());
        }
        Err(MemberError::Refused(format!(
            "the wall clock here says {wall_ms} ms since 1970, {} s before the backup was taken, at {} ms by the clock of member {}: set this machine's clock right, then repeat; if it is right and that member's was ahead, wait until that time",
            (header.taken_ms - wall_ms).div_ceil(1_000),
            header.taken_ms,
            header.member
        )))
    }

    /// Chooses a generation above the old cluster's that no other recovery has (R16). The clock gives one without
    /// coordination. If the old generation is ahead of the clock, this fails: two recoveries would both add one to it.
    fn generation(&self, old: u32, wall_ms: u64) -> Result<u32, MemberError> {
        let seconds = u32::try_from(wall_ms / 1_000).unwrap_or(u32::MAX);
        match self.generation {
            Some(named) if named > old => return Ok(named),
            Some(named) => {
                return Err(MemberError::Refused(format!(
                    "generation {named} is not above {old}, the old cluster's; name a higher one"
                )));
            }
            None if seconds > old => return Ok(seconds),
            None => {}
        }
        let wait = Duration::from_secs(u64::from(old - seconds) + 1);
        let why = format!(
            "the old cluster has generation {old}, this machine's clock gives {seconds}: repeat in {} s, or name a higher one that no other recovery of this cluster has (--generation)",
            wait.as_secs()
        );
        Err(MemberError::TooEarly { wait, why })
    }

    /// Writes log and snapshots, and last the identity: without it the directory is refused.
    fn make(&self, source: &mut dyn Source, dir: &mut DataDir) -> Result<Recovered, MemberError> {
        let survey = source.survey().map_err(|e| MemberError::Refused(e.to_string()))?;
        let old = survey.meta.cluster().cloned().ok_or_else(|| {
            MemberError::Refused("it holds no cluster: none had been made when it was taken".into())
        })?;
        let (wall_ms, entropy) = (self.clock.wall_ms(), &*self.entropy);
        self.check_clock(&survey.header, wall_ms)?;
        let generation = self.generation(survey.generation(), wall_ms)?;
        let name = if self.name.is_empty() { name_of(&old.cluster) } else { &self.name };
        let drawn = format!("{:032x}", entropy.next_u128());
        let cluster = if name.is_empty() { drawn } else { format!("{name}-{drawn}") };
        let ttl = self.ttl.max(limits::SESSION_TTL);
        let meta = survey.meta.recovered(&Recovery {
            cluster: cluster.clone(),
            member: MEMBER,
            generation,
            wall_ms,
            ttl_ms: u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX),
            oldest: survey.state.oldest,
        });
        let first_session = SessionId(meta.revision().0 + 1);
        let (meta_index, state_index) = (meta.revision().0, survey.state_index.max(1));
        let level = meta.feature_level();
        let secret = old.secret;
        let mut content = source.state().map_err(|e| self.failed(e))?;
        self.write_groups(meta_index, state_index, Box::new(move |to| meta.write_to(to)), {
            Box::new(move |to| recover(&mut content, to, generation, first_session))
        })
        .map_err(|e| self.failed(e))?;
        // Save the level before the membership: a build that does not know the level must refuse the directory (R24).
        dir.levelled(level)?;
        let founders = vec![(MEMBER, self.addr.clone())];
        dir.join(Membership { cluster: cluster.clone(), member: MEMBER, secret, founders })?;
        let indexes = (meta_index, state_index);
        let (values, moved_to) = (survey.state.values, survey.state.moved_to.clone());
        Ok(Recovered { cluster, old: old.cluster, generation, values, moved_to, indexes })
    }

    fn write_groups(
        &self,
        meta_index: u64,
        state_index: u64,
        meta: crate::raft::Content,
        state: crate::raft::Content,
    ) -> io::Result<()> {
        let options = WalOptions::new(self.entropy.next_u64());
        let wal = Wal::open(Arc::clone(&self.disk), &*self.threads, &self.dir.join("log"), options);
        let wal: Box<dyn LogStore> = Box::new(wal.map_err(io::Error::other)?);
        for (group, index, content) in [(META, meta_index, meta), (STATE, state_index, state)] {
            let files = SnapshotFiles::open(Arc::clone(&self.disk), self.dir.join("snapshots"), group)?;
            let addr = self.addr.clone();
            found(&*wal, &files, Founding { group, member: MEMBER, addr, index, content })?;
        }
        Ok(())
    }
}
