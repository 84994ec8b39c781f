//! Preserves unknown fields: what a type does not read of a stored value is merged back when the value is saved.
//!
//! During a rolling upgrade, the old build loads and saves what the new one has written. Its type has no place for the
//! new fields, and serde does not always report what it skips. So a load finds them by comparison and experiment:
//!
//! 1. Serialize the loaded value. Members that only the stored JSON has are candidates.
//! 2. Read the stored JSON again with the candidates *poisoned*, so that a field which reads one fails. This excludes
//!    aliases, and fields that are read but deliberately not written.
//! 3. Keep the remaining members in a tree ([`Kept`]), with the identity of each object and item that holds them.
//!
//! The program may change the value before it saves, so a position does not identify an object:
//!
//! ```plain
//! stored   [{"id":1,"n":5,"glow":true},{"id":2,"n":1}]
//! written  [{"id":2,"n":1},{"id":1,"n":4}]                 reordered and changed
//! saved    [{"id":2,"n":1},{"id":1,"n":4,"glow":true}]     matched by the first field
//! ```
//!
//! Invariants:
//!
//! - A member goes back only into the same object. That is one whose type writes the same fields and tags
//!   ([`crate::json::shape`]). Inside an `Option` it also has the same first field, and as a map's value the same `id`.
//! - A list item is the same if it is unchanged. Otherwise its first field identifies it, if no other item of the list
//!   had or has that value there ([`ItemIdentity`]).
//! - A member without such a place is dropped and reported. A later save does not bring it back ([`Kept::merge_into`]).

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::json::{
    Written, ensure_stack,
    erased::{Read, Value},
    lost::{Unmatched, ignored_members},
    raw::{Inside, Node, parse, same},
    read::Seen,
    shape::{Shapes, hash},
    variants,
};

/// Unknown fields, preserved for the next save.
#[derive(Default)]
pub struct Kept {
    part: Option<Part>,
    /// The names of unknown fields that cannot be preserved. The next save reports them as dropped.
    lost: BTreeSet<String>,
    /// A field that was not stored, and an unknown member beside it.
    renamed: Option<Box<(String, String)>>,
}

/// The unknown fields in one part of the value.
enum Part {
    Object {
        /// The object's own unknown members: the name with its colon, and the value.
        own: Vec<(String, String)>,
        /// Known members that have unknown fields inside.
        inner: BTreeMap<String, Part>,
        /// The object's identity. The members go back only if it is unchanged.
        identity: Option<u64>,
    },
    /// The items that have unknown fields inside.
    List(Vec<(ItemIdentity, Part)>),
    /// An unknown variant, or a list without objects that has one. It goes back while the type writes a value with this
    /// `fingerprint`.
    Variant { name: String, stored: String, fingerprint: u64 },
}

/// Identifies an item within its list, as the type writes it.
#[derive(Clone, Copy)]
struct ItemIdentity {
    /// The item's fingerprint, and a hash of the positions of all equal items (0 if there is no other).
    whole: (u64, u64),
    /// Its own position if it has equal items, or else 0.
    place: usize,
    /// The hash of its first field, if no other item has the same.
    first: Option<u64>,
}

/// Finds the unknown fields of `json`, from which `value` was read.
pub(crate) fn unknown_fields(json: &str, value: &dyn Value, read: Read) -> Option<Kept> {
    let ignores = &|places: &[usize]| read(json, places, &mut Seen::default(), &mut |_| ()).is_ok();
    let reads_the_same = &|json: &str| {
        let mut is_same = false;
        let mut compare = |other: &dyn Value| is_same = other.digest().ok() == value.digest().ok();
        read(json, &[], &mut Seen::default(), &mut compare).is_ok() && is_same
    };
    let Written { json: known, shapes } = value.written(false).ok()?;
    if known == json {
        return None;
    }
    let (stored, known) = (parse(json).ok()?, parse(&known).ok()?);
    if stored.fingerprint == known.fingerprint {
        return None;
    }
    let mut left = Vec::new();
    compare(&stored, &known, &mut left);
    let (variants, mut lost) = variants::unknown(json, &stored, &known, reads_the_same);
    // A field may be read and not written, on purpose: to be dropped.
    let (places, untried) = ignored_members(&mut left, ignores);
    lost.extend(untried.into_iter().map(str::to_owned));
    let mut collector =
        Collector { places, variants, shapes, lost, renamed: None, unmatched: Unmatched::default() };
    let (_, part) = collector.part(&stored, &known);
    let Collector { mut lost, renamed, unmatched, .. } = collector;
    lost.extend(unmatched.unknown(json, known.text, ignores, reads_the_same));
    (part.is_some() || !lost.is_empty()).then_some(Kept { part, lost, renamed })
}

