//! Finds the shape of a type by reading made-up values into it.
//!
//! A value with a hole shows what the type wants there. Defaults and aliases show in the errors for a field that is
//! missing, or there twice. Those probes need samples of other fields; without one, the answer is "unknown".

use std::{
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind},
};

use serde::de::DeserializeOwned;

use crate::manifest::{
    Absent, Field, Shape,
    probe::{Asked, Input, Names, Stop},
};

/// Samples for types that parse their text: ids, times and addresses.
const TEXTS: [&str; 9] = [
    "1",
    "abcdefgh",
    "00000000-0000-4000-8000-000000000000",
    "2001-01-01T00:00:00Z",
    "2001-01-01T00:00:00",
    "2001-01-01",
    "127.0.0.1",
    "127.0.0.1:1",
    "a:b",
];
/// No field or variant has this name.
const STRANGER: &str = "\0";

/// A grain's address answers this text with `unknown_variant` and the names of its grain types.
pub const ADDRESS_PROBE: &str = "\0address";

/// Finds the shape of one type, when it is asked to.
#[derive(Clone, Copy)]
pub struct Tracer(fn(&Input) -> Stop);

impl Tracer {
    /// For the type `T`.
    pub const fn of<T: DeserializeOwned>() -> Self {
        Self(read::<T>)
    }

    /// Runs the type's `Deserialize` a few times for each of its parts. A panic there counts as a refusal.
    pub fn shape(self) -> Shape {
        self.shape_and_sets().0
    }

    /// The [`shape`](Self::shape), and the paths of its lists that are sets, as findings write them.
    pub fn shape_and_sets(self) -> (Shape, BTreeSet<String>) {
        let read = |input| catch_unwind(AssertUnwindSafe(|| self.0(&input))).unwrap_or(Stop::Refused);
        let mut trace = Trace::default();
        (trace.part("", &read).0, trace.sets)
    }
}

fn read<T: DeserializeOwned>(input: &Input) -> Stop {
    match T::deserialize(input) {
        Ok(_) => Stop::Accepted,
        Err(ended) => ended.into_stop(),
    }
}

/// Reads the whole type, with this input at one place in it.
type Place<'a> = &'a dyn Fn(Input) -> Stop;
/// A shape, and values that its type may take.
type Traced = (Shape, Vec<Input>);

#[derive(Default)]
struct Trace {
    /// The structs and enums around the current place.
    around: Vec<&'static str>,
    /// One step for each level down to the current place.
    path: Vec<String>,
    sets: BTreeSet<String>,
    part_count: usize,
}

impl Trace {
    /// The shape at a place one `step` further in, and a value that is accepted there.
    fn part(&mut self, step: &str, at: Place<'_>) -> (Shape, Option<Input>) {
        self.part_count += 1;
        if self.path.len() == Shape::DEPTH || self.part_count > Shape::PARTS {
            return (Shape::too_large(), None);
        }
        self.path.push(step.into());
        let (shape, samples) = match at(Input::Hole) {
            Stop::Asked(asked) => self.answer(at, asked),
            _ => unknown("its own `Deserialize` hides it"),
        };
        self.path.pop();
        (shape, samples.into_iter().find(|sample| accepts(at, sample.clone())))
    }

    fn answer(&mut self, at: Place<'_>, asked: Asked) -> Traced {
        match asked {
            Asked::Scalar(Shape::Text) => address(at).unwrap_or_else(|| (Shape::Text, scalars())),
            Asked::Scalar(shape) => (shape, scalars()),
            Asked::Option => {
                let (inner, _) = self.part("", &|value| at(Input::Some(value.into())));
                (Shape::Option(inner.into()), vec![Input::None])
            }
            Asked::List(rust_type) => {
                // serde reads a set as a list, so only the name of its type tells.
                if rust_type.split('<').next().is_some_and(|name| name.ends_with("Set")) {
                    self.sets.insert(self.path.concat());
                }
                let (item, sample) = self.part("[]", &|item| at(Input::List(vec![last(item)])));
                (Shape::List(item.into()), vec![Input::List(vec![]), Input::List(Vec::from_iter(sample))])
            }
            Asked::Tuple(len) => self.tuple(at, len),
            Asked::Map => self.map(at),
            Asked::Struct { expects, .. } | Asked::Anything { expects }
                if expects.contains("ly tagged enum") =>
            {
                tagged(at).unwrap_or_else(|| unknown("its own `Deserialize` hides it"))
            }
            Asked::Struct { name, fields, .. } => self.named(name, |trace| trace.fields(at, fields)),
            Asked::StructVariant(fields) => self.fields(at, fields),
            Asked::Enum { name, variants } => self.named(name, |trace| trace.variants(at, variants)),
            Asked::Identifier | Asked::Anything { .. } => {
                unknown("it reads any value first, as an untagged enum or a JSON value does")
            }
        }
    }

