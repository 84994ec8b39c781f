//! An untyped JSON tree that borrows its text, with offsets and fingerprints, and the comparison of two trees.

use std::{borrow::Cow, collections::HashMap};

use crate::json::{Error, LEVELS, ensure_stack, error, scan::Cursor, shape::hash};

/// A value in a JSON document.
pub(crate) struct Node<'a> {
    /// Its byte offset.
    pub at: usize,
    pub text: &'a str,
    /// A hash of the value. The order of an object's members does not count.
    pub fingerprint: u64,
    pub inside: Inside<'a>,
}

pub(crate) enum Inside<'a> {
    Object(Vec<Member<'a>>),
    List(Vec<Node<'a>>),
    /// A scalar, or a list without objects (see `is_plain`).
    Leaf,
}

pub(crate) struct Member<'a> {
    pub name: Cow<'a, str>,
    /// The name as it is written, with its colon.
    pub head: &'a str,
    pub value: Node<'a>,
}

impl<'a> Node<'a> {
    /// The values in an object or a list.
    pub fn children(&self) -> impl Iterator<Item = &Node<'a>> {
        let (members, items) = match &self.inside {
            Inside::Object(members) => (&members[..], &[][..]),
            Inside::List(items) => (&[][..], &items[..]),
            Inside::Leaf => (&[][..], &[][..]),
        };
        members.iter().map(|member| &member.value).chain(items)
    }

    /// The `fingerprint` of an object's member, unless it is null.
    pub fn fingerprint_of(&self, name: &str) -> Option<u64> {
        let Inside::Object(members) = &self.inside else { return None };
        members.iter().find(|m| m.name == name && m.value.text != "null").map(|m| m.value.fingerprint)
    }

    /// The members of an object, by name.
    pub fn by_name(&self) -> HashMap<&str, &Node<'a>> {
        match &self.inside {
            Inside::Object(members) => members.iter().map(|m| (&*m.name, &m.value)).collect(),
            Inside::List(_) | Inside::Leaf => HashMap::new(),
        }
    }
}

/// Parses a document into a tree.
pub(crate) fn parse(text: &str) -> Result<Node<'_>, Error> {
    let mut cursor = Cursor::new(text);
    let root = node(&mut cursor, LEVELS)?;
    cursor.end()?;
    Ok(root)
}

fn node<'a>(cursor: &mut Cursor<'a>, levels: usize) -> Result<Node<'a>, Error> {
    let opens = cursor.peek()?;
    let at = cursor.at;
    let inside = match opens {
        b'{' | b'[' if levels == 0 => {
            return Err(cursor.syntax_error("too many lists and objects in one another"));
        }
        b'{' => Inside::Object(many(cursor, b'}', |cursor| {
            cursor.peek()?;
            let start = cursor.at;
            let name = cursor.key()?;
            let head = &cursor.text[start..cursor.at];
            Ok(Member { name, head, value: ensure_stack(levels, || node(cursor, levels - 1))? })
        })?),
        b'[' if is_plain(*cursor)? => {
            cursor.skip()?;
            Inside::Leaf
        }
        b'[' => Inside::List(many(cursor, b']', |cursor| ensure_stack(levels, || node(cursor, levels - 1)))?),
        _ => {
            cursor.skip()?;
            Inside::Leaf
        }
    };
    let text = &cursor.text[at..cursor.at];
    let fingerprint = match &inside {
        Inside::Object(members) => hash(
            &members.iter().fold(0u64, |sum, m| sum.wrapping_add(hash(&(&*m.name, m.value.fingerprint)))),
        ),
        Inside::List(items) => hash(&items.iter().map(|item| item.fingerprint).collect::<Vec<_>>()),
        Inside::Leaf => hash(text),
    };
    Ok(Node { at, text, fingerprint, inside })
}

/// Whether a list holds no object: a node for each of a million numbers would take 50 times their length.
fn is_plain(mut list: Cursor<'_>) -> Result<bool, Error> {
    let start = list.at;
    list.at += 1;
    if matches!(list.peek()?, b'{' | b'[') {
        return Ok(false);
    }
    list.at = start;
    list.skip()?;
    Ok(!list.text[start..list.at].contains('{'))
}

