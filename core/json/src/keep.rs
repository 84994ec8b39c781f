//! What a type does not know of a stored value, so that it is still there when the value is saved again.
//!
//! While two builds run side by side, the older one loads what the newer one has saved. A member that no field
//! reads is put back where it was: beside the same struct's fields, under the same key of a map, into the same
//! item of a list. Where it is not certain that the place is the same, it is dropped and told of:
//!
//! - an object is the same while its type writes the same fields and the same tags ([`crate::shape`]), and, if an
//!   `Option` has it, the same first field; if a map has it, the same `id`;
//! - an item is the same if nothing in it has changed, or else by its first field, if no other item of the list
//!   had or has that value there ([`Item`]).
//!
//! What had no place in one save is not there for the next: see [`Kept::put_back`].

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::{
    Written,
    erased::{Read, Value},
    lost::{Unmatched, passed},
    raw::{Inside, Node, parse, same},
    read::Seen,
    roomy,
    shape::{Shapes, hash},
    variants,
};

/// What nobody read of a value.
#[derive(Default)]
pub struct Kept {
    part: Option<Part>,
    /// Names of what has no certain place. They are told of when the value is saved without it.
    lost: BTreeSet<String>,
    /// A field that was not stored, and an unknown member beside it.
    renamed: Option<Box<(String, String)>>,
}

enum Part {
    Object {
        /// Members that nobody reads: up to the colon, and the value.
        own: Vec<(String, String)>,
        /// Members in which there are some.
        inner: BTreeMap<String, Part>,
        /// What the object has as long as it is the same one.
        mark: Option<u64>,
    },
    /// Items in which there are some.
    List(Vec<(Item, Part)>),
    /// An unknown variant, or a plain list with one. It is put back while the type writes what has this `print`.
    Variant { name: String, stored: String, print: u64 },
}

/// What tells an item from the others of its list, as the type writes them.
#[derive(Clone, Copy)]
struct Item {
    /// All of it. If others are just the same: where all of them stand, and in `place` this one.
    whole: (u64, u64),
    place: usize,
    /// Its first field, if it is the only one with this value there.
    first: Option<u64>,
}

/// What is kept of `json`, from which `value` was read.
pub(crate) fn unread(json: &str, value: &dyn Value, read: Read) -> Option<Kept> {
    let passes = &|places: &[usize]| read(json, places, &mut Seen::default(), &mut |_| ()).is_ok();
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
    if stored.print == known.print {
        return None;
    }
    let mut left = Vec::new();
    compare(&stored, &known, &mut left);
    let (variants, mut lost) = variants::unknown(json, &stored, &known, reads_the_same);
    // A field may be read and not written, on purpose: to be dropped.
    let (places, untried) = passed(&mut left, passes);
    lost.extend(untried.into_iter().map(str::to_owned));
    let mut sorter =
        Sorter { places, variants, shapes, lost, renamed: None, unmatched: Unmatched::default() };
    let (_, part) = sorter.part(&stored, &known);
    let Sorter { mut lost, renamed, unmatched, .. } = sorter;
    lost.extend(unmatched.unknown(json, known.text, passes, reads_the_same));
    (part.is_some() || !lost.is_empty()).then_some(Kept { part, lost, renamed })
}

/// Members of `stored` that `known` does not have, by place and name.
fn compare<'a>(stored: &'a Node<'_>, known: &Node<'_>, left: &mut Vec<(usize, &'a str)>) {
    match (&stored.inside, &known.inside) {
        (Inside::Object(members), Inside::Object(_)) => {
            let known = known.by_name();
            for member in members {
                match known.get(&*member.name) {
                    Some(known) => roomy(0, || compare(&member.value, known, left)),
                    None => left.push((member.value.at, &*member.name)),
                }
            }
        }
        (Inside::List(items), Inside::List(known)) => {
            items.iter().zip(known).for_each(|(item, known)| roomy(0, || compare(item, known, left)));
        }
        _ => {}
    }
}

