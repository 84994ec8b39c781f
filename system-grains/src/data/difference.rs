//! The difference of two versions of a grain, down to the fields of their JSON, for people. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::IgnoredAny};

use crate::data::{line, stores::Place};

/// The differences that are described of one grain.
const ITEMS: usize = 200;
/// The bytes that are shown of one value, key or path.
const TEXT_BYTES: usize = 300;
/// Values below this depth are compared as a whole.
const DEPTH: usize = 12;
/// Two lists without duplicates are compared as sets if more elements than this have changed their position.
const MOVES: usize = 8;

/// A state or a row with two values. `None`: it does not exist.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Changed {
    pub(crate) place: Place,
    /// The row's key; `None` for a state.
    pub(crate) row: Option<Bytes>,
    pub(crate) old: Option<Bytes>,
    pub(crate) new: Option<Bytes>,
}

/// One value that differs. Long texts are cut, and end with `…`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Difference {
    /// The name of the state or table.
    pub state: String,
    /// The row's key as an export writes it; empty for a state.
    pub row: String,
    /// Where in the value, as in `.stats.level` or `[2]`; empty for all of it.
    pub path: String,
    /// JSON; `None` if there was no such value.
    pub old: Option<String>,
    /// JSON; `None` if there is no such value afterwards.
    pub new: Option<String>,
    /// Only `state` is given.
    pub is_secret: bool,
}

/// What differs in one grain.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Differences {
    /// The first 200.
    pub items: Vec<Difference>,
    /// How many more there are.
    pub omitted_count: u64,
}

/// The changes of one place must stand together. A secret place gets one item, without keys or values.
pub(crate) fn describe(changes: &[Changed], is_secret: &dyn Fn(&Place) -> bool) -> Differences {
    let mut all = Differences::default();
    for of_place in changes.chunk_by(|a, b| a.place == b.place) {
        let place = &of_place[0].place;
        let named = Difference { state: place.to_string(), ..Difference::default() };
        if is_secret(place) {
            all.add(Difference { is_secret: true, ..named });
            continue;
        }
        for Changed { row, old, new, .. } in of_place {
            let row = row.as_deref().map(|key| cut(&line::row_key(key).1)).unwrap_or_default();
            let [old, new] = [old, new].map(|value| value.as_deref().map(String::from_utf8_lossy));
            all.compare(Difference { row, ..named.clone() }, [old.as_deref(), new.as_deref()], DEPTH);
        }
    }
    all
}

impl Differences {
    /// Adds one item at least: values whose parts are the same differ in their spelling.
    fn compare(&mut self, at: Difference, [old, new]: [Option<&str>; 2], depth: usize) {
        let parts = old.zip(new).filter(|_| depth > 0).and_then(|(old, new)| paired_parts(old, new));
        let (mut parts, is_reordered) = parts.unwrap_or_default();
        parts.retain(|(_, [old, new])| old != new);
        if is_reordered {
            let path = cut(&format!("{} (order)", at.path));
            self.add(Difference { path, old: old.map(cut), new: new.map(cut), ..at.clone() });
        } else if parts.is_empty() {
            return self.add(Difference { old: old.map(cut), new: new.map(cut), ..at });
        }
        for (step, values) in parts {
            self.compare(
                Difference { path: cut(&(at.path.clone() + &step)), ..at.clone() },
                values,
                depth - 1,
            );
        }
    }

    fn add(&mut self, difference: Difference) {
        match self.items.len() < ITEMS {
            true => self.items.push(difference),
            false => self.omitted_count += 1,
        }
    }
}

/// A step of a path, with the old and the new JSON there.
type Pair<'a> = (String, [Option<&'a str>; 2]);

/// The members of two objects by name, or the elements of two lists by position. They stay text, so no number is rounded.
/// Also says whether elements that it leaves out have changed their order.
fn paired_parts<'a>(old: &'a str, new: &'a str) -> Option<(Vec<Pair<'a>>, bool)> {
    if let Some((old, new)) = elements(old).zip(elements(new)) {
        return Some(paired_elements(&old, &new));
    }
    let mut pairs = BTreeMap::<_, [_; 2]>::new();
    for (side, json) in [old, new].into_iter().enumerate() {
        for (name, value) in millet_codec::json::members(json).ok()? {
            pairs.entry(format!(".{name}")).or_default()[side] = Some(value);
        }
    }
    Some((Vec::from_iter(pairs), false))
}

