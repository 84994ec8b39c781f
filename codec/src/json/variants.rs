//! Finds stored variants that a type does not know, and reads as its `#[serde(other)]`.
//!
//! serde does not say when it does that. But the type then writes another text than the stored one, and reads the same
//! value if that text is replaced by nonsense.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    ops::Range,
};

use crate::json::{
    ensure_stack,
    raw::{Inside, Node},
    scan::Cursor,
};

/// So many different texts are tried, each with one more reading of the value. The rest are tried together.
const TRIED: usize = 32;
pub(crate) const NONSENSE: &str = "\"millet.unknown\"";

/// The occurrences of a string: the offset of its node, and its own byte range.
type Places = Vec<(usize, Range<usize>)>;
pub(crate) type Suspects<'a> = BTreeMap<&'a str, Places>;

/// The name of an unknown variant for each node of `stored` that has one, by the node's start. Also what to report as
/// dropped if there may be more.
pub(crate) fn unknown(
    json: &str,
    stored: &Node<'_>,
    known: &Node<'_>,
    reads_the_same: &dyn Fn(&str) -> bool,
) -> (HashMap<usize, String>, BTreeSet<String>) {
    let mut suspects = Suspects::new();
    compare(stored, known, &mut suspects);
    if suspects.len() > TRIED {
        // The texts of a set have only moved.
        let (written, last_tried) = (all_texts(known.text), suspects.keys().nth(TRIED - 1).copied());
        suspects.retain(|text, _| Some(*text) <= last_tried || !written.contains(text));
    }
    let (found, is_complete) = confirmed(json, suspects, NONSENSE, reads_the_same);
    (
        found,
        BTreeSet::from_iter(
            (!is_complete).then(|| format!("(any variants among more than {TRIED} changed texts)")),
        ),
    )
}

/// The `suspects` that mean the same as `nonsense`, by their nodes, and whether all were decided.
pub(crate) fn confirmed(
    json: &str,
    suspects: Suspects<'_>,
    nonsense: &str,
    reads_the_same: &dyn Fn(&str) -> bool,
) -> (HashMap<usize, String>, bool) {
    let (suspects, mut found) = (Vec::from_iter(suspects), HashMap::new());
    let mut confirm = |group: &[(&str, Places)]| {
        let mut all = Vec::from_iter(group.iter().flat_map(|(_, places)| places).map(|(_, bytes)| bytes));
        all.sort_unstable_by_key(|bytes| bytes.start);
        let (mut spoiled, mut from) = (String::new(), 0);
        for bytes in all {
            spoiled.extend([&json[from..bytes.start], nonsense]);
            from = bytes.end;
        }
        if !reads_the_same(&(spoiled + &json[from..])) {
            return false;
        }
        for (text, places) in group {
            let name: String = text.trim_matches('"').chars().take(80).collect();
            found.extend(places.iter().map(|(node, _)| (*node, name.clone())));
        }
        true
    };
    let (first, rest) = suspects.split_at(suspects.len().min(TRIED));
    first.chunks(1).for_each(|one| _ = confirm(one));
    let is_complete = rest.is_empty() || confirm(rest);
    (found, is_complete)
}

fn compare<'a>(stored: &Node<'a>, known: &Node<'_>, suspects: &mut Suspects<'a>) {
    match (&stored.inside, &known.inside) {
        _ if stored.fingerprint == known.fingerprint => {}
        (Inside::Object(members), Inside::Object(_)) => {
            let known = known.by_name();
            for (stored, known) in members.iter().filter_map(|m| Some((&m.value, known.get(&*m.name)?))) {
                ensure_stack(0, || compare(stored, known, suspects));
            }
        }
        (Inside::List(items), Inside::List(known)) => {
            items
                .iter()
                .zip(known)
                .for_each(|(item, known)| ensure_stack(0, || compare(item, known, suspects)));
        }
        (Inside::Leaf, Inside::Leaf) => suspect(stored, &all_texts(known.text), suspects),
        _ => {}
    }
}

/// Adds the texts of `stored` that are not `written`.
pub(crate) fn suspect<'a>(stored: &Node<'a>, written: &HashSet<&str>, suspects: &mut Suspects<'a>) {
    for Range { start, end } in texts(stored.text) {
        let text = &stored.text[start..end];
        if !written.contains(text) {
            suspects.entry(text).or_default().push((stored.at, stored.at + start..stored.at + end));
        }
    }
}

pub(crate) fn all_texts(json: &str) -> HashSet<&str> {
    texts(json).map(|bytes| &json[bytes]).collect()
}

/// Where the texts of a value stand, with their quotes.
pub(crate) fn texts(json: &str) -> impl Iterator<Item = Range<usize>> {
    let mut cursor = Cursor::new(json);
    std::iter::from_fn(move || {
        cursor.at += json[cursor.at..].find('"')?;
        let start = cursor.at;
        cursor.skip().ok().map(|()| start..cursor.at)
    })
}