struct Sorter<'a> {
    places: HashSet<usize>,
    variants: HashMap<usize, String>,
    shapes: Shapes,
    lost: BTreeSet<String>,
    renamed: Option<Box<(String, String)>>,
    unmatched: Unmatched<'a>,
}

impl<'a> Sorter<'a> {
    /// What is kept, and whether both are the same value as far as both have it.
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
                            let (same, part) = roomy(0, || self.part(&member.value, known));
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
                (agree, Part::object(own, inner, mark(known, &self.shapes)))
            }
            (Inside::List(items), Inside::List(known)) => {
                let pairs = items.iter().zip(known);
                let (same, parts): (Vec<_>, Vec<_>) =
                    pairs.map(|(item, known)| roomy(0, || self.part(item, known))).unzip();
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
                Some(name) => {
                    (true, Some(Part::Variant { name, stored: stored.text.into(), print: known.print }))
                }
                None => (same(stored.text, known.text), None),
            },
        }
    }
}

/// Every item of a list.
fn items(nodes: &[Node<'_>], shapes: &Shapes) -> Vec<Item> {
    let firsts: Vec<u64> = nodes.iter().map(|node| first(node, shapes)).collect();
    let (mut equal, mut alike) = (HashMap::<_, Vec<usize>>::new(), HashMap::new());
    for (at, (node, first)) in nodes.iter().zip(&firsts).enumerate() {
        equal.entry(node.print).or_default().push(at);
        *alike.entry(*first).or_insert(0) += 1;
    }
    let mut items: Vec<Item> = firsts
        .iter()
        .map(|first| Item { whole: (0, 0), place: 0, first: (alike[first] == 1).then_some(*first) })
        .collect();
    for (print, places) in equal {
        let twins = if places.len() == 1 { 0 } else { hash(&places) };
        for at in places {
            items[at].whole = (print, twins);
            items[at].place = if twins == 0 { 0 } else { at };
        }
    }
    items
}

/// The first field of an item, behind its tags. Of a variant, and of a field that is alone: what is first in it.
fn first(node: &Node<'_>, shapes: &Shapes) -> u64 {
    match &node.inside {
        Inside::Object(members) => {
            let fields = shapes.first(node.at).and_then(|at| members.get(at..));
            match fields.unwrap_or_default() {
                [] => node.print,
                [only] => hash(&(&*only.name, roomy(0, || first(&only.value, shapes)))),
                [member, ..] => hash(&(&*member.name, member.value.print)),
            }
        }
        Inside::List(items) => items.first().map_or(node.print, |item| roomy(0, || first(item, shapes))),
        Inside::Nothing => node.print,
    }
}

/// What an object has as long as it is the same one.
fn mark(node: &Node<'_>, shapes: &Shapes) -> Option<u64> {
    let mut mark = shapes.mark(node.at);
    if shapes.is_entry(node.at) {
        mark = Some(hash(&(mark, node.print_of("id"))));
    }
    // Another may have come into an `Option`, as into a list of one.
    let comes_and_goes = shapes.is_some(node.at) && shapes.first(node.at).is_some();
    if comes_and_goes { Some(hash(&(mark, first(node, shapes)))) } else { mark }
}

impl Kept {
    /// The names of what is kept.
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

    /// The names of all that is not there if the value is saved without it.
    pub fn all(&self) -> BTreeSet<&str> {
        let mut names = self.names();
        names.extend(self.lost.iter().map(String::as_str));
        names
    }

    /// Puts it back into what the type has written. Also what is to be kept from now on: what is in this JSON and
    /// no more, so that nothing comes back that was deleted.
    pub(crate) fn put_back<'a>(&'a self, written: &Written) -> Back<'a> {
        let mut back = Back {
            json: String::with_capacity(written.json.len() + 64),
            kept: None,
            dropped: self.lost.iter().map(String::as_str).collect(),
        };
        match (&self.part, parse(&written.json)) {
            (Some(part), Ok(node)) => {
                let part = part.put_back(&node, &written.shapes, &mut back);
                back.kept = part.map(|part| Self { part: Some(part), ..Self::default() });
            }
            _ => back.json.push_str(&written.json),
        }
        back
    }
}