/// A `HashSet` has another order in each process, and a removal moves all later elements. Those that only move are left out.
fn paired_elements<'a>(old: &[&'a str], new: &[&'a str]) -> (Vec<Pair<'a>>, bool) {
    let [in_old, in_new] = [old, new].map(|list| BTreeSet::from_iter(list.iter().copied()));
    let moved = old.iter().enumerate().filter(|(n, one)| in_new.contains(*one) && new.get(*n) != Some(*one));
    let are_sets = in_old.len() == old.len() && in_new.len() == new.len() && moved.count() > MOVES;
    let is_shared = |one: &&str| are_sets && in_old.contains(*one) && in_new.contains(*one);
    let pair = |n: usize| {
        (format!("[{n}]"), [old, new].map(|list| list.get(n).copied().filter(|one| !is_shared(one))))
    };
    let [before, after] = [old, new].map(|list| Vec::from_iter(list.iter().copied().filter(is_shared)));
    ((0..old.len().max(new.len())).map(pair).collect(), before != after)
}

fn elements(list: &str) -> Option<Vec<&str>> {
    let (mut rest, mut elements) = (list.strip_prefix('[')?.strip_suffix(']')?.trim(), Vec::new());
    while !rest.is_empty() {
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (element, after) = rest.split_at(values.byte_offset());
        elements.push(element);
        rest = after.trim_start().trim_start_matches(',').trim_start();
    }
    Some(elements)
}

fn cut(text: &str) -> String {
    let (shown, rest) = text.split_at(text.floor_char_boundary(TEXT_BYTES));
    format!("{shown}{}", if rest.is_empty() { "" } else { "…" })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(name: &str, old: &str, new: &str) -> Changed {
        let [old, new] = [old, new].map(|json| Some(json.to_owned().into()));
        Changed { place: Place::in_default(name), row: None, old, new }
    }

    #[test]
    fn only_the_fields_that_differ_are_shown_and_no_number_is_rounded() {
        let old = r#"{"a":1,"b":[1, "x,]",{"id":36893488147419103232}],"gone":true}"#;
        let new = r#"{"b":[1,"x,]",{"id":36893488147419103233},4],"a":1}"#;
        let found = describe(&[changed("s", old, new), changed("t", "[]", "[ ]")], &|_| false).items;
        assert_eq!(
            Vec::from_iter(found.iter().map(|it| (&*it.path, it.old.as_deref(), it.new.as_deref()))),
            [
                (".b[2].id", Some("36893488147419103232"), Some("36893488147419103233")),
                (".b[3]", None, Some("4")),
                (".gone", Some("true"), None),
                ("", Some("[]"), Some("[ ]")),
            ]
        );
    }

    #[test]
    fn elements_that_have_only_moved_are_one_difference_at_most() {
        let list = |ids: &mut dyn Iterator<Item = u32>| serde_json::to_string(&Vec::from_iter(ids)).unwrap();
        let paths = |new: String| {
            let found = describe(&[changed("s", &list(&mut (0..300)), &new)], &|_| false).items;
            Vec::from_iter(found.into_iter().map(|it| (it.path, it.old.is_some(), it.new.is_some())))
        };
        let hashed = paths(list(&mut (0..301).rev()));
        assert_eq!(hashed, [(" (order)".into(), true, true), ("[0]".into(), false, true)]);
        assert_eq!(paths(list(&mut (1..300))), [("[0]".into(), true, false)]);
        let swapped = paths(list(&mut [1, 0].into_iter().chain(2..300)));
        assert_eq!(swapped, [("[0]".into(), true, true), ("[1]".into(), true, true)]);
    }

    #[test]
    fn a_secret_shows_only_its_name_and_a_long_difference_is_cut() {
        let row = Changed { row: Some("key".into()), ..changed("hashes", "1", "2") };
        let long = serde_json::to_string(&vec!["ä".repeat(TEXT_BYTES); ITEMS]).unwrap();
        let found = describe(&[row.clone(), row, changed("s", "[]", &long)], &|place| place.name == "hashes");
        assert_eq!(
            found.items[0],
            Difference { state: "hashes".into(), is_secret: true, ..Default::default() }
        );
        assert!(found.items[1].new.as_ref().unwrap().ends_with("ä…"));
        assert_eq!((found.items.len(), found.omitted_count), (ITEMS, 1));
    }
}
