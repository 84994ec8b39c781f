//! Labels of nodes, such as `zone=a`, and selectors that choose nodes by them. Keys and values are restricted as in
//! Kubernetes, so that what is valid there is valid here.

use std::collections::BTreeMap;

use crate::error::beginning;

/// Of a key's prefix.
const PREFIX_BYTES: usize = 253;
/// Of a key without its prefix, and of a value.
const WORD_BYTES: usize = 63;
/// Labels of one node: what a person still reads in one row of a table.
pub const LABELS_PER_NODE: usize = 32;

/// The labels of one node: values by key.
pub type Labels = BTreeMap<String, String>;

/// Reads a node's labels, each `key=value`.
///
/// # Errors
/// What is wrong, in words for people.
pub fn parse(labels: &[String]) -> Result<Labels, String> {
    if labels.len() > LABELS_PER_NODE {
        return Err(format!("{LABELS_PER_NODE} labels are the limit of a node; take some off"));
    }
    let mut all = Labels::new();
    for label in labels {
        let Some((key, value)) = label.split_once('=') else {
            return Err(format!("{:?} is no label; write key=value", beginning(label, 80)));
        };
        check(key, Some(value))?;
        if all.insert(key.into(), value.into()).is_some() {
            return Err(format!("{key} is there twice; say once what it is to be"));
        }
    }
    Ok(all)
}

/// Whether `labels` has everything that `selector` names. `zone=a,disk` wants `zone` to be `a`, and `disk` to have any
/// value. An empty selector wants nothing.
///
/// # Errors
/// What is wrong with the selector, whatever the labels are.
pub fn matches(labels: &Labels, selector: &str) -> Result<bool, String> {
    let mut has_all = true;
    for term in selector.split(',').map(str::trim).filter(|_| !selector.is_empty()) {
        let (key, value) = term.split_once('=').map_or((term, None), |(key, value)| (key, Some(value)));
        check(key, value)?;
        has_all &= labels.get(key).is_some_and(|own| value.is_none_or(|value| value == own));
    }
    Ok(has_all)
}

/// Checks a label's key, and its value if it has one.
///
/// # Errors
/// What is wrong, in words for people.
pub fn check(key: &str, value: Option<&str>) -> Result<(), String> {
    if !is_key(key) {
        return Err(format!(
            "{:?} is no key of a label: as in Kubernetes it has up to {WORD_BYTES} letters, digits, '-', '_' and '.', begins and ends with a letter or digit, and may follow a domain and '/'",
            beginning(key, 80)
        ));
    }
    match value.filter(|value| !value.is_empty() && !is_word(value)) {
        None => Ok(()),
        Some(value) => Err(format!(
            "{:?} is no value of a label: as in Kubernetes it is empty, or has up to {WORD_BYTES} letters, digits, '-', '_' and '.', and begins and ends with a letter or digit",
            beginning(value, 80)
        )),
    }
}

fn is_key(text: &str) -> bool {
    let Some((prefix, word)) = text.split_once('/') else { return is_word(text) };
    let is_lower = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
    let is_part = |part: &str| is_framed(part, is_lower, |b| b == b'-');
    prefix.len() <= PREFIX_BYTES && prefix.split('.').all(is_part) && is_word(word)
}

fn is_word(text: &str) -> bool {
    text.len() <= WORD_BYTES && is_framed(text, |b| b.is_ascii_alphanumeric(), |b| b"-_.".contains(&b))
}

/// Whether a text begins and ends with one kind of characters, and has only these and `inner` ones between.
fn is_framed(text: &str, outer: impl Fn(u8) -> bool, inner: impl Fn(u8) -> bool) -> bool {
    let bytes = text.as_bytes();
    let ends = [bytes.first(), bytes.last()];
    ends.iter().all(|end| end.is_some_and(|b| outer(*b))) && bytes.iter().all(|b| outer(*b) || inner(*b))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(all: &[&str]) -> Result<Labels, String> {
        parse(&Vec::from_iter(all.iter().map(|label| (*label).to_owned())))
    }

    #[test]
    fn a_selector_wants_all_that_it_names() {
        let own = labels(&["zone=a", "disk=ssd", "example.org/spot="]).expect("valid");
        for (selector, wanted) in [
            ("", true),
            ("zone=a", true),
            ("zone=a, disk", true),
            ("example.org/spot", true),
            ("zone=b", false),
            ("zone=", false),
            ("zone=a,gpu", false),
        ] {
            assert_eq!(matches(&own, selector), Ok(wanted), "{selector}");
        }
    }

    #[test]
    fn what_is_no_label_or_selector_is_refused() {
        for selector in ["zone!=a", "gpu,,zone", "gpu,zone=a b", " "] {
            assert!(matches(&Labels::new(), selector).is_err(), "{selector}");
        }
        assert!(labels(&["zone"]).is_err_and(|why| why.contains("write key=value")));
        assert!(labels(&["zone=a", "zone=b"]).is_err_and(|why| why.contains("twice")));
    }
}
