//! The rules of the state store over any view of its rows: floors, versions, generations, sessions (R2,
//! R3, R11). Pure but for reading the view; the caller commits what comes out.

use std::io;

use bytes::Bytes;
use millet_core::{
    Epoch, GrainId, GrainType, Grant, SessionId, ShardId,
    limits::{self, SLOT_BYTES},
    sabotage,
    store::{Change, Commit, RowChange, StoreError, Stored, Token, Version, Write, listing::Brought},
};
use millet_proto::state::{Done, Op};
use smallvec::SmallVec;

use super::{
    command::StateResult,
    draft::{Before, Draft},
    packed::Value,
    rows::{self, Head, Ledger},
    terms::{Fault, RowSource, Terms},
    view::Rows,
};
use crate::engine::Put;

/// The result of one operation, and the rows that it changes. Fails only if `source` does.
pub fn decide(source: &impl RowSource, op: &Op) -> io::Result<(StateResult, Vec<Put>)> {
    let mut rows = Rows::new(source);
    let terms = Terms { timed_limit: Some(limits::INBOX_TIMED_MESSAGES as u64), ..Terms::PLAIN };
    Ok((rows.apply(op, terms, true)?, rows.into_changes()))
}

impl<S: RowSource + ?Sized> Rows<'_, S> {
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
            Op::Write { grain, slot, shard, token, version, value, entries } => {
                let write = Write { grain, slot, shard: *shard, token: *token, version: *version };
                let row = entries.clone().map(Brought::into_row);
                self.write(write, value.as_ref(), row.as_slice(), terms).map(Done::Written)
            }
            Op::Commit(commit) => self.commit(commit, terms).map(|()| Done::Committed),
        };
        match done {
            Ok(done) => Ok(Ok(done)),
            Err(Fault::Refused(e)) => Ok(Err(e)),
            Err(Fault::Disk(e)) => Err(e),
        }
    }

    pub fn check_unsealed(&self) -> Result<(), Fault> {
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
        if let Some(shard) = shard {
            floor = floor.max(self.floor(&rows::shard_key(ty, shard))?);
        }
        fence(token.epoch, Epoch { grant: floor, activation: 0 })
    }

    /// Fences the type's generations below that of an admitted token (R11). They are no longer granted, and a delayed
    /// write of their last owner may name a shard that no longer exists.
    fn raise_generation(&mut self, ty: &GrainType, grant: Grant) -> io::Result<()> {
        sabotage!(D6Floor, return Ok(()));
        if grant.generation > self.generation(ty)? {
            self.set_generation(ty, grant.generation);
        }
        Ok(())
    }

    fn stored(&self, head: Head, head_key: &[u8]) -> io::Result<Stored> {
        let value = if head.has_value { self.get(&rows::value_key(head_key))? } else { None };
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
        let head_key = rows::head_key(grain, slot);
        let head = self.head(&head_key)?;
        fence(token.epoch, head.floor)?;
        let stored = match wants_reply {
            true => self.stored(head, &head_key)?,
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
        self.set_floor(&rows::shard_key(ty, shard), grant);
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
        let (head, stored) = self.state(&rows::head_key(grain, slot))?;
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

    fn write(
        &mut self,
        write: Write<'_>,
        value: Option<&Bytes>,
        entries: &[RowChange],
        terms: Terms<'_>,
    ) -> Result<Version, Fault> {
        check_slot(write.slot)?;
        if let Some(bytes) = value.map(Bytes::len).filter(|n| *n > limits::STATE_BYTES) {
            return Err(StoreError::TooLarge { bytes, limit: limits::STATE_BYTES }.into());
        }
        let (key, head) = self.admitted_head(write)?;
        let is_new = match head.version {
            // The write that is stored, once more (R3).
            stored if stored == write.version.next() && head.writer == write.token.epoch => Ok(false),
            stored if stored == write.version => Ok(true),
            stored => Err(StoreError::Version { given: write.version, stored }),
        };
        if self.unless_moved(is_new)? {
            let mut draft = Draft::new(self, self.ledger()?, terms);
            draft.write(
                write,
                Before { key, head, indexes: self.indexes(&write.grain.ty)? },
                value,
                entries,
            )?;
            let changes = draft.finish()?;
            self.accept(changes);
            self.raise_generation(&write.grain.ty, write.token.epoch.grant)?;
        }
        Ok(write.version.next())
    }

    /// Changes nothing before every part is checked (G8).
    fn commit(&mut self, commit: &Commit, terms: Terms<'_>) -> Result<(), Fault> {
        let (mut stored, mut changed) = (SmallVec::<[_; 2]>::new(), SmallVec::<[_; 2]>::new());
        for part in commit.parts() {
            check_slot(part.write().slot)?;
            let (key, head) = self.admitted_head(part.write())?;
            stored.push((head.version, head.writer));
            if *part.change() != Change::Check {
                changed.push(Before { key, head, indexes: self.indexes(&part.write().grain.ty)? });
            }
        }
        if self.unless_moved(commit.is_new(&stored))? {
            let mut draft = Draft::new(self, self.ledger()?, terms);
            draft.commit(commit, changed)?;
            let changes = draft.finish()?;
            self.accept(changes);
            for write in commit.changes().map(|part| part.write()) {
                self.raise_generation(&write.grain.ty, write.token.epoch.grant)?;
            }
        }
        Ok(())
    }

    pub fn accept(&mut self, (changes, ledger): (Vec<Put>, Option<Ledger>)) {
        self.changes.extend(changes);
        if let Some(ledger) = ledger {
            self.set_ledger(ledger);
        }
    }

    /// The head of the state and its key, if the token passes every floor.
    fn admitted_head(&self, write: Write<'_>) -> Result<(Bytes, Head), Fault> {
        self.admit(&write.grain.ty, write.shard, write.token)?;
        let key = rows::head_key(write.grain, write.slot);
        let head = self.head(&key)?;
        fence(write.token.epoch, head.floor)?;
        Ok((key, head))
    }
}

/// Joins head and value. A lost value is an error, because a grain that started empty would overwrite its state.
fn whole(head: Head, value: Option<Bytes>) -> io::Result<Stored> {
    if head.has_value && value.is_none() {
        let why = "a row of the state engine has lost its value: give this member a new copy (docs/operate/engines.md)";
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
