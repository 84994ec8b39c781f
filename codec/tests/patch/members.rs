//! Objects that share members have the snapshots and patches of the same objects as plain values.

use millet_codec::patch::{Changes, Error, MAX_BYTES, Members, Value};
use serde_json::{Map, json};

use crate::patch::{random::Random, sent};

/// Some are equal in their first eight bytes, or would be if those were filled up with zeros.
const KEYS: [&str; 9] = ["", "\0", "9", "10", "é", "entity 1", "entity 1\0", "entity 10", "entity 11"];

/// Members with repeated keys, and four objects of them.
fn objects(random: &mut Random) -> (Members, Vec<(Vec<u32>, Value)>) {
    let (mut members, mut objects) = (Members::default(), vec![(Vec::<u32>::new(), Map::new()); 4]);
    for _ in 0..random.below(24) {
        let (key, value) = (KEYS[random.below(KEYS.len())], json!({ "name": "Ada", "x": random.below(2) }));
        let number = members.push(key, &value.to_string()).expect("JSON");
        assert!(members.push(key, r#"{"b":[{"a":1,"#).is_err());
        for (numbers, map) in objects.iter_mut().filter(|_| random.below(3) > 0) {
            numbers.insert(0, number);
            map.insert(key.into(), value.clone());
        }
    }
    let sorted = members.sort();
    let objects = Vec::from_iter(objects.into_iter().map(|(numbers, map)| {
        let mut object = Vec::from_iter(numbers.iter().map(|number| sorted[*number as usize]));
        members.select(&mut object);
        (object, sent(&map))
    }));
    (members, objects)
}

#[test]
fn shared_members_make_the_same_values_as_whole_objects() {
    let mut random = Random(1);
    for _ in 0..500 {
        let ((old, before), (new, after)) = (objects(&mut random), objects(&mut random));
        let mut changes = Changes::default();
        for ((from, old_value), (to, new_value)) in before.iter().zip(&after) {
            assert_eq!(new.snapshot(to), new_value.snapshot());
            let patch = changes.patch((&old, &from[..]), (&new, &to[..]));
            assert_eq!(patch.is_none(), old_value == new_value);
            if let Some(patch) = patch {
                assert_eq!(old_value.apply(&patch).as_ref(), Ok(new_value));
                // The head of a snapshot is not counted when the two are compared.
                assert!(patch.len() <= old_value.diff(new_value).unwrap().len() + 1);
            }
        }
    }
}

#[test]
fn members_have_the_limits_of_one_object() {
    let (mut members, half) = (Members::default(), "a".repeat(MAX_BYTES / 2));
    assert_eq!(members.push("deep", &("[".repeat(100) + &"]".repeat(100))), Err(Error::TooDeep));
    assert_eq!(members.push(&half, "1"), Ok(0));
    assert_eq!(members.push(&half, "1"), Err(Error::TooLarge));
}
