//! Calls and answers to bytes and back without a struct in between: frames between nodes carry them by the
//! hundred.
//!
//! What is written is what prost would write. What is read here is what is written here, in the order of the
//! fields; everything else (another order, unknown fields, bad values) is left to prost and `peer`, so that
//! there is one set of rules.

use std::sync::Arc;

use millet_core::{
    BootTime, Chain, Envelope, Epoch, Frame, GrainId, Grant, Key, MethodId, Outcome, RequestId, Sender,
    SessionId, envelope::no_context, limits,
};
use prost::{
    DecodeError, Message as _,
    bytes::{Buf as _, BufMut as _, Bytes, BytesMut},
    encoding::{encode_varint, encoded_len_varint},
};

use crate::{
    WireError,
    common::known_type,
    peer::{boot_ms, call_from_wire, reply_from_wire, reply_to_wire},
    wire,
};

/// A call as it came: who waits for it is told by its id, whatever is wrong with the rest.
#[derive(Debug)]
pub struct Call {
    /// The call's number on its lane.
    pub id: u64,
    /// On the sender's boot clock (R15).
    pub deadline_ms: u64,
    /// What it says; its deadline is for the caller to set.
    pub envelope: Result<Envelope, WireError>,
}

// ---------------------------------------------------------------- writing

/// An element of `PeerFrame.calls`.
pub(crate) const CALLS: u8 = 0x12;
/// An element of `PeerFrame.replies`.
pub(crate) const REPLIES: u8 = 0x1a;

/// Appends a call to others of the same frame.
pub fn put_call(to: &mut BytesMut, id: u64, e: &Envelope) {
    let (deadline, epoch) = (boot_ms(e.deadline), e.sender.and_then(|s| s.epoch));
    let before = number_len(id) + message_len(grain_len(&e.target)) + if e.method.0 == 0 { 0 } else { 5 };
    let args = if e.args.is_empty() { 0 } else { message_len(e.args.len()) };
    let after = message_len(16)
        + number_len(deadline)
        + e.chain.frames().iter().map(|f| message_len(frame_len(f))).sum::<usize>()
        + epoch.map_or(0, |epoch| message_len(epoch_len(epoch)))
        + e.grant.map_or(0, |grant| message_len(grant_len(grant)))
        + if e.one_way { 2 } else { 0 }
        + e.context.iter().map(|entry| message_len(entry_len(entry))).sum::<usize>();
    let len = before + args + after;
    to.reserve(message_len(len));
    let mut out = room(to, message_len(len) - args - after);
    put_head(&mut out, CALLS, len);
    put_number(&mut out, 0x08, id);
    put_grain(&mut out, 0x12, &e.target);
    if e.method.0 != 0 {
        out.put_u8(0x1d);
        out.put_u32_le(e.method.0);
    }
    if args > 0 {
        put_head(&mut room(to, args - e.args.len()), 0x22, e.args.len());
        to.extend_from_slice(&e.args);
    }
    let mut out = room(to, after);
    put_bytes(&mut out, 0x2a, &e.request.0.to_be_bytes());
    put_number(&mut out, 0x30, deadline);
    for frame in e.chain.frames() {
        put_head(&mut out, 0x3a, frame_len(frame));
        put_grain(&mut out, 0x0a, &frame.grain);
        put_number(&mut out, 0x10, frame.shared.into());
    }
    if let Some(epoch) = epoch {
        put_head(&mut out, 0x42, epoch_len(epoch));
        put_grant(&mut out, 0x0a, epoch.grant);
        put_number(&mut out, 0x10, epoch.activation.into());
    }
    if let Some(grant) = e.grant {
        put_grant(&mut out, 0x4a, grant);
    }
    put_number(&mut out, 0x50, e.one_way.into());
    for entry in e.context.iter() {
        put_head(&mut out, 0x5a, entry_len(entry));
        put_text(&mut out, 0x0a, &entry.0);
        put_text(&mut out, 0x12, &entry.1);
    }
    debug_assert!(out.is_empty(), "{} bytes too many for {}", out.len(), e.target);
}

