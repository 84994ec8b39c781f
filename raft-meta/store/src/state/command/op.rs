//! An operation in the log. The forms borrow from the operation or from the entry, so neither way copies a value.

use bytes::Bytes;
use millet_core::{
    Epoch, GrainId, GrainType, Grant, Key, SessionId, ShardId,
    store::{Change, Commit, MessageId, Outgoing, Part, Token, Version, Write, listing::Brought},
};
use millet_proto::state::Op;
use serde::{Deserialize, Serialize, Serializer};

#[derive(Serialize, Deserialize)]
pub(super) enum OpForm<'a> {
    Open {
        grain: GrainForm<'a>,
        slot: &'a str,
        epoch: Epoch,
        session: SessionId,
    },
    OpenShard {
        ty: &'a str,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    },
    Load {
        grain: GrainForm<'a>,
        slot: &'a str,
        shard: ShardId,
        epoch: Epoch,
        session: SessionId,
    },
    Write(WriteForm<'a>, Option<Slice<'a>>),
    Commit(Vec<PartForm<'a>>),
    /// A write with its entries, and whether those are the same as before.
    Listed(WriteForm<'a>, Option<Slice<'a>>, Slice<'a>, bool),
}

#[derive(Serialize, Deserialize)]
pub(super) struct GrainForm<'a>(&'a str, KeyForm<'a>);

#[derive(Serialize, Deserialize)]
enum KeyForm<'a> {
    Int(u64),
    Text(&'a str),
}

#[derive(Serialize, Deserialize)]
pub(super) struct WriteForm<'a> {
    grain: GrainForm<'a>,
    slot: &'a str,
    shard: Option<ShardId>,
    epoch: Epoch,
    session: SessionId,
    version: Version,
}

#[derive(Serialize, Deserialize)]
pub(super) struct PartForm<'a> {
    #[serde(borrow)]
    write: WriteForm<'a>,
    change: ChangeForm<'a>,
    rows: Vec<(Slice<'a>, Option<Slice<'a>>)>,
    /// Receiver, time and body.
    sent: Vec<(GrainForm<'a>, u64, Slice<'a>)>,
    /// Time and number.
    taken: Vec<(u64, u64)>,
}

#[derive(Serialize, Deserialize)]
enum ChangeForm<'a> {
    Check,
    Save(#[serde(borrow)] Slice<'a>),
    Clear,
}

/// Written at once, where serde would write a slice byte by byte.
#[derive(Deserialize)]
pub(super) struct Slice<'a>(&'a [u8]);

impl Serialize for Slice<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(self.0)
    }
}

impl<'a> From<&'a Op> for OpForm<'a> {
    fn from(op: &'a Op) -> Self {
        match *op {
            Op::Open { ref grain, ref slot, token: Token { epoch, session } } => {
                Self::Open { grain: grain.into(), slot, epoch, session }
            }
            Op::OpenShard { ref ty, shard, grant, session } => {
                Self::OpenShard { ty: ty.as_str(), shard, grant, session }
            }
            Op::Load { ref grain, ref slot, shard, token: Token { epoch, session } } => {
                Self::Load { grain: grain.into(), slot, shard, epoch, session }
            }
            Op::Write { ref grain, ref slot, shard, token, version, ref value, ref entries } => {
                let (write, value) =
                    (Write { grain, slot, shard, token, version }.into(), value.as_deref().map(Slice));
                match entries {
                    None => Self::Write(write, value),
                    Some(Brought { is_same, bytes }) => Self::Listed(write, value, Slice(bytes), *is_same),
                }
            }
            Op::Commit(ref commit) => Self::Commit(commit.parts().iter().map(PartForm::from).collect()),
        }
    }
}

impl<'a> From<&'a GrainId> for GrainForm<'a> {
    fn from(GrainId { ty, key }: &'a GrainId) -> Self {
        match key {
            Key::Int(number) => Self(ty.as_str(), KeyForm::Int(*number)),
            Key::Text(text) => Self(ty.as_str(), KeyForm::Text(text)),
        }
    }
}

impl<'a> From<Write<'a>> for WriteForm<'a> {
    fn from(Write { grain, slot, shard, token: Token { epoch, session }, version }: Write<'a>) -> Self {
        Self { grain: grain.into(), slot, shard, epoch, session, version }
    }
}