/// Collects the offset and the name of each member of `stored` that `known` lacks.
fn compare<'a>(stored: &'a Node<'_>, known: &Node<'_>, left: &mut Vec<(usize, &'a str)>) {
    match (&stored.inside, &known.inside) {
        (Inside::Object(members), Inside::Object(_)) => {
            let known = known.by_name();
            for member in members {
                match known.get(&*member.name) {
                    Some(known) => ensure_stack(0, || compare(&member.value, known, left)),
                    None => left.push((member.value.at, &*member.name)),
                }
            }
        }
        (Inside::List(items), Inside::List(known)) => {
            items.iter().zip(known).for_each(|(item, known)| ensure_stack(0, || compare(item, known, left)));
        }
        _ => {}
    }
}

/// Walks the stored and the rewritten tree together, and builds the tree of unknown fields.
struct Collector<'a> {
    places: HashSet<usize>,
    variants: HashMap<usize, String>,
    shapes: Shapes,
    lost: BTreeSet<String>,
    renamed: Option<Box<(String, String)>>,
    unmatched: Unmatched<'a>,
}

impl<'a> Collector<'a> {
    /// Returns whether both nodes agree in the members that both have, and the unknown fields of `stored`.
    fn part(&mut self, stored: &'a Node<'_>, known: &Node<'_>) -> (bool, Option<Part>) {
        match (&stored.inside, &known.inside) {
            (Inside::Object(members), Inside::Object(fields)) => {
                let names = known.by_name();
                let (mut own, mut inner, mut agree) = (Vec::new(), BTreeMap::new(), true);
                for member in members {
                    match names.get(&*member.name) {
                        None if self.places.contains(&member.value.at) => {
                            own.push((member.head.to_owned(), member.value.text.to_owned()));
                        }
                        None => self.unmatched.add_member(member, self.shapes.first(known.at).is_none()),
                        Some(known) => {
                            let (same, part) = ensure_stack(0, || self.part(&member.value, known));
                            agree &= same;
                            inner.extend(part.map(|part| (member.name.clone().into_owned(), part)));
                        }
                    }
                }
                if let (Some((head, _)), None) = (own.first(), &self.renamed) {
                    let stored = stored.by_name();
                    let missing = fields.iter().find(|field| !stored.contains_key(&*field.name));
                    self.renamed = missing.map(|field| Box::new((field.name.to_string(), name(head).into())));
                }
                (agree, Part::object(own, inner, identity(known, &self.shapes)))
            }
            (Inside::List(items), Inside::List(known)) => {
                let pairs = items.iter().zip(known);
                let (same, parts): (Vec<_>, Vec<_>) =
                    pairs.map(|(item, known)| ensure_stack(0, || self.part(item, known))).unzip();
                let agree = items.len() == known.len() && same.into_iter().all(|same| same);
                if !agree {
                    // A set lists its items in any order. If all agree, those that changed places are the same.
                    let mut names = BTreeSet::new();
                    parts.iter().flatten().for_each(|part| part.names(&mut names));
                    self.lost.extend(names.into_iter().map(str::to_owned));
                    self.unmatched.add_items(items, known);
                    return (false, None);
                }
                (true, Part::list(parts, known, &self.shapes))
            }
            _ => match self.variants.remove(&stored.at) {
                Some(name) => (
                    true,
                    Some(Part::Variant { name, stored: stored.text.into(), fingerprint: known.fingerprint }),
                ),
                None => (same(stored.text, known.text), None),
            },
        }
    }
}

