//! Parses a data file as people and spreadsheets write it. Pure.
//!
//! serde_json alone lets the last of two equal keys win, and refuses `1200.0` for an integer.

use std::{collections::BTreeSet, fmt};

use serde::de::{Deserialize, DeserializeOwned, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// From here on, a float may be another integer than the one that was written.
const ROUNDED: f64 = (1_u64 << 53) as f64;

/// An error names its line.
pub(super) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let parsed = match serde_json::from_str::<UniqueKeys>(text) {
        Err(twice) if twice.is_data() => Err(twice),
        // As it is written first, for a type that tells `1.0` from `1`.
        Ok(_) | Err(_) => serde_json::from_str(text).or_else(|_| serde_json::from_str(&with_integers(text))),
    };
    parsed.map_err(|e| e.to_string())
}

/// The same JSON on the same lines, with each whole number written as an integer.
fn with_integers(json: &str) -> String {
    let ends_word = |c: char| !c.is_ascii_alphanumeric() && !"+-.".contains(c);
    let (mut out, mut is_in_string, mut is_escaped) = (String::with_capacity(json.len()), false, false);
    for piece in json.split_inclusive(ends_word) {
        let (word, end) = piece.split_at(piece.find(ends_word).unwrap_or(piece.len()));
        let number =
            (!is_in_string && word.contains(['.', 'e', 'E'])).then(|| serde_json::from_str::<f64>(word));
        match number {
            // Adding zero takes the sign from `-0.0`.
            Some(Ok(number)) if number.fract() == 0.0 && number.abs() < ROUNDED => {
                out += &format!("{}{end}", number + 0.0)
            }
            _ => out += piece,
        }
        is_escaped &= word.is_empty();
        is_in_string ^= end == "\"" && !is_escaped;
        is_escaped = end == "\\" && !is_escaped;
    }
    out
}

/// Any JSON in which no object has a key twice.
struct UniqueKeys;

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for UniqueKeys {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self, A::Error> {
        let mut keys = BTreeSet::new();
        while let Some(key) = object.next_key::<String>()? {
            if let Some(key) = keys.replace(key) {
                return Err(A::Error::custom(format!("duplicate key {key:?}")));
            }
            object.next_value::<Self>()?;
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::Value;

    use super::parse;

    #[test]
    fn a_key_twice_is_refused_at_any_depth_and_in_any_spelling() {
        for twice in [
            "{\"sword\":1200,\n\"sword\":1}",
            "[null,true,-1,0.5,\"\",{\"a\":{\"sword\":1,\n\"\\u0073word\":1}}]",
        ] {
            assert!(parse::<Value>(twice).unwrap_err().starts_with("duplicate key \"sword\" at line 2"));
        }
        assert!(parse::<Value>(r#"[{"a":{"a":1}},{"a":1}]"#).is_ok());
    }

    #[test]
    fn a_whole_number_is_an_integer_however_it_is_written() {
        let prices =
            parse::<BTreeMap<String, i64>>(r#"{"\" 1.0 é\\":1200.0, "2.0\n":-1.2E+3, "c":-0.0}"#).unwrap();
        assert_eq!(
            Vec::from_iter(prices),
            [("\" 1.0 é\\".into(), 1200), ("2.0\n".into(), -1200), ("c".into(), 0)]
        );
        for bad in ["1200.5", "9007199254740993.0", "-1.0", "01.0", "\"1\""] {
            assert!(parse::<Vec<u64>>(&format!("[1.0,\n{bad}]")).unwrap_err().contains("line 2"), "{bad}");
        }
        assert!(parse::<Value>("1.0").unwrap().is_f64());
    }
}
