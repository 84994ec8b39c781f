//! Builds the state of one moment from a base and its pieces (A3).
//!
//! The engine waits for its disk, so all of this runs on a thread of its own, while the runtime downloads ahead.

use std::{
    io::{self, BufRead, Read, Write},
    path::Path,
    sync::Arc,
};

use bytes::{Buf as _, Bytes};
use futures::{StreamExt as _, stream};
use millet_core::sabotage;
use millet_proto::wire::LogPiece;
use millet_raft_meta::backup::Replay;
use millet_world::World;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::{runtime::Handle, sync::mpsc};

use crate::{
    bucket::Bucket,
    catalog::{Catalog, Chain},
    error::{Error, Time},
    keys::Identities,
    names::{self, PIECE_MAGIC, Piece},
};

/// The objects that are downloaded at once. A day has up to 86,400 small ones.
const DOWNLOADS: usize = 16;
/// After so many unusable objects, no other way around them is tried.
const DETOURS: usize = 8;

/// The archive of one cluster, ready to be read.
pub struct Source {
    /// The cluster's folder.
    pub cluster: String,
    /// A line that says how far the work is.
    pub progress: Arc<Mutex<String>>,
    pub(crate) catalog: Catalog,
    /// The clusters of the same archive that were made after it.
    pub(crate) later: Vec<Self>,
    pub(crate) world: World,
    bucket: Bucket,
    identities: Identities,
    runtime: Handle,
}

/// What was read.
#[derive(Debug, serde::Serialize)]
pub struct Moment {
    /// The state has all that was acknowledged before this time, and nothing that was committed after the time that was
    /// asked for. In milliseconds since 1970.
    pub reached_ms: u64,
    /// The last entry of the `state` group.
    pub entry: u64,
    /// The unusable objects that were not needed in the end.
    pub passed_over: Vec<String>,
}

impl Source {
    /// `wanted` is the beginning of a cluster's id. It is needed if several clusters have written to the archive.
    pub async fn open(bucket: &Bucket, wanted: Option<&str>, identities: Identities) -> Result<Self, Error> {
        let mut clusters = bucket.clusters().await?;
        let others = clusters.clone();
        let all =
            clusters.iter().map(|(name, catalog)| format!("{name} until {}", Time(catalog.newest_ms())));
        let all = Vec::from_iter(all).join(", ");
        clusters.retain(|(name, _)| {
            wanted.is_none_or(|id| name.starts_with(id) || names::is_folder_of(name, id))
        });
        let (cluster, catalog) = match (clusters.pop(), wanted) {
            (Some(only), _) if clusters.is_empty() => only,
            (Some(_), _) => {
                return Err(Error::Refused(format!("it has several clusters: {all}; name one with --from")));
            }
            (None, Some(id)) if !all.is_empty() => {
                return Err(Error::Refused(format!(
                    "it is not the archive of the cluster {id:?}, but of {all}"
                )));
            }
            (None, _) => {
                return Err(Error::Refused("it is empty; name the URL that the archiver was given".into()));
            }
        };
        let progress = Arc::<Mutex<String>>::default();
        let source = |(cluster, catalog): (String, Catalog)| Self {
            bucket: bucket.within(&cluster),
            cluster,
            progress: progress.clone(),
            catalog,
            later: Vec::new(),
            world: World::here(),
            identities: identities.clone(),
            runtime: Handle::current(),
        };
        let later =
            others.into_iter().filter(|(name, _)| names::generation(name) > names::generation(&cluster));
        let later = later.map(&source).collect();
        Ok(Self { later, ..source((cluster, catalog)) })
    }

    /// Writes the state at this time, or the newest, as an ordinary backup. `scratch` takes a copy of the store, and the
    /// caller removes it. This waits for the disk, so it needs a thread outside the runtime.
    pub fn fetch(&self, at_ms: Option<u64>, scratch: &Path, to: impl Write) -> Result<Moment, Error> {
        let (mut replay, moment) = self.replay(at_ms, scratch)?;
        self.tell("writing the backup");
        replay.write_backup(moment.reached_ms, to)?;
        Ok(moment)
    }