/// The identity of each item of a list.
fn items(nodes: &[Node<'_>], shapes: &Shapes) -> Vec<ItemIdentity> {
    let firsts: Vec<u64> = nodes.iter().map(|node| first(node, shapes)).collect();
    let (mut equal, mut alike) = (HashMap::<_, Vec<usize>>::new(), HashMap::new());
    for (at, (node, first)) in nodes.iter().zip(&firsts).enumerate() {
        equal.entry(node.fingerprint).or_default().push(at);
        *alike.entry(*first).or_insert(0) += 1;
    }
    let mut items: Vec<ItemIdentity> = firsts
        .iter()
        .map(|first| ItemIdentity { whole: (0, 0), place: 0, first: (alike[first] == 1).then_some(*first) })
        .collect();
    for (fingerprint, places) in equal {
        let twins = if places.len() == 1 { 0 } else { hash(&places) };
        for at in places {
            items[at].whole = (fingerprint, twins);
            items[at].place = if twins == 0 { 0 } else { at };
        }
    }
    items
}

/// A hash of an item's first field after its tags. It descends into a variant, and into a field that is the only one.
fn first(node: &Node<'_>, shapes: &Shapes) -> u64 {
    match &node.inside {
        Inside::Object(members) => {
            let fields = shapes.first(node.at).and_then(|at| members.get(at..));
            match fields.unwrap_or_default() {
                [] => node.fingerprint,
                [only] => hash(&(&*only.name, ensure_stack(0, || first(&only.value, shapes)))),
                [member, ..] => hash(&(&*member.name, member.value.fingerprint)),
            }
        }
        Inside::List(items) => {
            items.first().map_or(node.fingerprint, |item| ensure_stack(0, || first(item, shapes)))
        }
        Inside::Leaf => node.fingerprint,
    }
}

/// A hash that stays the same as long as the object is the same one.
fn identity(node: &Node<'_>, shapes: &Shapes) -> Option<u64> {
    let mut identity = shapes.signature(node.at);
    if shapes.is_entry(node.at) {
        identity = Some(hash(&(identity, node.fingerprint_of("id"))));
    }
    // The program may have replaced the object in an `Option`, as it may the item of a list.
    let comes_and_goes = shapes.is_some(node.at) && shapes.first(node.at).is_some();
    if comes_and_goes { Some(hash(&(identity, first(node, shapes)))) } else { identity }
}

impl Kept {
    /// The names of the preserved fields.
    pub fn names(&self) -> BTreeSet<&str> {
        let mut names = BTreeSet::new();
        self.part.iter().for_each(|part| part.names(&mut names));
        names
    }

    /// A field that got its default, and an unknown member beside it. They may be one field with two names.
    pub fn renamed(&self) -> Option<&(String, String)> {
        self.renamed.as_deref()
    }

    /// Adds names that the next save reports as dropped.
    pub fn with_lost(mut kept: Option<Self>, names: BTreeSet<String>) -> Option<Self> {
        if !names.is_empty() {
            kept.get_or_insert_default().lost.extend(names);
        }
        kept
    }

    /// The names of all unknown fields, which a save without them would drop.
    pub fn all(&self) -> BTreeSet<&str> {
        let mut names = self.names();
        names.extend(self.lost.iter().map(String::as_str));
        names
    }

    /// Merges the unknown fields into the JSON that the type has written. The result keeps only those that found their
    /// place, so that nothing deleted comes back later.
    pub(super) fn merge_into<'a>(&'a self, written: &Written) -> Merged<'a> {
        let mut merged = Merged {
            json: String::with_capacity(written.json.len() + 64),
            kept: None,
            dropped: self.lost.iter().map(String::as_str).collect(),
        };
        match (&self.part, parse(&written.json)) {
            (Some(part), Ok(node)) => {
                let part = part.merge_into(&node, &written.shapes, &mut merged);
                merged.kept = part.map(|part| Self { part: Some(part), ..Self::default() });
            }
            _ => merged.json.push_str(&written.json),
        }
        merged
    }
}

/// The result of putting kept members back into a written value.
pub(crate) struct Merged<'a> {
    pub json: String,
    pub kept: Option<Kept>,
    /// The names of the fields that have found no place.
    pub dropped: BTreeSet<&'a str>,
}

