//! The rules of the state store over any view of its rows: floors, versions, generations, sessions (R2,
//! R3, R11). Pure but for reading the view; the caller commits what comes out.

use std::{cell::RefCell, collections::BTreeMap, io};

use bytes::Bytes;
use millet_core::{
    Epoch, GrainId, GrainType, Grant, SessionId, ShardId,
    limits::{self, SLOT_BYTES},
    sabotage,
    store::{Change, Commit, StoreError, Stored, Token, Version, Write},
};
use millet_proto::state::{Done, Op};

use super::{
    command::StateResult,
    draft::Draft,
    packed::Value,
    rows::{self, GENERATION, Head, LEDGER, Ledger, OLDEST, SEALED},
    terms::{Fault, RowSource, Terms},
};
use crate::engine::{Engine, Put};

impl RowSource for dyn Engine {
    fn row(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.get(key)
    }
}

/// The result of one operation, and the rows that it changes. Fails only if `source` does.
pub fn decide(source: &impl RowSource, op: &Op) -> io::Result<(StateResult, Vec<Put>)> {
    let mut rows = Rows::new(source);
    let terms = Terms { timed_limit: Some(limits::INBOX_TIMED_MESSAGES as u64), ..Terms::PLAIN };
    Ok((rows.apply(op, terms, true)?, rows.into_changes()))
}

/// The engine's rows and changes not yet made in it.
pub(super) struct Rows<'a, S: ?Sized = dyn Engine> {
    pub engine: &'a S,
    pub changes: BTreeMap<Bytes, Option<Bytes>>,
    /// The engine's rows that every operation asks for, once they were read: a few, and one for each type.
    common: RefCell<Vec<Put>>,
}

impl<S: RowSource + ?Sized> RowSource for Rows<'_, S> {
    fn row(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.get(key)
    }
}

impl<'a, S: RowSource + ?Sized> Rows<'a, S> {
    pub fn new(engine: &'a S) -> Self {
        Self { engine, changes: BTreeMap::new(), common: RefCell::default() }
    }

    /// The changes, in the order of their keys.
    pub fn into_changes(self) -> Vec<Put> {
        self.changes.into_iter().collect()
    }