impl<'a> From<&'a Part> for PartForm<'a> {
    fn from(part: &'a Part) -> Self {
        Self {
            write: part.write().into(),
            change: match part.change() {
                Change::Check => ChangeForm::Check,
                Change::Save(value) => ChangeForm::Save(Slice(value)),
                Change::Clear => ChangeForm::Clear,
            },
            rows: part.rows().iter().map(|(key, value)| (Slice(key), value.as_deref().map(Slice))).collect(),
            sent: part
                .sent()
                .iter()
                .map(|sent| ((&sent.to).into(), sent.due_ms, Slice(&sent.body)))
                .collect(),
            taken: part.taken().iter().map(|id| (id.due_ms, id.number)).collect(),
        }
    }
}

/// Makes operations of the forms that were decoded from one entry. Their values share its memory.
pub(super) struct OpReader<'a> {
    entry: &'a Bytes,
    /// Most operations have the type of the one before.
    last_type: Option<GrainType>,
}

impl<'a> OpReader<'a> {
    pub fn new(entry: &'a Bytes) -> Self {
        Self { entry, last_type: None }
    }

    /// The error says what is invalid.
    pub fn op(&mut self, form: OpForm<'_>) -> Result<Op, String> {
        Ok(match form {
            OpForm::Open { grain, slot, epoch, session } => {
                Op::Open { grain: self.grain(grain)?, slot: slot.into(), token: Token { epoch, session } }
            }
            OpForm::OpenShard { ty, shard, grant, session } => {
                Op::OpenShard { ty: self.grain_type(ty)?, shard, grant, session }
            }
            OpForm::Load { grain, slot, shard, epoch, session } => {
                let (grain, token) = (self.grain(grain)?, Token { epoch, session });
                Op::Load { grain, slot: slot.into(), shard, token }
            }
            OpForm::Write(write, value) => self.write(write, value, None)?,
            OpForm::Listed(write, value, Slice(bytes), is_same) => {
                self.write(write, value, Some(Brought { is_same, bytes: self.entry.slice_ref(bytes) }))?
            }
            OpForm::Commit(forms) => {
                // `collect` would make room for four parts, and most commits have one.
                let mut parts = Vec::with_capacity(forms.len());
                for form in forms {
                    parts.push(self.part(form)?);
                }
                Op::Commit(Commit::new(parts).map_err(|error| error.to_string())?)
            }
        })
    }

    fn write(
        &mut self,
        form: WriteForm<'_>,
        value: Option<Slice<'_>>,
        entries: Option<Brought>,
    ) -> Result<Op, String> {
        let WriteForm { grain, slot, shard, epoch, session, version } = form;
        let (grain, token) = (self.grain(grain)?, Token { epoch, session });
        let value = value.map(|Slice(value)| self.entry.slice_ref(value));
        Ok(Op::Write { grain, slot: slot.into(), shard, token, version, value, entries })
    }

    fn part(&mut self, PartForm { write, change, rows, sent, taken }: PartForm<'_>) -> Result<Part, String> {
        let (WriteForm { grain, slot, shard, epoch, session, version }, entry) = (write, self.entry);
        let write =
            Write { grain: &self.grain(grain)?, slot, shard, token: Token { epoch, session }, version };
        let bytes = |Slice(slice)| entry.slice_ref(slice);
        let change = match change {
            ChangeForm::Check => Change::Check,
            ChangeForm::Save(value) => Change::Save(bytes(value)),
            ChangeForm::Clear => Change::Clear,
        };
        let message =
            |(to, due_ms, body)| self.grain(to).map(|to| Outgoing { to, due_ms, body: bytes(body) });
        Ok(Part::new(write, change)
            .with_rows(rows.into_iter().map(|(key, value)| (bytes(key), value.map(bytes))).collect())
            .with_sent(sent.into_iter().map(message).collect::<Result<_, _>>()?)
            .with_taken(taken.into_iter().map(|(due_ms, number)| MessageId { due_ms, number }).collect()))
    }

    fn grain(&mut self, GrainForm(ty, key): GrainForm<'_>) -> Result<GrainId, String> {
        let key = match key {
            KeyForm::Int(number) => Key::Int(number),
            KeyForm::Text(text) => Key::Text(text.into()),
        };
        Ok(GrainId::new(self.grain_type(ty)?, key))
    }

    fn grain_type(&mut self, name: &str) -> Result<GrainType, String> {
        match &self.last_type {
            Some(last) if last.as_str() == name => Ok(last.clone()),
            _ => Ok(self.last_type.insert(GrainType::new(name).map_err(|error| error.to_string())?).clone()),
        }
    }
}
