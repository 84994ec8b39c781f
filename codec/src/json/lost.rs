//! Finds the unknown fields and variants that cannot be preserved, so that the next save can report them as dropped.
//!
//! They lie in parts that the type writes elsewhere, or not at all: members that are read by an alias, keys that
//! change, and the items of a set. `keep` cannot merge anything back into those.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use crate::json::{
    ensure_stack,
    raw::{Inside, Member, Node},
    variants::{self, NONSENSE, Suspects, texts},
};

/// The most names that are probed one by one, if the type reads some of the candidates.
const TRIED: usize = 32;
/// An enum with `#[serde(other)]` reads this. A text that is read and never written does not.
const NONSENSE_VARIANT: &str = "{\"millet.unknown\":null}";

/// Stored parts without a counterpart in what the type writes.
#[derive(Default)]
pub(crate) struct Unmatched<'a> {
    /// By offset. Some are nested in others.
    values: BTreeMap<usize, &'a Node<'a>>,
    /// Members of maps.
    entries: Vec<&'a Member<'a>>,
}

impl<'a> Unmatched<'a> {
    pub fn add_member(&mut self, member: &'a Member<'a>, is_in_map: bool) {
        self.values.insert(member.value.at, &member.value);
        self.entries.extend(is_in_map.then_some(member));
    }

    /// Adds the `stored` items that are not among the `known` ones.
    pub fn add_items(&mut self, stored: &'a [Node<'a>], known: &[Node<'_>]) {
        let known: HashSet<_> = known.iter().map(|item| item.fingerprint).collect();
        self.values.extend(
            stored.iter().filter(|item| !known.contains(&item.fingerprint)).map(|item| (item.at, item)),
        );
    }

    /// The names of what the type does not know in these parts of `json`. It writes the value as `known`.
    pub fn unknown(
        self,
        json: &'a str,
        known: &str,
        ignores: &dyn Fn(&[usize]) -> bool,
        reads_the_same: &dyn Fn(&str) -> bool,
    ) -> BTreeSet<String> {
        if self.values.is_empty() {
            return BTreeSet::new();
        }
        let written = variants::all_texts(known);
        let mut members = Vec::new();
        self.visit(&HashSet::new(), &mut |node| {
            if let Inside::Object(all) = &node.inside {
                members.extend(all.iter().map(|member| (member.value.at, &*member.name)));
            }
        });
        let (unread, mut names) = ignored_members(&mut members, ignores);
        names.retain(|name| !written.contains(&*format!("\"{name}\"")));
        names.extend(members.iter().filter(|(at, _)| unread.contains(at)).map(|(_, name)| *name));
        let mut lost = BTreeSet::from_iter(names.into_iter().map(str::to_owned));

        let (mut values, mut keys) = (Suspects::new(), Suspects::new());
        self.visit(&unread, &mut |node| {
            if matches!(node.inside, Inside::Leaf) {
                variants::suspect(node, &written, &mut values);
            }
        });
        for Member { head, .. } in self.entries {
            let at = head.as_ptr().addr() - json.as_ptr().addr();
            texts(head)
                .for_each(|key| keys.entry(&head[..key.end]).or_default().push((at, at..at + key.end)));
        }
        for (suspects, nonsense) in [(values, NONSENSE_VARIANT), (keys, NONSENSE)] {
            lost.extend(variants::confirmed(json, suspects, nonsense, reads_the_same).0.into_values());
        }
        lost
    }

    /// Shows each node once, in order, except those in the `skipped` ones.
    fn visit(&self, skipped: &HashSet<usize>, see: &mut dyn FnMut(&'a Node<'a>)) {
        let mut end = 0;
        for node in self.values.values() {
            if node.at >= end {
                end = node.at + node.text.len();
                visit(node, skipped, see);
            }
        }
    }
}

/// Poisons the `members` to see which the type ignores. Returns their offsets, and the names that were not probed.
pub(crate) fn ignored_members<'a>(
    members: &mut [(usize, &'a str)],
    ignores: &dyn Fn(&[usize]) -> bool,
) -> (HashSet<usize>, Vec<&'a str>) {
    members.sort_unstable();
    let places: Vec<usize> = members.iter().map(|(at, _)| *at).collect();
    if places.is_empty() || ignores(&places) {
        return (places.into_iter().collect(), Vec::new());
    }
    let mut names = members.iter().map(|(_, name)| *name).collect::<BTreeSet<_>>().into_iter();
    let of = |name| Vec::from_iter(members.iter().filter(|(_, n)| *n == name).map(|(at, _)| *at));
    let places = names.by_ref().take(TRIED).map(of).filter(|places| ignores(places)).flatten().collect();
    (places, names.collect())
}

fn visit<'a>(node: &'a Node<'a>, skipped: &HashSet<usize>, see: &mut dyn FnMut(&'a Node<'a>)) {
    if !skipped.contains(&node.at) {
        see(node);
        node.children().for_each(|child| ensure_stack(0, || visit(child, skipped, see)));
    }
}