    fn named(&mut self, name: &'static str, inside: impl FnOnce(&mut Self) -> Traced) -> Traced {
        if let Some(levels) = self.around.iter().rev().position(|outer| *outer == name) {
            return (Shape::Recursive(levels + 1), vec![]);
        }
        self.around.push(name);
        let traced = inside(self);
        self.around.pop();
        traced
    }

    fn tuple(&mut self, at: Place<'_>, len: usize) -> Traced {
        if len > Shape::PARTS.isqrt() {
            return (Shape::too_large(), vec![]);
        }
        let (mut shapes, mut samples) = (Vec::new(), Vec::new());
        while shapes.len() < len && shapes.len() == samples.len() {
            let step = format!(".{}", shapes.len());
            let (shape, sample) =
                self.part(&step, &|item| at(Input::List([&samples[..], &[last(item)]].concat())));
            shapes.push(shape);
            samples.extend(sample);
        }
        shapes.resize(len, Shape::Unknown("the item before it takes no made-up value".into()));
        (Shape::Tuple(shapes), vec![Input::List(samples)])
    }

    fn map(&mut self, at: Place<'_>) -> Traced {
        let at_key = |key| at(Input::Map(vec![last(key)]));
        if let Stop::Asked(Asked::Identifier) = at_key(Input::Hole) {
            return unknown("it has a flattened field");
        }
        let (key, sample) = self.part("[key]", &at_key);
        let value = match sample {
            Some(key) => self.part("[]", &|value| at(Input::Map(vec![key.clone(), last(value)]))).0,
            None => Shape::Unknown("its key takes no made-up value".into()),
        };
        (Shape::Map(key.into(), value.into()), vec![Input::Map(vec![])])
    }

    fn fields(&mut self, at: Place<'_>, names: Names) -> Traced {
        let (mut fields, mut samples) = (BTreeMap::<String, Field>::new(), Vec::new());
        for &name in names {
            let (shape, sample) =
                self.part(&format!(".{name}"), &|value| at(Input::Map(vec![text(name), last(value)])));
            // serde lists aliases among the fields, and reports a duplicate under the main name.
            match sample.clone().map(|sample| at(Input::Map(vec![text(name), sample, text(name)]))) {
                Some(Stop::Twice(main)) if main != name && names.contains(&main) => {
                    fields.entry(main.into()).or_default().aliases.push(name.into());
                }
                _ => {
                    fields.entry(name.into()).or_default().shape = shape;
                    samples.push((name, sample));
                }
            }
        }
        // serde reports the first missing field, in their order.
        let (mut required, mut is_stuck) = (Vec::new(), false);
        for (name, sample) in samples {
            let field = fields.entry(name.into()).or_default();
            field.absent = match at(Input::Map(required.clone())) {
                Stop::Missing(missing) if missing == name => {
                    is_stuck = sample.is_none();
                    required.extend(sample.into_iter().flat_map(|sample| [text(name), sample]));
                    Absent::Refused
                }
                _ if is_stuck && !matches!(field.shape, Shape::Option(_)) => Absent::Unknown,
                _ => Absent::Default,
            };
        }
        let denies_unknown = matches!(at(Input::Map(vec![text(STRANGER)])), Stop::UnknownField);
        (Shape::Struct { fields, denies_unknown }, vec![Input::Map(required)])
    }

    fn variants(&mut self, at: Place<'_>, names: Names) -> Traced {
        let (mut variants, mut samples) = (BTreeMap::new(), Vec::new());
        for &name in names {
            let variant = |content| Input::Variant([text(name), content].into());
            let (shape, sample) = self.part(&format!("::{name}"), &|content| at(variant(content)));
            variants.insert(name.into(), shape);
            samples.extend(sample.map(variant));
        }
        (Shape::Enum { variants, tag: None, has_other: accepts(at, text(STRANGER)) }, samples)
    }
}

/// A grain's address. Its types may change as the variants of an enum do, so it has that shape.
fn address(at: Place<'_>) -> Option<Traced> {
    let Stop::UnknownVariant(types) = at(text(ADDRESS_PROBE)) else { return None };
    let sample = text(&format!("{}/1", types.first()?));
    let variants = types.iter().map(|name| (name.to_string(), Shape::Unit)).collect();
    accepts(at, sample.clone()).then(|| (Shape::Enum { variants, tag: None, has_other: false }, vec![sample]))
}

