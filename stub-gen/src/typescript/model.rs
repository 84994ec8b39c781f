//! What clients see of an application: routes, events, and the shapes of their JSON.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use crate::proto::Error;

/// Everything that goes into the module.
#[derive(Default)]
pub(super) struct Api {
    /// By the name of the grain type.
    pub(super) services: BTreeMap<String, Service>,
    pub(super) events: BTreeMap<String, Shape>,
    pub(super) types: BTreeMap<(TypeId, Direction), Definition>,
    pub(super) warnings: BTreeSet<String>,
}

impl Api {
    /// Adds an interface, if it has routes or views.
    pub(super) fn service(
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
    pub(super) fn event(&mut self, name: &str, shape: Shape) {
        let shape = Shape::union(self.events.remove(name).into_iter().chain([shape]));
        self.events.insert(name.to_owned(), shape);
    }

    /// Whether a type still needs its definition. It then gets an empty one, which ends recursion.
    pub(super) fn begin(&mut self, id: &TypeId, direction: Direction) -> bool {
        let key = (id.clone(), direction);
        let empty = Definition { docs: Vec::new(), parameters: Vec::new(), shape: Shape::UNKNOWN };
        !self.types.contains_key(&key) && self.types.insert(key, empty).is_none()
    }
}

pub(super) struct Service {
    file: PathBuf,
    pub(super) docs: Vec<String>,
    pub(super) routes: Vec<Route>,
    /// The methods whose results clients can watch.
    pub(super) views: Vec<Route>,
}

#[derive(Clone, PartialEq)]
pub(super) struct Route {
    pub(super) name: String,
    pub(super) docs: Vec<String>,
    pub(super) args: Option<Shape>,
    pub(super) result: Shape,
}

/// A type may have two forms: the gateway always writes some fields that a client may leave out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Direction {
    /// What the gateway sends: results and events.
    Output,
    /// What a client sends: arguments.
    Input,
}

/// Identifies a declared type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TypeId {
    pub(super) name: String,
    /// Its package or module, which goes before the name where two types share one.
    pub(super) prefix: String,
    /// Where it is declared. Never printed.
    pub(super) origin: String,
}

#[derive(PartialEq)]
pub(super) struct Definition {
    pub(super) docs: Vec<String>,
    pub(super) parameters: Vec<String>,
    pub(super) shape: Shape,
}

/// A TypeScript type.
#[derive(Clone, PartialEq)]
pub(super) enum Shape {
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
pub(super) struct Member {
    pub(super) name: String,
    pub(super) docs: Vec<String>,
    pub(super) optional: bool,
    pub(super) shape: Shape,
}

impl Shape {
    pub(super) const BOOLEAN: Self = Self::Keyword("boolean");
    pub(super) const NULL: Self = Self::Keyword("null");
    pub(super) const NUMBER: Self = Self::Keyword("number");
    pub(super) const STRING: Self = Self::Keyword("string");
    pub(super) const UNKNOWN: Self = Self::Keyword("unknown");

    /// An integer that is text where JavaScript would round it.
    pub(super) fn big_integer() -> Self {
        Self::Union(vec![Self::NUMBER, Self::STRING])
    }

    /// An object with one member.
    pub(super) fn with(name: &str, shape: Self) -> Self {
        Self::Object(vec![Member { name: name.to_owned(), docs: Vec::new(), optional: false, shape }])
    }

    /// Any one of `shapes`.
    pub(super) fn union(shapes: impl IntoIterator<Item = Self>) -> Self {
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
    pub(super) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Object(first), Self::Object(second)) => Self::Object([first, second].concat()),
            (first, second) => Self::Intersection(vec![first, second]),
        }
    }

    /// Whether it names one of these types.
    pub(super) fn mentions(&self, ids: &BTreeSet<&TypeId>) -> bool {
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
