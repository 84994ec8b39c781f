//! Finds stored variants that a type does not know, and reads as its `#[serde(other)]`.
//!
//! serde does not say when it does that. But the type then writes another text than the stored one, and reads the same
//! value if that text is replaced by nonsense.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    ops::Range,
};

use crate::{
    raw::{Inside, Node},
    roomy,
    scan::Cursor,
};

/// So many different texts are tried, each with one more reading of the value.
const TRIED: usize = 32;
const NONSENSE: &str = "\"millet.unknown\"";

/// Where each text stands: the start of its node, and its own bytes.
type Suspects<'a> = BTreeMap<&'a str, Vec<(usize, Range<usize>)>>;

/// The name of an unknown variant for each node of `stored` that has one, by the node's start.
pub(crate) fn unknown(
    json: &str,
    stored: &Node<'_>,
    known: &Node<'_>,
    reads_the_same: &dyn Fn(&str) -> bool,
) -> HashMap<usize, String> {
    let (mut suspects, mut found) = (Suspects::new(), HashMap::new());
    compare(stored, known, &mut suspects);
    for (text, places) in suspects.into_iter().take(TRIED) {
        let (mut spoiled, mut from) = (String::new(), 0);
        for (_, bytes) in &places {
            spoiled.extend([&json[from..bytes.start], NONSENSE]);
            from = bytes.end;
        }
        if reads_the_same(&(spoiled + &json[from..])) {
            let name: String = text.trim_matches('"').chars().take(80).collect();
            found.extend(places.into_iter().map(|(node, _)| (node, name.clone())));
        }
    }
    found
}

fn compare<'a>(stored: &Node<'a>, known: &Node<'_>, suspects: &mut Suspects<'a>) {
    match (&stored.inside, &known.inside) {
        _ if stored.print == known.print => {}
        (Inside::Object(members), Inside::Object(_)) => {
            let known = known.by_name();
            for (stored, known) in members.iter().filter_map(|m| Some((&m.value, known.get(&*m.name)?))) {
                roomy(0, || compare(stored, known, suspects));
            }
        }
        (Inside::List(items), Inside::List(known)) => {
            items.iter().zip(known).for_each(|(item, known)| roomy(0, || compare(item, known, suspects)));
        }
        (Inside::Nothing, Inside::Nothing) => {
            let written: HashSet<_> = texts(known.text).map(|bytes| &known.text[bytes]).collect();
            for Range { start, end } in texts(stored.text) {
                let text = &stored.text[start..end];
                if !written.contains(text) {
                    suspects.entry(text).or_default().push((stored.at, stored.at + start..stored.at + end));
                }
            }
        }
        _ => {}
    }
}

/// Where the texts of a value stand, with their quotes.
fn texts(json: &str) -> impl Iterator<Item = Range<usize>> {
    let mut cursor = Cursor::new(json);
    std::iter::from_fn(move || {
        cursor.at += json[cursor.at..].find('"')?;
        let start = cursor.at;
        cursor.skip().ok().map(|()| start..cursor.at)
    })
}