/// An enum with `tag`. serde buffers its content, so only the variants' names show.
fn tagged(at: Place<'_>) -> Option<Traced> {
    let Stop::Missing(tag) = at(Input::Map(vec![])) else { return None };
    let variant = |name| Input::Map(vec![text(tag), text(name)]);
    let Stop::UnknownVariant(names) = at(variant(STRANGER)) else {
        return Some((
            Shape::Unknown("it is an enum with `tag` and `other`".into()),
            vec![variant(STRANGER)],
        ));
    };
    let content = Shape::Unknown("serde hides the content of an enum with `tag`".into());
    let variants = names.iter().map(|name| (name.to_string(), content.clone())).collect();
    let shape = Shape::Enum { variants, tag: Some(tag.into()), has_other: false };
    Some((shape, names.iter().copied().map(variant).collect()))
}

fn unknown(why: &str) -> Traced {
    (Shape::Unknown(why.into()), [scalars(), vec![Input::Map(vec![])]].concat())
}

fn scalars() -> Vec<Input> {
    [Input::One, Input::True, Input::Unit].into_iter().chain(TEXTS.map(text)).collect()
}

fn accepts(at: Place<'_>, input: Input) -> bool {
    matches!(at(input), Stop::Accepted)
}

fn text(text: &str) -> Input {
    Input::Text(text.into())
}

fn last(input: Input) -> Input {
    Input::Last(input.into())
}

#[cfg(test)]
#[expect(dead_code, reason = "only the types' shapes are used")]
mod tests {
    use serde::{Deserialize, Deserializer};
    use serde_json::{Value, json};

    use super::*;

    fn shape<T: DeserializeOwned>() -> Value {
        json!(Tracer::of::<T>().shape())
    }

    #[test]
    fn defaults_aliases_variants_and_recursion_show() {
        #[derive(Deserialize)]
        enum Skill {
            All(Vec<Skill>),
            Cast {
                cost: std::num::NonZeroU8,
            },
            #[serde(other)]
            Other,
        }
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Hero {
            from: BTreeMap<std::net::IpAddr, (bool, f32)>,
            #[serde(default, alias = "coins")]
            gold: u64,
            skill: Skill,
            heir: Option<Box<Hero>>,
        }
        let cast = json!({"struct": {"fields": {"cost": {"shape": "u8"}}}});
        let variants = json!({"All": {"list": {"recursive": 1}}, "Cast": cast, "Other": "unit"});
        let fields = json!({
            "from": {"shape": {"map": ["text", {"tuple": ["bool", "f32"]}]}},
            "gold": {"shape": "u64", "absent": "default", "aliases": ["coins"]},
            "skill": {"shape": {"enum": {"variants": variants, "has_other": true}}},
            "heir": {"shape": {"option": {"recursive": 1}}, "absent": "default"},
        });
        assert_eq!(shape::<Hero>(), json!({"struct": {"fields": fields, "denies_unknown": true}}));
    }

    #[test]
    fn what_serde_hides_is_unknown_and_hides_no_neighbour() {
        fn panics<'de, D: Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
            String::deserialize(from).map(|_| panic!("no code"))
        }
        #[derive(Deserialize)]
        #[serde(tag = "kind")]
        enum Inside {
            Sword { wear: u8 },
        }
        #[derive(Deserialize)]
        #[serde(tag = "t", content = "c")]
        enum Beside {
            Gold(u8),
        }
        #[derive(Deserialize)]
        struct Flat {
            #[serde(flatten)]
            rest: Value,
        }
        #[derive(Deserialize)]
        struct Odd {
            any: Value,
            flat: Flat,
            #[serde(deserialize_with = "panics")]
            code: u8,
            level: u8,
        }
        let fields = &shape::<Odd>()["struct"]["fields"];
        assert!(fields["any"]["shape"]["unknown"].is_string());
        assert_eq!(fields["flat"], json!({"shape": {"unknown": "it has a flattened field"}}));
        assert_eq!(fields["code"], json!({"shape": "text"}));
        assert_eq!(fields["level"], json!({"shape": "u8", "absent": "unknown"}));
        assert!(shape::<Inside>()["enum"]["variants"]["Sword"]["unknown"].is_string());
        assert_eq!(shape::<Beside>()["enum"]["tag"], "t");
    }

    #[test]
    fn sets_show_by_their_paths() {
        #[derive(Deserialize)]
        enum Bag {
            Open { items: Vec<BTreeSet<u8>>, pair: (Vec<u8>, Option<std::collections::HashSet<u8>>) },
        }
        let (_, sets) = Tracer::of::<BTreeMap<u8, Bag>>().shape_and_sets();
        assert_eq!(Vec::from_iter(sets), ["[]::Open.items[]", "[]::Open.pair.1"]);
    }

    #[test]
    fn a_type_without_an_end_has_a_shape_that_is_read_back() {
        #[derive(Deserialize)]
        struct Tree(Vec<Tree>, Vec<Tree>, Vec<Tree>);
        let json = shape::<Tree>().to_string();
        assert!(json.contains("too deep") && json.len() < 1 << 20);
        serde_json::from_str::<Shape>(&json).unwrap();
    }
}