/// Appends an answer to others of the same frame.
pub fn put_reply(to: &mut BytesMut, id: u64, outcome: Outcome) {
    match outcome {
        Ok(result) => {
            let outcome = message_len(result.len());
            let len = number_len(id) + message_len(outcome);
            to.reserve(message_len(len));
            let mut out = room(to, message_len(len) - result.len());
            put_head(&mut out, REPLIES, len);
            put_number(&mut out, 0x08, id);
            put_head(&mut out, 0x12, outcome);
            put_head(&mut out, 0x0a, result.len());
            to.extend_from_slice(&result);
        }
        error => {
            let reply = reply_to_wire(id, error);
            let len = reply.encoded_len();
            put_head(&mut room(to, message_len(len) - len), REPLIES, len);
            to.extend_from_slice(&reply.encode_to_vec());
        }
    }
}

/// So many bytes more, to be filled.
fn room(to: &mut BytesMut, bytes: usize) -> &mut [u8] {
    let at = to.len();
    to.resize(at + bytes, 0);
    &mut to[at..]
}

/// A length-delimited field of so many bytes, its tag included; tags here have one byte.
fn message_len(bytes: usize) -> usize {
    1 + encoded_len_varint(bytes as u64) + bytes
}
fn number_len(n: u64) -> usize {
    if n == 0 { 0 } else { 1 + encoded_len_varint(n) }
}
fn text_len(text: &str) -> usize {
    if text.is_empty() { 0 } else { message_len(text.len()) }
}
fn key_len(key: &Key) -> usize {
    match key {
        Key::Int(n) => 1 + encoded_len_varint(*n),
        Key::Text(text) => message_len(text.len()),
    }
}
fn grain_len(grain: &GrainId) -> usize {
    message_len(grain.ty.as_str().len()) + message_len(key_len(&grain.key))
}
fn frame_len(frame: &Frame) -> usize {
    message_len(grain_len(&frame.grain)) + number_len(frame.shared.into())
}
fn grant_len(grant: Grant) -> usize {
    number_len(grant.generation.into()) + number_len(grant.index)
}
fn epoch_len(epoch: Epoch) -> usize {
    message_len(grant_len(epoch.grant)) + number_len(epoch.activation.into())
}
fn entry_len((key, value): &(String, String)) -> usize {
    text_len(key) + text_len(value)
}

fn put_head(out: &mut &mut [u8], tag: u8, bytes: usize) {
    out.put_u8(tag);
    put_varint(out, bytes as u64);
}
fn put_number(out: &mut &mut [u8], tag: u8, n: u64) {
    if n != 0 {
        out.put_u8(tag);
        put_varint(out, n);
    }
}
/// Most numbers and lengths have one byte.
#[inline]
fn put_varint(out: &mut &mut [u8], n: u64) {
    match u8::try_from(n) {
        Ok(byte @ ..0x80) => out.put_u8(byte),
        _ => encode_varint(n, out),
    }
}
fn put_bytes(out: &mut &mut [u8], tag: u8, bytes: &[u8]) {
    put_head(out, tag, bytes.len());
    out.put_slice(bytes);
}
fn put_text(out: &mut &mut [u8], tag: u8, text: &str) {
    if !text.is_empty() {
        put_bytes(out, tag, text.as_bytes());
    }
}
fn put_grain(out: &mut &mut [u8], tag: u8, grain: &GrainId) {
    put_head(out, tag, grain_len(grain));
    put_bytes(out, 0x0a, grain.ty.as_str().as_bytes());
    put_head(out, 0x12, key_len(&grain.key));
    match &grain.key {
        Key::Int(n) => {
            out.put_u8(0x08);
            put_varint(out, *n);
        }
        Key::Text(text) => put_bytes(out, 0x12, text.as_bytes()),
    }
}
fn put_grant(out: &mut &mut [u8], tag: u8, grant: Grant) {
    put_head(out, tag, grant_len(grant));
    put_number(out, 0x08, grant.generation.into());
    put_number(out, 0x10, grant.index);
}