    pub fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        match self.changes.get(key) {
            Some(changed) => Ok(changed.clone()),
            None => self.engine.row(key),
        }
    }

    /// As `get`, and asks the engine only once.
    fn get_common(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        let mut common = self.common.borrow_mut();
        let known = || common.iter().find(|row| row.0 == key).map(|row| &row.1);
        if let Some(row) = self.changes.get(key).or_else(known) {
            return Ok(row.clone());
        }
        let row = self.engine.row(key)?;
        common.push((Bytes::copy_from_slice(key), row.clone()));
        Ok(row)
    }

    pub fn put(&mut self, key: Bytes, value: Bytes) {
        self.changes.insert(key, Some(value));
    }

    /// Carries out one operation. `Err`: the disk failed. An `Open` reads the stored value only if `wants_reply`.
    pub fn apply(&mut self, op: &Op, terms: Terms<'_>, wants_reply: bool) -> io::Result<StateResult> {
        let done = match op {
            Op::Open { grain, slot, token } => self.open(grain, slot, *token, wants_reply).map(Done::Stored),
            Op::OpenShard { ty, shard, grant, session } => {
                self.open_shard(ty, *shard, *grant, *session).map(|()| Done::Opened)
            }
            Op::Load { grain, slot, shard, token } => {
                self.load(grain, slot, *shard, *token).map(Done::Stored)
            }
            Op::Write { grain, slot, shard, token, version, value } => {
                let write = Write { grain, slot, shard: *shard, token: *token, version: *version };
                self.write(write, value.as_ref(), terms).map(Done::Written)
            }
            Op::Commit(commit) => self.commit(commit, terms).map(|()| Done::Committed),
        };
        match done {
            Ok(done) => Ok(Ok(done)),
            Err(Fault::Refused(e)) => Ok(Err(e)),
            Err(Fault::Disk(e)) => Err(e),
        }
    }

    pub fn oldest(&self) -> io::Result<SessionId> {
        Ok(SessionId(self.get_common(OLDEST)?.map_or(Ok(0), |b| rows::decode_u64(&b))?))
    }

    pub fn ledger(&self) -> io::Result<Option<Ledger>> {
        self.get_common(LEDGER)?.as_deref().map(Ledger::decode).transpose()
    }

    /// The database that the store is sealed for.
    pub fn moved_to(&self) -> io::Result<Option<String>> {
        Ok(self.get_common(SEALED)?.as_deref().map(rows::decode_text).transpose()?.map(str::to_owned))
    }

    fn check_unsealed(&self) -> Result<(), Fault> {
        self.moved_to()?.map_or(Ok(()), |target| Err(StoreError::Moved(target).into()))
    }

    /// Passes on the verdict on a write's versions, unless it is `Moved`. That is said only of a write that was never
    /// stored, so it holds for all earlier tries too. A repeat still succeeds, and a write that was overtaken gets the
    /// refusal that the database would give.
    fn unless_moved(&self, is_new: Result<bool, StoreError>) -> Result<bool, Fault> {
        let is_ahead = matches!(&is_new, Err(StoreError::Version { given, stored }) if given > stored);
        if is_new == Ok(true) || is_ahead {
            self.check_unsealed()?;
        }
        Ok(is_new?)
    }

    /// The first checks of every operation: session, generation and shard floor.
    fn admit(&self, ty: &GrainType, shard: Option<ShardId>, token: Token) -> Result<(), Fault> {
        if token.session < self.oldest()? {
            return Err(StoreError::SessionEnded(token.session).into());
        }
        let mut floor = Grant { generation: self.generation(ty)?, index: 0 };
        if let Some(shard) = shard
            && let Some(grant) = self.get(&rows::shard_key(ty, shard))?
        {
            floor = floor.max(rows::decode_grant(&grant)?);
        }
        fence(token.epoch, Epoch { grant: floor, activation: 0 })
    }

    /// The type's generation floor, or that of all types.
    pub fn generation(&self, ty: &GrainType) -> io::Result<u32> {
        let floor = |key: &[u8]| {
            let grant = self.get_common(key)?.map_or(Ok(Grant::default()), |b| rows::decode_grant(&b))?;
            Ok::<_, io::Error>(grant.generation)
        };
        Ok(floor(&rows::generation_key(ty))?.max(floor(GENERATION)?))
    }

    /// Fences the type's generations below that of an admitted token (R11). They are no longer granted, and a delayed
    /// write of their last owner may name a shard that no longer exists.
    fn raise_generation(&mut self, ty: &GrainType, grant: Grant) -> io::Result<()> {
        sabotage!(D6Floor, return Ok(()));
        if grant.generation > self.generation(ty)? {
            self.put(
                rows::generation_key(ty),
                rows::encode_grant(Grant { generation: grant.generation, index: 0 }),
            );
        }
        Ok(())
    }

    pub fn head(&self, key: &[u8]) -> io::Result<Head> {
        self.get(key)?.map_or(Ok(Head::default()), |b| Head::decode(&b))
    }

    fn stored(&self, head: Head, value_key: &[u8]) -> io::Result<Stored> {
        let value = if head.has_value { self.get(value_key)? } else { None };
        whole(head, value)
    }

    fn open(
        &mut self,
        grain: &GrainId,
        slot: &str,
        token: Token,
        wants_reply: bool,
    ) -> Result<Stored, Fault> {
        check_slot(slot)?;
        self.check_unsealed()?;
        self.admit(&grain.ty, None, token)?;
        let (head_key, value_key) = rows::row_keys(grain, slot);
        let head = self.head(&head_key)?;
        fence(token.epoch, head.floor)?;
        let stored = match wants_reply {
            true => self.stored(head, &value_key)?,
            false => Stored::default(),
        };
        let raised = Head { floor: token.epoch, session: token.session, ..head };
        sabotage!(R2, let raised = head);
        self.put(head_key, raised.encode());
        self.raise_generation(&grain.ty, token.epoch.grant)?;
        Ok(stored)
    }

    fn open_shard(
        &mut self,
        ty: &GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> Result<(), Fault> {
        self.check_unsealed()?;
        self.admit(ty, Some(shard), Token { epoch: Epoch { grant, activation: 0 }, session })?;
        self.put(rows::shard_key(ty, shard), rows::encode_grant(grant));
        Ok(self.raise_generation(ty, grant)?)
    }

    /// Changes nothing. The row is read before the floors. Floors only rise, so a token that is admitted after the read
    /// was valid during the read, even while another thread applies.
    pub fn load_at(
        &self,
        grain: &GrainId,
        slot: &str,
        shard: ShardId,
        token: Token,
    ) -> io::Result<StateResult> {
        match self.load(grain, slot, shard, token) {
            Ok(stored) => Ok(Ok(Done::Stored(stored))),
            Err(Fault::Refused(e)) => Ok(Err(e)),
            Err(Fault::Disk(e)) => Err(e),
        }
    }

    fn load(&self, grain: &GrainId, slot: &str, shard: ShardId, token: Token) -> Result<Stored, Fault> {
        check_slot(slot)?;
        let (head, stored) = self.state(&rows::row_keys(grain, slot).0)?;
        if token != Token::ABOVE_ALL {
            self.check_unsealed()?;
        }
        fence(token.epoch, head.floor)?;
        self.admit(&grain.ty, Some(shard), token)?;
        Ok(stored)
    }

    /// A head and its value at one instant, even while another thread applies.
    pub fn state(&self, head_key: &[u8]) -> io::Result<(Head, Stored)> {
        loop {
            let head = self.head(head_key)?;
            let value = if head.has_value { self.get(&rows::value_key(head_key))? } else { None };
            // A write in between would pair one version with another's value.
            if self.head(head_key)? == head {
                return Ok((head, whole(head, value)?));
            }
        }
    }

    fn write(&mut self, write: Write<'_>, value: Option<&Bytes>, terms: Terms<'_>) -> Result<Version, Fault> {
        check_slot(write.slot)?;
        if let Some(bytes) = value.map(Bytes::len).filter(|n| *n > limits::STATE_BYTES) {
            return Err(StoreError::TooLarge { bytes, limit: limits::STATE_BYTES }.into());
        }
        let head = self.admitted_head(write)?;
        let is_new = match head.version {
            // The write that is stored, once more (R3).
            stored if stored == write.version.next() && head.writer == write.token.epoch => Ok(false),
            stored if stored == write.version => Ok(true),
            stored => Err(StoreError::Version { given: write.version, stored }),
        };
        if self.unless_moved(is_new)? {
            let mut draft = Draft::new(self, self.ledger()?, terms);
            draft.write(write, head, value, &[])?;
            let changes = draft.finish()?;
            self.changes.extend(changes);
            self.raise_generation(&write.grain.ty, write.token.epoch.grant)?;
        }
        Ok(write.version.next())
    }

    /// Changes nothing before every part is checked (G8).
    fn commit(&mut self, commit: &Commit, terms: Terms<'_>) -> Result<(), Fault> {
        let (mut stored, mut changed) = (Vec::new(), Vec::new());
        for part in commit.parts() {
            check_slot(part.write().slot)?;
            let head = self.admitted_head(part.write())?;
            stored.push((head.version, head.writer));
            changed.extend((*part.change() != Change::Check).then_some(head));
        }
        if self.unless_moved(commit.is_new(&stored))? {
            let mut draft = Draft::new(self, self.ledger()?, terms);
            draft.commit(commit, changed)?;
            let changes = draft.finish()?;
            self.changes.extend(changes);
            for write in commit.changes().map(|part| part.write()) {
                self.raise_generation(&write.grain.ty, write.token.epoch.grant)?;
            }
        }
        Ok(())
    }

    /// The head of the state, if the token passes every floor.
    fn admitted_head(&self, write: Write<'_>) -> Result<Head, Fault> {
        self.admit(&write.grain.ty, write.shard, write.token)?;
        let head = self.head(&rows::row_keys(write.grain, write.slot).0)?;
        fence(write.token.epoch, head.floor)?;
        Ok(head)
    }
}

/// Joins head and value. A lost value is an error, because a grain that started empty would overwrite its state.
fn whole(head: Head, value: Option<Bytes>) -> io::Result<Stored> {
    if head.has_value && value.is_none() {
        let why = "a row of the state engine has lost its value: stop this member, remove its state engine's folder and start it again";
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    let value =
        value.map(|bytes| Value { bytes, is_compressed: head.is_compressed() }.unpack()).transpose()?;
    Ok(Stored { version: head.version, value })
}

fn fence(given: Epoch, floor: Epoch) -> Result<(), Fault> {
    sabotage!(Fence, return Ok(()));
    if given < floor { Err(StoreError::Fenced { given, floor }.into()) } else { Ok(()) }
}

fn check_slot(slot: &str) -> Result<(), StoreError> {
    if slot.len() > SLOT_BYTES {
        Err(StoreError::TooLarge { bytes: slot.len(), limit: SLOT_BYTES })
    } else {
        Ok(())
    }
}
