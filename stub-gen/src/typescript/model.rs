//! What clients see of an application: routes, events, and the shapes of their JSON.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use crate::proto::Error;

/// Everything that goes into the module.
#[derive(Default)]
pub(crate) struct Api {
    /// By the name of the grain type.
    pub(crate) services: BTreeMap<String, Service>,
    pub(crate) events: BTreeMap<String, Shape>,
    pub(crate) types: BTreeMap<(TypeId, Direction), Definition>,
    pub(crate) warnings: BTreeSet<String>,
    /// Numbers and bytes are keywords of their own, such as `u32`, in place of their TypeScript types.
    pub(crate) names_scalars: bool,
}

impl Api {
    /// The shape of `bytes`, or of the Rust number of this name.
    pub(crate) fn scalar(&self, name: &str, typescript: Shape) -> Shape {
        let mut names = "bytes u8 u16 u32 u64 usize i8 i16 i32 i64 isize f32 f64".split(' ');
        names.find(|known| self.names_scalars && *known == name).map_or(typescript, Shape::Keyword)
    }

    /// Adds an interface, if it has routes or views.
    pub(crate) fn service(
        &mut self,
        file: &Path,
        name: &str,
        docs: Vec<String>,
        routes: Vec<Route>,
        views: Vec<Route>,
    ) -> Result<(), Error> {
        if routes.is_empty() && views.is_empty() {
            return Ok(());
        }
        if let Some(other) =
            self.services.get(name).filter(|other| other.routes != routes || other.views != views)
        {
            let other = other.file.display();
            return Err(super::at(
                file,
                format_args!("{name} is also declared in {other}; leave one of them out"),
            ));
        }
        self.services.insert(name.to_owned(), Service { file: file.to_owned(), docs, routes, views });
        Ok(())
    }

    /// Adds an event. Several types may be sent under one name.
    pub(crate) fn event(&mut self, name: &str, shape: Shape) {
        let shape = Shape::union(self.events.remove(name).into_iter().chain([shape]));
        self.events.insert(name.to_owned(), shape);
    }

    /// Whether a type still needs its definition. It then gets an empty one, which ends recursion.
    pub(crate) fn begin(&mut self, id: &TypeId, direction: Direction) -> bool {
        let key = (id.clone(), direction);
        let empty = Definition { docs: Vec::new(), parameters: Vec::new(), shape: Shape::UNKNOWN };
        !self.types.contains_key(&key) && self.types.insert(key, empty).is_none()
    }
}

pub(crate) struct Service {
    file: PathBuf,
    pub(crate) docs: Vec<String>,
    pub(crate) routes: Vec<Route>,
    /// The methods whose results clients can watch.
    pub(crate) views: Vec<Route>,
}

#[derive(Clone, PartialEq)]
pub(crate) struct Route {
    pub(crate) name: String,
    pub(crate) docs: Vec<String>,
    pub(crate) args: Option<Shape>,
    pub(crate) result: Shape,
}

/// A type may have two forms: the gateway always writes some fields that a client may leave out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Direction {
    /// What the gateway sends: results and events.
    Output,
    /// What a client sends: arguments.
    Input,
}

/// Identifies a declared type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeId {
    pub(crate) name: String,
    /// Its package or module, which goes before the name where two types share one.
    pub(crate) prefix: String,
    /// Where it is declared. Never printed.
    pub(crate) origin: String,
}

#[derive(PartialEq)]
pub(crate) struct Definition {
    pub(crate) docs: Vec<String>,
    pub(crate) parameters: Vec<String>,
    pub(crate) shape: Shape,
}

/// A TypeScript type.
#[derive(Clone, PartialEq)]
pub(crate) enum Shape {
    Keyword(&'static str),
    /// Exactly this text.
    Literal(String),
    /// A declared type, with its type arguments.
    Named(TypeId, Vec<Shape>),
    Parameter(String),
    List(Box<Shape>),
    Map(Box<Shape>),
    Tuple(Vec<Shape>),
    Object(Vec<Member>),
    Union(Vec<Shape>),
    Intersection(Vec<Shape>),
}

#[derive(Clone, PartialEq)]
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) docs: Vec<String>,
    pub(crate) optional: bool,
    pub(crate) shape: Shape,
}

impl Shape {
    pub(crate) const BOOLEAN: Self = Self::Keyword("boolean");
    pub(crate) const NULL: Self = Self::Keyword("null");
    pub(crate) const NUMBER: Self = Self::Keyword("number");
    pub(crate) const STRING: Self = Self::Keyword("string");
    pub(crate) const UNKNOWN: Self = Self::Keyword("unknown");

    /// An integer that is text where JavaScript would round it.
    pub(crate) fn big_integer() -> Self {
        Self::Union(vec![Self::NUMBER, Self::STRING])
    }

    /// An object with one member.
    pub(crate) fn with(name: &str, shape: Self) -> Self {
        Self::Object(vec![Member { name: name.to_owned(), docs: Vec::new(), optional: false, shape }])
    }

    /// Any one of `shapes`.
    pub(crate) fn union(shapes: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Vec::new();
        for shape in shapes.into_iter().flat_map(|s| if let Self::Union(inner) = s { inner } else { vec![s] })
        {
            if !all.contains(&shape) {
                all.push(shape);
            }
        }
        match all.len() {
            0 => Self::Keyword("never"),
            1 => all.remove(0),
            _ => Self::Union(all),
        }
    }

    /// An object with the members of both.
    pub(crate) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Object(first), Self::Object(second)) => Self::Object([first, second].concat()),
            (first, second) => Self::Intersection(vec![first, second]),
        }
    }

    /// A copy in which `change` has seen every part, the inner ones first.
    pub(crate) fn rewritten(&self, change: &impl Fn(&mut Self)) -> Self {
        let mut copy = self.clone();
        let rewrite = |part: &mut Self| *part = part.rewritten(change);
        match &mut copy {
            Self::Keyword(_) | Self::Literal(_) | Self::Parameter(_) => {}
            Self::List(part) | Self::Map(part) => rewrite(part),
            Self::Named(_, parts) | Self::Tuple(parts) | Self::Union(parts) | Self::Intersection(parts) => {
                parts.iter_mut().for_each(rewrite)
            }
            Self::Object(members) => members.iter_mut().for_each(|member| rewrite(&mut member.shape)),
        }
        change(&mut copy);
        copy
    }

    /// Whether it names one of these types.
    pub(crate) fn mentions(&self, ids: &BTreeSet<&TypeId>) -> bool {
        let any = |shapes: &[Self]| shapes.iter().any(|shape| shape.mentions(ids));
        match self {
            Self::Keyword(_) | Self::Literal(_) | Self::Parameter(_) => false,
            Self::Named(id, arguments) => ids.contains(id) || any(arguments),
            Self::List(shape) | Self::Map(shape) => shape.mentions(ids),
            Self::Tuple(shapes) | Self::Union(shapes) | Self::Intersection(shapes) => any(shapes),
            Self::Object(members) => members.iter().any(|member| member.shape.mentions(ids)),
        }
    }
}
