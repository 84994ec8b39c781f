//! Members that many objects share. Each is encoded once and compared once, and the objects' snapshots and patches are
//! put together from those bytes.

use std::{cmp::Ordering, ops::Range};

use crate::patch::{
    diff::{Edit, change},
    error::Error,
    from_json::Writer,
    wire::{Kind, put_head},
};

/// Encoded keys with their values. Several may have the same key.
///
/// An object is a list of their numbers, in the order of the keys and with each key once. Methods panic on a number
/// that no member has.
#[derive(Clone, Default)]
pub struct Members {
    writer: Writer,
    spans: Vec<Span>,
}

/// Where a member is among the bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Span {
    /// The key's first eight bytes, which decide most comparisons.
    prefix: u64,
    start: u32,
    key: u32,
    value: u32,
    end: u32,
}

impl Members {
    /// Adds a member, and returns its number.
    ///
    /// # Errors
    /// As [`Value::from_json`](crate::patch::Value::from_json) for one object with all members. Nothing is added then.
    pub fn push(&mut self, key: &str, json: &str) -> Result<u32, Error> {
        let out = &mut self.writer.out;
        let start = out.len();
        put_head(out, Kind::Text, key.len() as u64);
        out.extend(key.as_bytes());
        let value = out.len();
        self.writer.append(json, 1).inspect_err(|_| self.writer.out.truncate(start))?;
        let mut prefix = [0; 8];
        prefix.iter_mut().zip(key.bytes()).for_each(|(to, byte)| *to = byte);
        let [start, key, value, end] =
            [start, value - key.len(), value, self.writer.out.len()].map(|at| at as u32);
        self.spans.push(Span { prefix: u64::from_be_bytes(prefix), start, key, value, end });
        Ok(self.spans.len() as u32 - 1)
    }

    /// Numbers the members in the order of their keys; equal keys keep their order. Returns each one's new number.
    pub fn sort(&mut self) -> Vec<u32> {
        let mut order: Vec<(u64, u32)> = self.spans.iter().map(|span| span.prefix).zip(0..).collect();
        order.sort_unstable_by_key(|(prefix, _)| *prefix);
        for alike in order.chunk_by_mut(|a, b| a.0 == b.0) {
            alike.sort_unstable_by_key(|&(_, number)| (self.key(number), number));
        }
        let mut numbers = vec![0; order.len()];
        order.iter().zip(0..).for_each(|(&(_, old), new)| numbers[old as usize] = new);
        self.spans = order.iter().map(|&(_, old)| self.span(old)).collect();
        numbers
    }

    /// Makes an object of any numbers, after [`Members::sort`]. Of equal keys, the one that was added last stays.
    pub fn select(&self, numbers: &mut Vec<u32>) {
        numbers.sort_unstable();
        numbers.dedup_by(|later, kept| {
            let is_same = self.compare(*kept, self, *later).is_eq();
            if is_same {
                *kept = *later;
            }
            is_same
        });
    }

    /// The memory that they take.
    pub fn bytes(&self) -> usize {
        self.writer.out.len() + size_of_val(&*self.spans)
    }

    /// The size of an object's snapshot, without its head.
    pub fn object_bytes(&self, object: &[u32]) -> usize {
        object.iter().map(|number| self.whole(*number).len()).sum()
    }

    /// An object's snapshot.
    pub fn snapshot(&self, object: &[u32]) -> Vec<u8> {
        let bytes = self.object_bytes(object);
        let mut out = Vec::with_capacity(4 + bytes);
        put_head(&mut out, Kind::Object, bytes as u64);
        object.iter().for_each(|number| out.extend(self.whole(*number)));
        out
    }

    fn span(&self, number: u32) -> Span {
        self.spans[number as usize]
    }

    fn between(&self, start: u32, end: u32) -> &[u8] {
        &self.writer.out[start as usize..end as usize]
    }

    fn key(&self, number: u32) -> &[u8] {
        self.between(self.span(number).key, self.span(number).value)
    }

    fn value(&self, number: u32) -> &[u8] {
        self.between(self.span(number).value, self.span(number).end)
    }

    fn whole(&self, number: u32) -> &[u8] {
        self.between(self.span(number).start, self.span(number).end)
    }

    /// Compares the keys of two members.
    #[inline]
    fn compare(&self, number: u32, others: &Self, other: u32) -> Ordering {
        let (a, b) = (self.span(number), others.span(other));
        a.prefix.cmp(&b.prefix).then_with(|| match (a.value - a.key, b.value - b.key) {
            (a @ ..=8, b @ ..=8) => a.cmp(&b),
            _ => self.key(number).cmp(others.key(other)),
        })
    }
}

impl PartialEq for Members {
    fn eq(&self, other: &Self) -> bool {
        self.writer.out == other.writer.out && self.spans == other.spans
    }
}

/// Remembers how members have changed from one [`Members`] to another. Use a new one for each such pair.
#[derive(Default)]
pub struct Changes {
    /// For each new member: the old one that it was first compared with, and its change, which is empty for equal ones.
    known: Vec<Option<(u32, Range<usize>)>>,
    bytes: Vec<u8>,
    /// A change from any other old member.
    other: Vec<u8>,
}

impl Changes {
    /// The patch from one object to another, or `None` if they are equal.
    pub fn patch(
        &mut self,
        (old, mut before): (&Members, &[u32]),
        (new, after): (&Members, &[u32]),
    ) -> Option<Vec<u8>> {
        self.known.resize(new.spans.len(), None);
        let mut out = Vec::with_capacity(16 + 8 * after.len());
        let mut edit = Edit::new(&mut out);
        for &to in after {
            loop {
                match before.first().map(|&from| (old.compare(from, new, to), from)) {
                    Some((Ordering::Less, _)) => edit.add(Kind::Remove),
                    Some((Ordering::Equal, from)) => {
                        before = &before[1..];
                        break edit.known_change(self.of((old, from), (new, to)));
                    }
                    Some((Ordering::Greater, _)) | None => break edit.insert(new.whole(to)),
                }
                before = &before[1..];
            }
        }
        before.iter().for_each(|_| edit.add(Kind::Remove));
        edit.finish(0);
        // An edit without steps is one byte.
        (out.len() > 1).then(|| if out.len() > new.object_bytes(after) { new.snapshot(after) } else { out })
    }

    fn of(&mut self, (old, from): (&Members, u32), (new, to): (&Members, u32)) -> &[u8] {
        let write = |out: &mut Vec<u8>| {
            let (start, old, new) = (out.len(), old.value(from), new.value(to));
            if old != new {
                change(old, new, out).expect("a member's bytes are valid");
            }
            start..out.len()
        };
        let (first, range) = self.known[to as usize].get_or_insert_with(|| (from, write(&mut self.bytes)));
        if *first == from {
            return &self.bytes[range.clone()];
        }
        self.other.clear();
        write(&mut self.other);
        &self.other
    }
}