// ---------------------------------------------------------------- reading

/// Reads a call that was sent under `session`.
///
/// # Errors
/// What is no message at all. Bad values are in the call.
pub fn read_call(bytes: Bytes, session: SessionId) -> Result<Call, DecodeError> {
    let bytes = match quick_call(bytes, session) {
        Ok(call) => return Ok(call),
        Err(bytes) => bytes,
    };
    let call = wire::Call::decode(bytes)?;
    let (id, deadline_ms) = (call.id, call.deadline_ms);
    Ok(Call { id, deadline_ms, envelope: call_from_wire(call, session, BootTime(0)) })
}

/// Reads an answer: to which call, and what it says.
///
/// # Errors
/// What is no message at all.
pub fn read_reply(bytes: Bytes) -> Result<(u64, Result<Outcome, WireError>), DecodeError> {
    let bytes = match quick_reply(bytes) {
        Ok((id, result)) => return Ok((id, Ok(Ok(result)))),
        Err(bytes) => bytes,
    };
    let reply = wire::CallReply::decode(bytes)?;
    Ok((reply.id, reply_from_wire(reply).map(|(_, outcome)| outcome)))
}

/// Gives back what it does not understand.
fn quick_call(mut bytes: Bytes, session: SessionId) -> Result<Call, Bytes> {
    let read = |bytes: &Bytes| {
        let mut f = Fields(bytes);
        let id = f.number(0x08)?;
        let target = f.inner(0x12)?.grain()?;
        let method = if f.is(0x1d) { f.split(4)?.get_u32_le() } else { 0 };
        let args = if f.is(0x22) { f.bytes()? } else { &[] };
        let args_at = bytes.len() - f.0.len() - args.len();
        let request = if f.is(0x2a) { <[u8; 16]>::try_from(f.bytes()?).ok()? } else { return None };
        let deadline_ms = f.number(0x30)?;
        let mut chain = Vec::new();
        while f.is(0x3a) {
            let mut frame = Fields(f.bytes()?);
            chain.push(Frame { grain: frame.inner(0x0a)?.grain()?, shared: frame.number(0x10)? != 0 });
            if !frame.0.is_empty() || chain.len() > limits::CHAIN_FRAMES {
                return None;
            }
        }
        let mut epoch = None;
        if f.is(0x42) {
            let mut inner = Fields(f.bytes()?);
            epoch = Some(Epoch { grant: inner.inner(0x0a)?.grant()?, activation: inner.small(0x10)? });
            inner.end()?;
        }
        let grant = if f.is(0x4a) { Some(Fields(f.bytes()?).grant()?) } else { None };
        let one_way = f.number(0x50)? != 0;
        let context = f.context()?;
        f.end()?;
        let envelope = Envelope {
            target,
            method: MethodId(method),
            args: Bytes::new(),
            request: RequestId(u128::from_be_bytes(request)),
            deadline: BootTime(0),
            chain: if chain.is_empty() { Chain::default() } else { Chain(Some(chain.into())) },
            sender: Some(Sender { session, epoch }),
            grant,
            one_way,
            context,
        };
        Some((id, deadline_ms, envelope, args_at, args.len()))
    };
    let Some((id, deadline_ms, mut envelope, at, len)) = read(&bytes) else { return Err(bytes) };
    // The same piece of memory, cut to the arguments.
    if len > 0 {
        bytes.advance(at);
        bytes.truncate(len);
        envelope.args = bytes;
    }
    Ok(Call { id, deadline_ms, envelope: Ok(envelope) })
}

