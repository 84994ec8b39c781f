//! The users and positions of 128 consecutive slots, and the text in which buckets and journal store numbers. Pure.

use super::tree::Position;

/// A new user rewrites so many. Their ids, of up to 255 bytes, must fit into 64 KiB.
pub(super) const BUCKET_SLOTS: usize = 128;
/// Of a slot that is free, or whose user is in the tree. No entry has it, because updates count from 1.
pub(super) const UNRANKED: Position = (0, 0);
/// The longest record of a bucket.
const RECORD_BYTES: usize = 28;
/// Numbers have the base 32, and begin with their lowest digit. JSON escapes none of the 64 characters.
const DIGIT_BITS: u32 = 5;
const BASE: u8 = 1 << DIGIT_BITS;
/// The zero of a digit that another follows.
const INNER_ZERO: u8 = b']';
/// The zero of a number's last digit.
const LAST_ZERO: u8 = b'0';
/// JSON needs up to so many bytes for one byte of a text.
const ESCAPE_BYTES: usize = 6;

pub(super) struct Bucket {
    /// All ids, one after another. That of a free slot is empty.
    users: String,
    slots: Box<Slots>,
}

struct Slots {
    /// Where each id begins, and where the last one ends.
    offsets: [u16; BUCKET_SLOTS + 1],
    positions: [Position; BUCKET_SLOTS],
}

impl Default for Bucket {
    fn default() -> Self {
        let slots = Slots { offsets: [0; BUCKET_SLOTS + 1], positions: [UNRANKED; BUCKET_SLOTS] };
        Self { users: String::new(), slots: Box::new(slots) }
    }
}

impl Bucket {
    /// `None` if [`encode`](Self::encode) has not written these texts.
    pub fn decode(users: String, slots: &str) -> Option<Self> {
        let (mut bucket, mut records, mut end) = (Self { users, ..Self::default() }, records(slots), 0_u16);
        for at in 0..BUCKET_SLOTS {
            let (length, position) = records.next().unwrap_or(Some((0, UNRANKED)))?;
            end += u16::from(u8::try_from(length).ok()?);
            bucket.users.is_char_boundary(end.into()).then_some(())?;
            (bucket.slots.offsets[at + 1], bucket.slots.positions[at]) = (end, position);
        }
        (records.next().is_none() && usize::from(end) == bucket.users.len()).then_some(bucket)
    }

    /// The ids, and for each slot up to the last in use a record with the length of its id.
    pub fn encode(&self) -> (String, String) {
        let used = self.slots.offsets.partition_point(|offset| usize::from(*offset) < self.users.len());
        let mut slots = String::with_capacity(used * RECORD_BYTES);
        (0..used).for_each(|at| push_record(&mut slots, self.user(at).len() as u32, self.position(at)));
        (self.users.clone(), slots)
    }

    /// Its two texts take no more as JSON.
    pub fn max_stored_bytes(&self) -> usize {
        self.users.len() * ESCAPE_BYTES + BUCKET_SLOTS * RECORD_BYTES
    }

    #[inline]
    pub fn user(&self, at: usize) -> &str {
        &self.users[usize::from(self.slots.offsets[at])..usize::from(self.slots.offsets[at + 1])]
    }

    pub fn set_user(&mut self, at: usize, user: &str) {
        let (start, end) = (self.slots.offsets[at], self.slots.offsets[at + 1]);
        self.users.replace_range(usize::from(start)..usize::from(end), user);
        for offset in &mut self.slots.offsets[at + 1..] {
            *offset = *offset - (end - start) + user.len() as u16;
        }
        if !self.user(BUCKET_SLOTS - 1).is_empty() {
            // A copy, since an allocator may keep the whole block of a text that shrinks.
            self.users = String::from(self.users.as_str());
        }
    }

    pub fn position(&self, at: usize) -> Position {
        self.slots.positions[at]
    }

    pub fn set_position(&mut self, at: usize, position: Position) {
        self.slots.positions[at] = position;
    }
}

/// Appends a record of three numbers. The score has its sign in the lowest bit (zigzag), so a small one is short.
pub(super) fn push_record(text: &mut String, number: u32, (score, update): Position) {
    for mut rest in [number.into(), ((score << 1) ^ (score >> 63)).cast_unsigned(), update] {
        while rest >= u64::from(BASE) {
            text.push(char::from(INNER_ZERO + rest as u8 % BASE));
            rest >>= DIGIT_BITS;
        }
        text.push(char::from(LAST_ZERO + rest as u8));
    }
}

/// The records of a text, with `None` for a malformed one.
pub(super) fn records(text: &str) -> impl Iterator<Item = Option<(u32, Position)>> {
    let mut rest = text.as_bytes();
    std::iter::from_fn(move || (!rest.is_empty()).then(|| take_record(&mut rest)))
}

#[inline(always)]
fn take_record(rest: &mut &[u8]) -> Option<(u32, Position)> {
    let (number, score, update) = (take_number(rest)?, take_number(rest)?, take_number(rest)?);
    Some((number.try_into().ok()?, ((score >> 1).cast_signed() ^ -(score & 1).cast_signed(), update)))
}

#[inline(always)]
fn take_number(rest: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for place in 0..u64::BITS.div_ceil(DIGIT_BITS) {
        let (byte, weight) = (rest.split_off_first()?, 1 << (place * DIGIT_BITS));
        let inner = byte.wrapping_sub(INNER_ZERO);
        if inner >= BASE {
            let last = Some(byte.wrapping_sub(LAST_ZERO)).filter(|last| *last < BASE)?;
            return Some(number | u64::from(last).checked_mul(weight)?);
        }
        number |= u64::from(inner).wrapping_mul(weight);
    }
    None
}