/// The result of putting kept members back into a written value.
pub(crate) struct Back<'a> {
    pub json: String,
    pub kept: Option<Kept>,
    /// Names of what has no place any more.
    pub dropped: BTreeSet<&'a str>,
}

fn name(head: &str) -> &str {
    head.trim_end_matches(|c: char| c == ':' || c.is_whitespace()).trim_matches('"')
}

impl Part {
    fn object(own: Vec<(String, String)>, inner: BTreeMap<String, Self>, mark: Option<u64>) -> Option<Self> {
        (!own.is_empty() || !inner.is_empty()).then_some(Self::Object { own, inner, mark })
    }

    /// Of `parts` for each item.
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

    fn put_back<'a>(&'a self, node: &Node<'_>, shapes: &Shapes, back: &mut Back<'a>) -> Option<Self> {
        match (self, &node.inside) {
            (Self::Object { own, inner, mark: wanted }, Inside::Object(members))
                if *wanted == mark(node, shapes) =>
            {
                let names = node.by_name();
                let (mut comma, mut still) = ("{", BTreeMap::new());
                for member in members {
                    back.json.extend([comma, member.head]);
                    comma = ",";
                    match inner.get(&*member.name) {
                        Some(part) => {
                            let part = roomy(0, || part.put_back(&member.value, shapes, back));
                            still.extend(part.map(|part| (member.name.clone().into_owned(), part)));
                        }
                        None => back.json.push_str(member.value.text),
                    }
                }
                let gone = inner.iter().filter(|(name, _)| !names.contains_key(name.as_str()));
                gone.for_each(|(_, part)| part.names(&mut back.dropped));
                let own: Vec<_> =
                    own.iter().filter(|(head, _)| !names.contains_key(name(head))).cloned().collect();
                for (head, value) in &own {
                    back.json.extend([comma, head, value]);
                    comma = ",";
                }
                back.json.push_str(if comma == "{" { "{}" } else { "}" });
                Self::object(own, still, *wanted)
            }
            (Self::Variant { name, stored, print }, _) if *print == node.print => {
                back.json.push_str(stored);
                Some(Self::Variant { name: name.clone(), stored: stored.clone(), print: *print })
            }
            (Self::List(kept), Inside::List(nodes)) => {
                let whole: HashMap<_, _> =
                    kept.iter().enumerate().map(|(at, (i, _))| ((i.whole, i.place), at)).collect();
                let first: HashMap<_, _> =
                    kept.iter().enumerate().filter_map(|(at, (i, _))| Some((i.first?, at))).collect();
                let (mut comma, mut parts, mut found) = ("[", Vec::new(), HashSet::new());
                for (item, node) in items(nodes, shapes).into_iter().zip(nodes) {
                    back.json.push_str(comma);
                    comma = ",";
                    let at = whole.get(&(item.whole, item.place)).or_else(|| first.get(&item.first?));
                    parts.push(match at {
                        Some(&at) if found.insert(at) => roomy(0, || kept[at].1.put_back(node, shapes, back)),
                        _ => {
                            back.json.push_str(node.text);
                            None
                        }
                    });
                }
                back.json.push_str(if comma == "[" { "[]" } else { "]" });
                let left = kept.iter().enumerate().filter(|(at, _)| !found.contains(at));
                left.for_each(|(_, (_, part))| part.names(&mut back.dropped));
                Self::list(parts, nodes, shapes)
            }
            _ => {
                back.json.push_str(node.text);
                self.names(&mut back.dropped);
                None
            }
        }
    }
}