/// As [`quick_call`], for results; errors are prost's.
fn quick_reply(mut bytes: Bytes) -> Result<(u64, Bytes), Bytes> {
    let read = |bytes: &[u8]| {
        let mut f = Fields(bytes);
        let id = f.number(0x08)?;
        let mut outcome = f.inner(0x12)?;
        f.end()?;
        let result = if outcome.is(0x0a) { outcome.bytes()? } else { return None };
        outcome.end()?;
        Some((id, result.len()))
    };
    match read(&bytes) {
        Some((id, len)) => {
            bytes.advance(bytes.len() - len);
            Ok((id, bytes))
        }
        None => Err(bytes),
    }
}

/// Fields in their order. `None`: not as we write them.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    /// Whether this field is next; if so, its value is.
    fn is(&mut self, tag: u8) -> bool {
        let is = self.0.first() == Some(&tag);
        self.0 = &self.0[usize::from(is)..];
        is
    }

    fn split(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let (value, rest) = self.0.split_at_checked(bytes)?;
        self.0 = rest;
        Some(value)
    }

    #[inline]
    fn varint(&mut self) -> Option<u64> {
        match self.0 {
            [byte @ ..0x80, rest @ ..] => {
                self.0 = rest;
                Some((*byte).into())
            }
            _ => self.long_varint(),
        }
    }

    /// Of more bytes than one, as few are.
    fn long_varint(&mut self) -> Option<u64> {
        let mut n = 0;
        for (at, byte) in self.0.iter().take(9).enumerate() {
            n |= u64::from(byte & 0x7f) << (7 * at);
            if *byte < 0x80 {
                self.0 = &self.0[at + 1..];
                return Some(n);
            }
        }
        // Of ten bytes, or cut short.
        prost::encoding::decode_varint(&mut self.0).ok()
    }

    fn number(&mut self, tag: u8) -> Option<u64> {
        if self.is(tag) { self.varint() } else { Some(0) }
    }

    fn small(&mut self, tag: u8) -> Option<u32> {
        u32::try_from(self.number(tag)?).ok()
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let len = self.varint()?;
        self.split(usize::try_from(len).ok()?)
    }

    fn inner(&mut self, tag: u8) -> Option<Self> {
        if self.is(tag) { self.bytes().map(Self) } else { None }
    }

    fn end(&self) -> Option<()> {
        self.0.is_empty().then_some(())
    }

    fn grain(mut self) -> Option<GrainId> {
        let ty = if self.is(0x0a) { known_type(self.bytes()?)? } else { return None };
        let mut key = self.inner(0x12)?;
        self.end()?;
        let key_of = |key: &mut Self| {
            if key.is(0x08) {
                return key.varint().map(Key::Int);
            }
            let text = if key.is(0x12) { key.bytes()? } else { return None };
            Key::text(std::str::from_utf8(text).ok()?).ok()
        };
        let found = key_of(&mut key)?;
        key.end()?;
        Some(GrainId { ty, key: found })
    }

    fn context(&mut self) -> Option<Arc<Vec<(String, String)>>> {
        let (mut context, mut bytes) = (Vec::new(), 0);
        while self.is(0x5a) {
            let entry = self.bytes()?;
            bytes += entry.len();
            let mut entry = Self(entry);
            context.push((entry.text(0x0a)?, entry.text(0x12)?));
            entry.end()?;
            if context.len() > limits::CONTEXT_ENTRIES || bytes > limits::CONTEXT_BYTES {
                return None;
            }
        }
        Some(if context.is_empty() { no_context() } else { Arc::new(context) })
    }

    fn text(&mut self, tag: u8) -> Option<String> {
        let text = if self.is(tag) { self.bytes()? } else { &[] };
        String::from_utf8(text.to_vec()).ok()
    }

    fn grant(mut self) -> Option<Grant> {
        let grant = Grant { generation: self.small(0x08)?, index: self.number(0x10)? };
        self.end()?;
        Some(grant)
    }
}
