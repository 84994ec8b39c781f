//! Snapshots and patches of views. What is accepted is JSON, and a difference leads from one value to the other.

use millet_codec::patch::Value;

use crate::bytes::{Input, piece};

pub(crate) fn run(input: &[u8]) {
    let mut input = Input(input);
    let (is_json, first, second) = (input.byte() & 1 == 0, input.piece(), input.rest());
    let json = |bytes| Value::from_json(&String::from_utf8_lossy(bytes));
    let Ok(old) = (if is_json { json(first) } else { Value::from_snapshot(first) }) else { return };
    let Ok(new) = (if is_json { json(second) } else { old.apply(second) }) else { return };
    let text = new.to_json();
    assert_eq!(Value::from_json(&text).expect("it is JSON").to_json(), text);
    if let Some(patch) = old.diff(&new) {
        assert!(patch.len() <= new.snapshot().len());
        assert_eq!(old.apply(&patch).expect("the patch fits").to_json(), text);
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let vectors = include_str!("../../../codec/tests/patch/vectors.tsv");
    let texts = Vec::from_iter(vectors.lines().filter_map(|line| line.split('\t').next()));
    let both = |pair: &[&str]| {
        let [old, new] = [pair[0], pair[1]].map(|json| Value::from_json(json).expect("a vector"));
        [
            [&[0][..], &piece(pair[0].as_bytes()), pair[1].as_bytes()].concat(),
            [vec![1], piece(old.snapshot()), old.diff(&new).unwrap_or_default()].concat(),
        ]
    };
    texts.windows(2).flat_map(both).collect()
}
