//! The routes and events of a `.proto` file, in the proto3 JSON mapping. The gateway writes default values too.

use std::{collections::BTreeSet, path::Path};

use prost_reflect::{FieldDescriptor, FileDescriptor, Kind};

use super::model::{Api, Definition, Direction, Member, Route, Shape, TypeId};
use crate::{
    ir::ClientMark,
    proto::{
        Error,
        services::{self, Wishes, comment},
        sources::{self, Contract},
    },
};

/// Adds the services of `file`, and the events of it and its imports.
pub(super) fn describe(file: &Path, includes: &[&Path], api: &mut Api) -> Result<(), Error> {
    let contract = sources::read(&[file], includes)?;
    let mut shapes = Shapes { contract: &contract, api };
    let wishes = Wishes { skip_streaming: true, imported: Some(false) };
    for service in services::choose(&contract, wishes, &BTreeSet::new())? {
        let declared = contract.pool.get_service_by_name(&service.name).expect("chosen from this pool");
        let (mut routes, mut views) = (Vec::new(), Vec::new());
        for method in service.methods {
            let (is_route, is_view) =
                (method.client.is_some_and(ClientMark::is_route), method.view.is_some());
            if !is_route && !is_view {
                continue;
            }
            let rpc = declared.methods().find(|m| m.name() == method.name).expect("chosen from this service");
            let has_args = rpc.input().fields().len() > 0;
            let args = has_args.then(|| shapes.kind(&Kind::Message(rpc.input()), Direction::Input));
            let result = shapes.kind(&Kind::Message(rpc.output()), Direction::Output);
            let route = Route { name: method.name, docs: method.docs, args, result };
            views.extend(is_view.then(|| route.clone()));
            routes.extend(is_route.then_some(route));
        }
        shapes.api.service(file, &service.name, service.docs, routes, views)?;
    }
    for event in services::events(&contract)? {
        let shape = shapes.kind(&Kind::Message(event.clone()), Direction::Output);
        shapes.api.event(event.full_name(), shape);
    }
    Ok(())
}

/// Turns types into shapes, and defines those that it reaches.
struct Shapes<'a> {
    contract: &'a Contract,
    api: &'a mut Api,
}

impl Shapes<'_> {
    fn kind(&mut self, kind: &Kind, direction: Direction) -> Shape {
        match kind {
            Kind::Bool => Shape::BOOLEAN,
            Kind::String => Shape::STRING,
            Kind::Bytes => self.api.scalar("bytes", Shape::STRING),
            Kind::Double => self.api.scalar("f64", Shape::NUMBER),
            Kind::Float => self.api.scalar("f32", Shape::NUMBER),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => self.api.scalar("i32", Shape::NUMBER),
            Kind::Uint32 | Kind::Fixed32 => self.api.scalar("u32", Shape::NUMBER),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => self.api.scalar("i64", integer_64(direction)),
            Kind::Uint64 | Kind::Fixed64 => self.api.scalar("u64", integer_64(direction)),
            Kind::Enum(e) => self.named(&e.parent_file(), e.full_name(), e.path(), direction, |_| {
                Shape::union(e.values().map(|value| Shape::Literal(value.name().to_owned())))
            }),
            Kind::Message(m) => self.named(&m.parent_file(), m.full_name(), m.path(), direction, |shapes| {
                Shape::Object(m.fields().map(|field| shapes.member(&field, direction)).collect())
            }),
        }
    }

    fn named(
        &mut self,
        file: &FileDescriptor,
        full_name: &str,
        path: &[i32],
        direction: Direction,
        define: impl FnOnce(&mut Self) -> Shape,
    ) -> Shape {
        if let Some(shape) = well_known(self.api, full_name, direction) {
            return shape;
        }
        let origin = self.contract.opened.path(file.name()).and_then(|path| path.canonicalize().ok());
        let id = TypeId {
            name: full_name[file.package_name().len()..].trim_start_matches('.').to_owned(),
            prefix: file.package_name().to_owned(),
            origin: origin.unwrap_or_default().display().to_string(),
        };
        if self.api.begin(&id, direction) {
            let definition =
                Definition { docs: comment(file, path), parameters: Vec::new(), shape: define(self) };
            self.api.types.insert((id.clone(), direction), definition);
        }
        Shape::Named(id, Vec::new())
    }

    fn member(&mut self, field: &FieldDescriptor, direction: Direction) -> Member {
        let shape = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                Shape::Map(self.kind(&entry.map_entry_value_field().kind(), direction).into())
            }
            kind if field.is_list() => Shape::List(self.kind(&kind, direction).into()),
            kind => self.kind(&kind, direction),
        };
        Member {
            name: field.json_name().to_owned(),
            docs: comment(&field.parent_file(), field.path()),
            optional: direction == Direction::Input || field.supports_presence(),
            shape,
        }
    }
}

fn integer_64(direction: Direction) -> Shape {
    match direction {
        Direction::Output => Shape::STRING,
        Direction::Input => Shape::big_integer(),
    }
}

/// The types that have a JSON form of their own.
fn well_known(api: &Api, full_name: &str, direction: Direction) -> Option<Shape> {
    Some(match full_name.strip_prefix("google.protobuf.")? {
        "Timestamp" | "Duration" | "FieldMask" | "StringValue" => Shape::STRING,
        "BytesValue" => api.scalar("bytes", Shape::STRING),
        "DoubleValue" => api.scalar("f64", Shape::NUMBER),
        "FloatValue" => api.scalar("f32", Shape::NUMBER),
        "Int32Value" => api.scalar("i32", Shape::NUMBER),
        "UInt32Value" => api.scalar("u32", Shape::NUMBER),
        "Int64Value" => api.scalar("i64", integer_64(direction)),
        "UInt64Value" => api.scalar("u64", integer_64(direction)),
        "BoolValue" => Shape::BOOLEAN,
        "NullValue" => Shape::NULL,
        "Value" => Shape::UNKNOWN,
        "ListValue" => Shape::List(Shape::UNKNOWN.into()),
        "Struct" => Shape::Map(Shape::UNKNOWN.into()),
        "Any" => Shape::with("@type", Shape::STRING).and(Shape::Map(Shape::UNKNOWN.into())),
        "Empty" => Shape::Object(Vec::new()),
        _ => return None,
    })
}