fn many<'a, T>(
    cursor: &mut Cursor<'a>,
    closes: u8,
    mut one: impl FnMut(&mut Cursor<'a>) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    cursor.at += 1;
    let mut all = Vec::new();
    while !cursor.take(closes)? {
        if !all.is_empty() {
            cursor.need(b',')?;
        }
        all.push(one(cursor)?);
    }
    Ok(all)
}

/// The members of the one object that a text is, as they are written.
pub(crate) fn members(text: &str) -> Result<Vec<(String, &str)>, Error> {
    let mut cursor = Cursor::new(text);
    if cursor.peek()? != b'{' {
        let found = crate::json::error::text(&text[cursor.at..]);
        return Err(Error::new(format!("expected an object, found {found}")));
    }
    let members = many(&mut cursor, b'}', |cursor| {
        let name = cursor.key()?.into_owned();
        cursor.peek()?;
        let start = cursor.at;
        cursor.skip()?;
        Ok((name, &cursor.text[start..cursor.at]))
    })?;
    cursor.end()?;
    Ok(members)
}

/// The items of the one list that a text is, as they are written.
pub(crate) fn items(text: &str) -> Result<Vec<&str>, Error> {
    many(&mut Cursor::new(text), b']', |cursor| {
        cursor.peek()?;
        let start = cursor.at;
        cursor.skip()?;
        Ok(&cursor.text[start..cursor.at])
    })
}

/// The members of the object at `cursor` that are not among `known`, by name.
pub(crate) fn others(mut cursor: Cursor<'_>, known: &[&str]) -> Vec<String> {
    let mut others = Vec::new();
    let ended = many(&mut cursor, b'}', |cursor| {
        let name = cursor.key()?;
        if !known.contains(&&*name) {
            others.push(name.into_owned());
        }
        cursor.skip()
    });
    // After a syntax error, the names found so far are still reported.
    drop(ended);
    others
}

/// The first place where two texts differ, and how; members may have another order.
pub(crate) fn difference(written: &Node<'_>, read: &Node<'_>) -> Option<Error> {
    if written.text == read.text {
        return None;
    }
    match (&written.inside, &read.inside) {
        (Inside::Object(members), Inside::Object(others)) => {
            let (names, found) = (written.by_name(), read.by_name());
            let differs = members.iter().find_map(|member| match found.get(&*member.name) {
                Some(other) => {
                    ensure_stack(0, || difference(&member.value, other)).map(|e| e.in_member(&member.name))
                }
                None => {
                    Some(Error::new("is written, and not there when it is read back").in_member(&member.name))
                }
            });
            differs.or_else(|| {
                let added = others.iter().find(|m| !names.contains_key(&*m.name))?;
                let what = format!("is not written, and read back as {}", short(added.value.text));
                Some(Error::new(what).in_member(&added.name))
            })
        }
        (Inside::List(items), Inside::List(others)) if items.len() == others.len() => {
            let mut pairs = items.iter().zip(others).enumerate();
            pairs.find_map(|(at, (item, other))| {
                ensure_stack(0, || difference(item, other)).map(|e| e.in_item(at))
            })
        }
        _ => {
            let (written, read) = (short(written.text), short(read.text));
            Some(Error::new(format!("is written as {written} and read back as {read}")))
        }
    }
}

/// Whether two leaves stand for the same value. Numbers have several forms, a set lists its items in any order, and a
/// stored null takes its default.
pub(crate) fn same(stored: &str, known: &str) -> bool {
    let text = |json| Cursor::new(json).string().ok();
    let sorted = |list: &str| {
        let mut items: Vec<String> =
            list.trim_matches(['[', ']']).split(',').map(|item| item.trim().to_owned()).collect();
        items.sort_unstable();
        items
    };
    let real = |n: &str| if n.contains(['.', 'e', 'E']) { n.parse::<f32>().ok() } else { None };
    stored == known
        || match (stored.as_bytes(), known.as_bytes()) {
            ([b'n', ..], _) => true,
            ([b'"', ..], [b'"', ..]) => text(stored) == text(known),
            ([b'[', ..], [b'[', ..]) => sorted(stored) == sorted(known),
            _ => real(stored).is_some_and(|n| real(known) == Some(n)),
        }
}

fn short(json: &str) -> String {
    if json.len() <= 60 { json.to_owned() } else { error::text(json) }
}
