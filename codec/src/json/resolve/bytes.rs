//! Finds out which texts stand for bytes, where serde buffers a value before it knows the type.
//!
//! A type of bytes does not refuse base64: it takes the letters. But it also takes a list of numbers, and a text does
//! not. So a probe reads the JSON with a list in place of the text, and sees whether its item is refused as a `u8`.

use std::{collections::BTreeMap, iter::once};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde::de::{Visitor, value::SeqDeserializer};

use super::{Attempt, Guess, candidates};
use crate::json::{
    Error,
    mismatch::{self, Mismatch},
};

/// The texts that are read as numbers and as lists, by their sorted addresses.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Lists<'a> {
    pub numbers: &'a [usize],
    pub texts: &'a [usize],
    /// Each list has one `char`, which no JSON has, in place of the bytes.
    pub is_probe: bool,
}

impl Lists<'_> {
    pub fn has(&self, text: &str) -> bool {
        self.texts.binary_search(&text.as_ptr().addr()).is_ok()
    }

    pub fn visit<'de, V: Visitor<'de>>(&self, text: &str, visitor: V) -> Result<V::Value, Error> {
        if self.is_probe {
            visitor.visit_seq(SeqDeserializer::new(once('?')))
        } else {
            visitor.visit_seq(SeqDeserializer::new(decoded(text)?.into_iter()))
        }
    }
}

pub(crate) fn decoded(text: &str) -> Result<Vec<u8>, Error> {
    BASE64_STANDARD.decode(text).map_err(|e| Error::new(format!("expected bytes as base64: {e}")))
}

/// Follows a read that has succeeded with these `numbers`. Reads once more if it finds bytes within so many `probes`.
pub(super) fn convert(
    texts: &[&str],
    numbers: &[usize],
    probes: usize,
    attempt: Attempt<'_>,
) -> Result<(), Error> {
    let mut found = candidates::base64(texts);
    found.retain(|(address, _)| numbers.binary_search(address).is_err());
    let probe = |attempt: Attempt<'_>, texts: &[usize]| {
        mismatch::during(|| attempt(Guess::Listed(&Lists { numbers, texts, is_probe: true })))
    };
    // One read settles a type that takes anything, however many texts it has.
    if found.len() > 2
        && let (Ok(()), mismatches) =
            probe(attempt, &Vec::from_iter(found.iter().map(|(address, _)| *address)))
        && mismatches.is_empty()
    {
        return Ok(());
    }
    let mut fields = BTreeMap::<_, Field>::new();
    // The fields take turns.
    let mut turns = Vec::from_iter(found.into_iter().map(|(address, id)| {
        let texts = &mut fields.entry(id).or_default().texts;
        texts.push(address);
        (texts.len(), address, id)
    }));
    turns.sort_unstable();
    for (_, address, id) in turns.into_iter().take(probes) {
        let (_, mismatches) = probe(attempt, &[address]);
        let field = fields.entry(id).or_default();
        field.probe_count += 1;
        // A refused list may be another one of the JSON, so a value that no JSON has tells whether this place takes text.
        let mut takes_text = || {
            mismatch::during(|| attempt(Guess::Spoiled(numbers, address))).1.contains(&Mismatch::BytesForText)
        };
        if mismatches.contains(&Mismatch::CharForByte)
            && !(mismatches.contains(&Mismatch::List { wants_text: true }) && takes_text())
        {
            field.bytes.push(address);
        }
    }
    if fields.values().all(|field| field.bytes.is_empty()) {
        return Ok(());
    }
    let bytes: Option<Vec<_>> = fields.values().map(Field::all_bytes).collect();
    let unclear = "too many bytes are written as base64 beside text that looks like it; send fewer at once, or lists of numbers";
    let mut texts = bytes.ok_or_else(|| Error::new(unclear))?.concat();
    texts.sort_unstable();
    attempt(Guess::Listed(&Lists { numbers, texts: &texts, is_probe: false }))
}

/// The addresses of the texts under one path of names.
#[derive(Default)]
struct Field {
    texts: Vec<usize>,
    probe_count: usize,
    /// Those that a probe has found to be bytes.
    bytes: Vec<usize>,
}

impl Field {
    /// Texts without a probe follow the others, if those agree.
    fn all_bytes(&self) -> Option<&[usize]> {
        match self.probe_count {
            0 => None,
            count if count == self.texts.len() || self.bytes.is_empty() => Some(&self.bytes),
            count => (count == self.bytes.len()).then_some(&self.texts),
        }
    }
}