    /// Another base, or another archiver's pieces, may take the place of an unusable object.
    pub(crate) fn replay(&self, at_ms: Option<u64>, scratch: &Path) -> Result<(Replay, Moment), Error> {
        let (mut catalog, mut passed_over) = (self.catalog.clone(), Vec::new());
        let (goal_ms, entry) = at_ms.map_or((catalog.newest_ms(), catalog.last_entry()), |at_ms| (at_ms, 0));
        while let Some(chain) = catalog.plan(goal_ms, entry).filter(|_| passed_over.len() < DETOURS) {
            let folder = millet_world::private::Scratch::new(scratch, "engine-")?;
            let error = match self.follow(&chain, at_ms, folder.path()) {
                Ok((replay, reached_ms)) => {
                    // The engine stays until the caller removes `scratch`.
                    std::mem::forget(folder);
                    let entry = replay.position().state;
                    return Ok((replay, Moment { reached_ms, entry, passed_over }));
                }
                Err(error) => error,
            };
            match &error {
                Error::Unusable { name, .. } => match Piece::parse(name) {
                    Some(unusable) => catalog.pieces.retain(|piece| *piece != unusable),
                    None => catalog.bases.retain(|base| *base != chain.base),
                },
                Error::Key(why) => {
                    return Err(Error::Key(format!(
                        "{why}. With its key, {} can be restored",
                        Time(goal_ms)
                    )));
                }
                _ => return Err(error),
            }
            passed_over.push(error.to_string());
        }
        passed_over.push(catalog.refusal(goal_ms));
        Err(Error::Refused(passed_over.join("; so ")))
    }

    /// Returns the state, and the time that it has reached.
    fn follow(&self, chain: &Chain, at_ms: Option<u64>, scratch: &Path) -> Result<(Replay, u64), Error> {
        let (mut replay, mut reached_ms) = (self.load(chain, scratch)?, chain.base.at_ms);
        let goal_ms = at_ms.unwrap_or(u64::MAX);
        for (number, (name, piece)) in chain.pieces.iter().zip(self.pieces(&chain.pieces)).enumerate() {
            self.tell(&format!(
                "the log: piece {} of {}, at {}",
                number + 1,
                chain.pieces.len(),
                Time(reached_ms)
            ));
            let (piece, applied) = (piece?, replay.position().state);
            let new = || piece.marks.iter().filter(|mark| mark.index > applied);
            let last = new().take_while(|mark| mark.at_ms <= goal_ms).last();
            sabotage!(A3, let last = new().next_back());
            let count = last.map_or(0, |mark| mark.index.saturating_sub(name.after.state)) as usize;
            let state = &piece.state[..count.min(piece.state.len())];
            replay.apply(name.after, state, &piece.meta).map_err(|error| {
                Error::Refused(format!(
                    "{error}. The last good moment is {}; name it with --at",
                    Time(reached_ms)
                ))
            })?;
            if replay.position().state < name.last.state {
                return Ok((replay, last.map_or(0, |mark| mark.at_ms).max(reached_ms)));
            }
            reached_ms = reached_ms.max(name.until_ms).min(goal_ms);
        }
        Ok((replay, reached_ms))
    }

    fn load(&self, Chain { base, .. }: &Chain, scratch: &Path) -> Result<Replay, Error> {
        let unusable = |why: &str| Error::Unusable { name: base.name(), why: why.into() };
        let list = self.download(vec![(base.name(), base.checksum)]).next().unwrap_or(Ok(Bytes::new()))?;
        let checksums =
            String::from_utf8_lossy(&list).lines().map(str::parse).collect::<Result<Vec<u64>, _>>();
        let checksums = checksums.map_err(|_| unusable("lists no parts"))?.into_iter().enumerate();
        let parts =
            checksums.map(|(number, checksum)| (names::part((base.at_ms, base.id), number), checksum));
        let mut bytes = 0;
        let parts = self.download(parts.collect()).inspect(|part| {
            bytes += part.as_ref().map_or(0, Bytes::len);
            self.tell(&format!(
                "the base of {}: {} of {} MiB",
                Time(base.at_ms),
                bytes >> 20,
                base.bytes >> 20
            ));
        });
        let mut joined = Joined { parts, unread: Bytes::new(), failure: None };
        let (disk, threads) = (self.world.disk.clone(), self.world.threads.clone());
        let replay = self
            .identities
            .decrypt(&mut joined)
            .and_then(|plain| Ok(Replay::open(disk, threads, plain, scratch)?));
        let replay = joined.failure.map_or(replay, Err)?;
        match names::is_folder_of(&self.cluster, replay.cluster()) && replay.position() == base.last {
            true => Ok(replay),
            false => Err(unusable(&format!("was renamed, or is of another cluster: {}", replay.cluster()))),
        }
    }

