//! Finds what a stored value has lost when its type has read it and written it again: for a dry run (D3).
//!
//! A type may sort a set, write a field under its alias, or spell a key or a number in another way. So values are not
//! compared but counted: all items of a list together, and the members of an object by name. An empty value, such as 0,
//! may be left out.

use std::collections::{BTreeMap, VecDeque};

use crate::json::{LEVELS, ensure_stack, raw};

/// The first place where the JSON `again` has less than `stored`, in words.
pub fn shrunk(stored: &str, again: &str) -> Option<String> {
    let found = find(&[stored.trim()], &[again.trim()], LEVELS)?;
    Some(match found.path.is_empty() {
        true => found.what,
        false => {
            format!("{} of field {}", found.what, Vec::from_iter(found.path.into_iter().rev()).join("."))
        }
    })
}

struct Found {
    what: String,
    /// The innermost names, from the inside out.
    path: Vec<String>,
}

/// So many names of a path are shown, and so many characters of each.
const SHOWN: (usize, usize) = (8, 60);

impl Found {
    fn within(mut self, name: &str) -> Self {
        self.path.extend((self.path.len() < SHOWN.0).then(|| name.chars().take(SHOWN.1).collect()));
        self
    }
}

/// Compares all values at one place of a type, such as the items of a list.
fn find(stored: &[&str], again: &[&str], levels: usize) -> Option<Found> {
    if stored == again || levels == 0 {
        return None;
    }
    // A type that writes another kind of value than it has read cannot be followed.
    let of_kind = |opens: char| {
        let [stored, again] = [stored, again]
            .map(|all| Vec::from_iter(all.iter().copied().filter(|json| json.starts_with(opens))));
        (!stored.is_empty() && stored.len() <= again.len()).then_some([stored, again])
    };
    ensure_stack(levels, || {
        let found = of_kind('[').and_then(|lists| in_lists(lists, levels - 1));
        found.or_else(|| in_objects(of_kind('{')?, levels - 1))
    })
}

fn in_lists(lists: [Vec<&str>; 2], levels: usize) -> Option<Found> {
    let [stored, again] = lists.map(|lists| Vec::from_iter(lists.into_iter().flat_map(raw::items).flatten()));
    match stored.len().saturating_sub(again.len()) {
        0 => find(&stored, &again, levels),
        lost => Some(Found { what: format!("{lost} of {} items", stored.len()), path: Vec::new() }),
    }
}

fn in_objects(objects: [Vec<&str>; 2], levels: usize) -> Option<Found> {
    let mut by_name = BTreeMap::<String, [Vec<&str>; 2]>::new();
    for (side, objects) in objects.into_iter().enumerate() {
        for (name, value) in objects.into_iter().flat_map(raw::members).flatten() {
            by_name.entry(name).or_default()[side].extend((!is_empty(value)).then_some(value));
        }
    }
    // What has gone from one name may have come under another.
    let (mut gone, mut come, mut first_gone) = (Vec::new(), Vec::new(), None);
    for (name, [stored, again]) in &by_name {
        if stored.len() > again.len() {
            first_gone.get_or_insert(name);
        }
        if stored.len() != again.len() {
            gone.extend_from_slice(stored);
            come.extend_from_slice(again);
        } else if let Some(found) = find(stored, again, levels) {
            return Some(found.within(name));
        }
    }
    let name = first_gone?;
    let found = match gone.len() > come.len() {
        true => Found { what: "the value".into(), path: Vec::new() },
        false => find(&gone, &come, levels)?,
    };
    Some(found.within(name))
}

/// Whether it is null, false or 0, has no characters or items, or is an object of such values.
fn is_empty(json: &str) -> bool {
    let mut values = VecDeque::from([json]);
    while let Some(json) = values.pop_front() {
        if json.starts_with('{') {
            values.extend(raw::members(json).into_iter().flatten().map(|(_, value)| value));
        } else if let Some(rest) = json.strip_prefix('[') {
            if rest.trim_start() != "]" {
                return false;
            }
        } else if !matches!(json, "null" | "false" | "\"\"")
            && json.trim_matches('"').parse::<f64>() != Ok(0.0)
        {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is stored, what is written again, and what that lacks.
    const CASES: &str = r#"
["a","a","a"] | ["a"] | 2 of 3 items
{"bag":["x", [0, 0]]} | {"bag":["x",[0]]} | 1 of 2 items of field bag
[{"a":{"b":[1,1]}},{"a":{"b":[2]}}] | [{"a":{"b":[2]}},{"a":{"b":[1]}}] | 1 of 3 items of field a.b
{"Red":5,"red":3} | {"red":3} | the value of field Red
{"RED":5,"Red":0} | {"red":0} | the value of field RED
{"gems":5,"level":0} | {"level":0,"title":""} | the value of field gems
{"gems":5} | {"gems":0} | the value of field gems
{"loot":[1,1]} | {"bag":[1],"level":1} | 1 of 2 items of field loot
[{"n":[2,3]},{"m":[1]}] | [{"m":[1]},{"n":[3,2]}] |
{"coins":5,"01":2} | {"gold":5.0,"1":2,"level":1} |
{"a":[ ],"b":{"c":0.0},"d":null,"e":"0"} | {} |
{"bytes":[1,2],"pair":{"x":1}} | {"bytes":"AQI=","pair":[1]} |"#;

    #[test]
    fn a_value_may_change_its_order_and_spelling_but_not_become_less() {
        for case in CASES.lines().skip(1) {
            let [stored, again, lost] = Vec::from_iter(case.split('|').map(str::trim))[..] else {
                panic!("{case}")
            };
            assert_eq!(shrunk(stored, again).unwrap_or_default(), lost, "{case}");
        }
    }

    #[test]
    fn the_deepest_value_is_followed() {
        let nested = |inner: &str| format!("{}{inner}{}", "[".repeat(LEVELS), "]".repeat(LEVELS));
        assert_eq!(shrunk(&nested("1,1"), &nested("1")).as_deref(), Some("1 of 2 items"));
    }
}
