//! Finds the skipped fields in what serde buffers: flattened structs, and enums with `tag` or `untagged`.
//!
//! serde does not report them. But the value then has another encoded length than its message, which is cheap to see.
//! Only then are both compared. A member that the value lacks was skipped if nonsense in its place changes nothing.

use std::{borrow::Cow, collections::BTreeMap};

use super::{Written, depth};
use crate::json::{Error, skips, travel};

/// So many names are tried, each with one more reading of the message. Further ones count as skipped.
const TRIED: usize = 4;
/// Each level passes over its bytes once more.
const COMPARED_LEVELS: usize = 32;
/// `[[true,[[-1]]]]`, which fits no ordinary type.
const NONSENSE: &[u8] = b"\x91\x92\xc3\x91\x91\xff";
const NIL: &[u8] = b"\xc0";

/// The values of each name, in the order of the message.
type Suspects<'a> = BTreeMap<&'a str, Vec<&'a [u8]>>;

/// `known` is the value of `sent`, written again. `rewrite` reads another message, and writes its value.
pub(super) fn check(sent: &[u8], known: Result<Written, Error>, rewrite: &dyn Fn(&[u8]) -> Option<Written>) {
    let mark = if travel::is_packed(sent) { travel::MARK_BYTES } else { 0 };
    if let Ok(Written { bytes: known, .. }) = known
        && known.len() != sent.len() - mark
    {
        note_unknown(sent, &known, &|other| rewrite(other).is_some_and(|it| it.bytes.len() == known.len()));
    }
}

fn note_unknown(sent: &[u8], known: &[u8], reads_the_same: &dyn Fn(&[u8]) -> bool) {
    let mut suspects = Suspects::new();
    compare(sent, known, COMPARED_LEVELS, &mut suspects);
    for (tried, (name, values)) in suspects.into_iter().enumerate() {
        if tried >= TRIED || reads_the_same(&spoiled(sent, &values)) {
            skips::note(name);
        }
    }
}

/// The message with nonsense for these parts of it.
fn spoiled(message: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    let (mut kept, mut from) = (Vec::new(), 0);
    for part in parts {
        let at = part.as_ptr().addr() - message.as_ptr().addr();
        kept.push(&message[from..at]);
        from = at + part.len();
    }
    kept.push(&message[from..]);
    kept.join(NONSENSE)
}

/// Adds the members of `sent` that `known` does not have.
fn compare<'a>(sent: &'a [u8], known: &[u8], levels: usize, suspects: &mut Suspects<'a>) {
    let is_map = |value: &[u8]| matches!(value, [0x80..=0x8f | 0xde | 0xdf, ..]);
    if levels == 0 || sent == known || is_map(sent) != is_map(known) {
        return;
    }
    if !is_map(sent) {
        return inside(sent)
            .zip(inside(known))
            .for_each(|(sent, known)| compare(sent, known, levels - 1, suspects));
    }
    let has_fields = inside(known).next().is_none_or(|key| text(key).is_some());
    let known = BTreeMap::from_iter(members(known).map(|(key, value)| (as_in_json(key), value)));
    for (key, value) in members(sent).filter(|(_, value)| *value != NIL) {
        if let Some(known) = known.get(&*as_in_json(key)) {
            compare(value, known, levels - 1, suspects);
        } else if let Some(name) = text(key).filter(|_| has_fields).and_then(|name| str::from_utf8(name).ok())
        {
            suspects.entry(name).or_default().push(value);
        }
    }
}

/// A caller by JSON sends the key 7 as "7".
fn as_in_json(key: &[u8]) -> Cow<'_, [u8]> {
    let number = || rmp_serde::from_slice::<i128>(key).ok().map(|n| n.to_string().into_bytes().into());
    text(key).map(Cow::from).or_else(number).unwrap_or(key.into())
}

fn text(value: &[u8]) -> Option<&[u8]> {
    match value {
        [0xa0..=0xbf, text @ ..] | [0xd9, _, text @ ..] => Some(text),
        _ => None,
    }
}

fn members(map: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut parts = inside(map);
    std::iter::from_fn(move || parts.next().zip(parts.next()))
}

/// The items of a list, or the keys and values of a map.
fn inside(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    (0..depth::next(&mut bytes).unwrap_or(0)).map_while(move |_| {
        let (start, mut left) = (bytes, 1);
        while left > 0 {
            left = left - 1 + depth::next(&mut bytes)?;
        }
        Some(&start[..start.len() - bytes.len()])
    })
}