    /// Downloads pieces, and checks that each is what its name says.
    pub(crate) fn pieces<'a>(
        &'a self,
        pieces: &'a [Piece],
    ) -> impl Iterator<Item = Result<LogPiece, Error>> + 'a {
        let objects = self.download(pieces.iter().map(|piece| (piece.name(), piece.checksum)).collect());
        pieces.iter().zip(objects).map(|(name, stored)| {
            let (stored, mut plain) = (stored?, Vec::new());
            let unusable = |why: String| Error::Unusable { name: name.name(), why };
            let read =
                self.identities.decrypt(&stored[..]).and_then(|mut from| Ok(from.read_to_end(&mut plain)?));
            read.map_err(|error| unusable(format!("cannot be read: {error}")))?;
            let piece = plain.starts_with(PIECE_MAGIC).then(|| Bytes::from(plain).slice(PIECE_MAGIC.len()..));
            let piece = piece.and_then(|bytes| LogPiece::decode(bytes).ok());
            let piece = piece.ok_or_else(|| unusable("has another format; upgrade milletctl".into()))?;
            let is_named = (piece.after, names::end_of(&piece), piece.until_ms)
                == (Some(name.after), name.last, name.until_ms);
            match is_named && names::folder(&piece.cluster, piece.generation) == self.cluster {
                true => Ok(piece),
                false => Err(unusable(format!("was renamed, or is of another cluster: {}", piece.cluster))),
            }
        })
    }

    pub(crate) fn tell(&self, line: &str) {
        line.clone_into(&mut self.progress.lock());
    }

    /// The bytes of these objects, in order. Each name comes with its checksum.
    fn download(&self, objects: Vec<(String, u64)>) -> impl Iterator<Item = Result<Bytes, Error>> + use<> {
        let (bucket, mut left, (to, mut from)) = (self.bucket.clone(), 0..objects.len(), mpsc::channel(1));
        self.runtime.spawn(async move {
            let get = move |(name, checksum)| {
                let bucket = bucket.clone();
                async move { bucket.get(name, checksum).await }
            };
            let mut objects = stream::iter(objects).map(get).buffered(DOWNLOADS);
            while let Some(object) = objects.next().await
                && to.send(object).await.is_ok()
            {}
        });
        // An end that comes early must not pass for the end of the log.
        let interrupted = || Err(Error::Refused("it was interrupted".into()));
        std::iter::from_fn(move || left.next().map(|_| from.blocking_recv().unwrap_or_else(interrupted)))
    }
}

/// The parts of a base as one file. Its readers turn errors into text, so the first is also kept as it is.
struct Joined<I> {
    parts: I,
    unread: Bytes,
    failure: Option<Error>,
}

impl<I: Iterator<Item = Result<Bytes, Error>>> BufRead for Joined<I> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.is_empty() {
            match self.parts.next() {
                Some(Ok(part)) => self.unread = part,
                Some(Err(error)) => {
                    return Err(io::Error::other(self.failure.get_or_insert(error).to_string()));
                }
                None => break,
            }
        }
        Ok(&self.unread)
    }

    fn consume(&mut self, count: usize) {
        self.unread.advance(count);
    }
}

impl<I: Iterator<Item = Result<Bytes, Error>>> Read for Joined<I> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}