fn name(head: &str) -> &str {
    head.trim_end_matches(|c: char| c == ':' || c.is_whitespace()).trim_matches('"')
}

impl Part {
    fn object(
        own: Vec<(String, String)>,
        inner: BTreeMap<String, Self>,
        identity: Option<u64>,
    ) -> Option<Self> {
        (!own.is_empty() || !inner.is_empty()).then_some(Self::Object { own, inner, identity })
    }

    /// `parts` has an entry for each of the `nodes`.
    fn list(parts: Vec<Option<Self>>, nodes: &[Node<'_>], shapes: &Shapes) -> Option<Self> {
        parts.iter().any(Option::is_some).then(|| {
            let items = items(nodes, shapes).into_iter().zip(parts);
            Self::List(items.filter_map(|(item, part)| Some((item, part?))).collect())
        })
    }

    fn names<'a>(&'a self, names: &mut BTreeSet<&'a str>) {
        match self {
            Self::Object { own, inner, .. } => {
                names.extend(own.iter().map(|(head, _)| name(head)));
                inner.values().for_each(|part| part.names(names));
            }
            Self::List(items) => items.iter().for_each(|(_, part)| part.names(names)),
            Self::Variant { name, .. } => _ = names.insert(name),
        }
    }

    fn merge_into<'a>(&'a self, node: &Node<'_>, shapes: &Shapes, merged: &mut Merged<'a>) -> Option<Self> {
        match (self, &node.inside) {
            (Self::Object { own, inner, identity: wanted }, Inside::Object(members))
                if *wanted == identity(node, shapes) =>
            {
                let names = node.by_name();
                let (mut comma, mut still) = ("{", BTreeMap::new());
                for member in members {
                    merged.json.extend([comma, member.head]);
                    comma = ",";
                    match inner.get(&*member.name) {
                        Some(part) => {
                            let part = ensure_stack(0, || part.merge_into(&member.value, shapes, merged));
                            still.extend(part.map(|part| (member.name.clone().into_owned(), part)));
                        }
                        None => merged.json.push_str(member.value.text),
                    }
                }
                let gone = inner.iter().filter(|(name, _)| !names.contains_key(name.as_str()));
                gone.for_each(|(_, part)| part.names(&mut merged.dropped));
                let own: Vec<_> =
                    own.iter().filter(|(head, _)| !names.contains_key(name(head))).cloned().collect();
                for (head, value) in &own {
                    merged.json.extend([comma, head, value]);
                    comma = ",";
                }
                merged.json.push_str(if comma == "{" { "{}" } else { "}" });
                Self::object(own, still, *wanted)
            }
            (Self::Variant { name, stored, fingerprint }, _) if *fingerprint == node.fingerprint => {
                merged.json.push_str(stored);
                Some(Self::Variant { name: name.clone(), stored: stored.clone(), fingerprint: *fingerprint })
            }
            (Self::List(kept), Inside::List(nodes)) => {
                let whole: HashMap<_, _> =
                    kept.iter().enumerate().map(|(at, (i, _))| ((i.whole, i.place), at)).collect();
                let first: HashMap<_, _> =
                    kept.iter().enumerate().filter_map(|(at, (i, _))| Some((i.first?, at))).collect();
                let (mut comma, mut parts, mut found) = ("[", Vec::new(), HashSet::new());
                for (item, node) in items(nodes, shapes).into_iter().zip(nodes) {
                    merged.json.push_str(comma);
                    comma = ",";
                    let at = whole.get(&(item.whole, item.place)).or_else(|| first.get(&item.first?));
                    parts.push(match at {
                        Some(&at) if found.insert(at) => {
                            ensure_stack(0, || kept[at].1.merge_into(node, shapes, merged))
                        }
                        _ => {
                            merged.json.push_str(node.text);
                            None
                        }
                    });
                }
                merged.json.push_str(if comma == "[" { "[]" } else { "]" });
                let left = kept.iter().enumerate().filter(|(at, _)| !found.contains(at));
                left.for_each(|(_, (_, part))| part.names(&mut merged.dropped));
                Self::list(parts, nodes, shapes)
            }
            _ => {
                merged.json.push_str(node.text);
                self.names(&mut merged.dropped);
                None
            }
        }
    }
}
