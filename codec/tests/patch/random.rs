//! Random values and edits. The generator is written out, so that no update of a library changes the vectors.

use serde_json::{Value as Json, json};

/// Among them: names of JavaScript's prototype, keys that it reorders, and two that UTF-16 sorts the other way.
const WORDS: [&str; 14] = [
    "",
    "id",
    "x",
    "y",
    "__proto__",
    "constructor",
    "length",
    "9",
    "10",
    "\u{feff}a",
    "\u{ffff}",
    "😀",
    "\0\"\n",
    "NaN",
];

/// SplitMix64.
pub struct Random(pub u64);

impl Random {
    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ z >> 31
    }

    pub fn below(&mut self, end: usize) -> usize {
        (self.bits() % end as u64) as usize
    }

    /// A value, and what one to three edits make of it, again and again.
    pub fn history(mut self) -> impl Iterator<Item = Json> {
        let mut value = json!({ "list": [self.value(2), self.value(1), self.value(1)], "x": self.value(2) });
        std::iter::repeat_with(move || {
            (0..=self.below(3)).for_each(|_| self.edit(&mut value));
            value.clone()
        })
    }

    fn word(&mut self) -> String {
        WORDS[self.below(WORDS.len())].into()
    }

    fn value(&mut self, depth: usize) -> Json {
        match self.below(if depth == 0 { 7 } else { 14 }) {
            0 => json!([None, Some(false), Some(true)][self.below(3)]),
            1 | 2 => json!(self.below(3)),
            3 => json!(self.bits() as i64 >> self.below(64)),
            4 => json!(f64::from(self.bits() as i16) / 10_u64.pow(self.below(11) as u32) as f64),
            5 => json!(f64::from_bits(self.bits())),
            6 => json!(self.word()),
            7..10 => (0..self.below(7)).map(|_| self.value(depth - 1)).collect(),
            _ => (0..self.below(5)).map(|_| (self.word(), self.value(depth - 1))).collect(),
        }
    }

    fn edit(&mut self, value: &mut Json) {
        match value {
            Json::Array(items) if !items.is_empty() => {
                let (a, b) = (self.below(items.len()), self.below(items.len()));
                match self.below(9) {
                    0 => items.insert(a, self.value(1)),
                    1 => items.extend_from_within(a..items.len().min(a + 3)),
                    2 => drop(items.remove(a)),
                    3 => items.swap(a, b),
                    4 => items.rotate_left(a),
                    5 => items[a] = self.value(1),
                    _ => self.edit(&mut items[a]),
                }
            }
            Json::Object(members) if !members.is_empty() => {
                let key = members.keys().nth(self.below(members.len())).cloned().expect("below the length");
                match self.below(10) {
                    0 | 1 => drop(members.insert(self.word(), self.value(1))),
                    2 => drop(members.remove(&key)),
                    _ => self.edit(&mut members[&key]),
                }
            }
            _ => *value = self.value(1),
        }
    }
}
