//! Whatever an older build does to a list between its saves: no item gets what was unknown of another.

use millet_codec::json::{load, save};
use proptest::prelude::*;
use serde::{Deserialize, Serialize};

/// As the older build has it.
#[derive(Serialize, Deserialize, Clone, PartialEq, Debug)]
struct Item {
    kind: u8,
    count: u8,
}

/// As the newer build does; `None`: it was dropped.
#[derive(Serialize, Deserialize, Debug)]
struct Whole {
    kind: u8,
    count: u8,
    note: Option<usize>,
}

#[derive(Clone, Debug)]
enum Change {
    Insert(usize, u8, u8),
    Remove(usize),
    Kind(usize, u8),
    Count(usize, u8),
    Swap(usize, usize),
}

fn change() -> impl Strategy<Value = Change> {
    let (at, small) = (0..6usize, 0..4u8);
    prop_oneof![
        (at.clone(), small.clone(), small.clone())
            .prop_map(|(at, kind, count)| Change::Insert(at, kind, count)),
        at.clone().prop_map(Change::Remove),
        (at.clone(), small.clone()).prop_map(|(at, kind)| Change::Kind(at, kind)),
        (at.clone(), small).prop_map(|(at, count)| Change::Count(at, count)),
        (at.clone(), at).prop_map(|(a, b)| Change::Swap(a, b)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]

    #[test]
    fn an_item_has_its_own_unknown_fields_or_none(
        stored in prop::collection::vec((0..4u8, 0..4u8), 0..6),
        changes in prop::collection::vec(change(), 1..8),
    ) {
        let whole = |(note, &(kind, count)): (usize, &(u8, u8))| Whole { kind, count, note: Some(note) };
        let json = serde_json::to_string(&stored.iter().enumerate().map(whole).collect::<Vec<_>>()).expect("JSON");
        let mut loaded = load::<Vec<Item>>(json.as_bytes()).expect("readable");
        let mut notes: Vec<Option<usize>> = (0..stored.len()).map(Some).collect();
        for change in changes {
            let items = &mut loaded.value;
            let there = |at: usize| at < notes.len();
            match change {
                Change::Insert(at, kind, count) if at <= items.len() => {
                    items.insert(at, Item { kind, count });
                    notes.insert(at, None);
                }
                Change::Remove(at) if there(at) => {
                    items.remove(at);
                    notes.remove(at);
                }
                Change::Kind(at, kind) if there(at) => items[at].kind = kind,
                Change::Count(at, count) if there(at) => items[at].count = count,
                // Two that look the same cannot be told apart.
                Change::Swap(a, b) if there(a) && there(b) && items[a] != items[b] => {
                    items.swap(a, b);
                    notes.swap(a, b);
                }
                _ => {}
            }
            let saved = save(&loaded.value, loaded.kept.as_ref()).expect("saved");
            let found: Vec<Whole> = serde_json::from_str(&saved.json).expect("readable");
            for (item, note) in found.iter().zip(&mut notes) {
                prop_assert!(item.note.is_none() || item.note == *note, "{:?}: {}", notes, saved.json);
                *note = item.note;
            }
            loaded.kept = saved.kept;
        }
    }
}
