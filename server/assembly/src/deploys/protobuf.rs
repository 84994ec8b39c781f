//! The shapes of a contract's requests and results, from its descriptors.

use std::collections::BTreeMap;

use millet_codec::manifest::{Absent, Field, Method, Shape};
use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

/// Sets the shapes of a service's methods. Those that the descriptors lack stay unknown.
pub(super) fn fill(descriptors: &[u8], service: &str, methods: &mut BTreeMap<String, Method>) {
    let service = DescriptorPool::decode(descriptors).ok().and_then(|pool| pool.get_service_by_name(service));
    for described in service.iter().flat_map(|service| service.methods()) {
        if let Some(method) = methods.get_mut(described.name()) {
            method.arguments = Walk::default().fields(described.input());
            method.result = Walk::default().kind(Kind::Message(described.output()));
        }
    }
}

#[derive(Default)]
struct Walk {
    around: Vec<MessageDescriptor>,
    part_count: usize,
}

impl Walk {
    fn fields(&mut self, message: MessageDescriptor) -> BTreeMap<String, Field> {
        self.around.push(message.clone());
        let fields = message.fields().map(|field| (field.json_name().into(), self.field(&field))).collect();
        self.around.pop();
        fields
    }

    fn field(&mut self, field: &FieldDescriptor) -> Field {
        self.part_count += 1;
        let shape = match field.kind() {
            Kind::Message(entry) if field.is_map() => Shape::Map(
                self.kind(entry.map_entry_key_field().kind()).into(),
                self.kind(entry.map_entry_value_field().kind()).into(),
            ),
            kind if field.is_list() => Shape::List(self.kind(kind).into()),
            kind => self.kind(kind),
        };
        Field { shape, absent: Absent::Default, aliases: Vec::new(), number: Some(field.number()) }
    }

    fn kind(&mut self, kind: Kind) -> Shape {
        match kind {
            Kind::Message(message) => match self.around.iter().rev().position(|outer| *outer == message) {
                Some(levels) => Shape::Recursive(levels + 1),
                // A message in a list or map is two levels.
                None if 2 * self.around.len() >= Shape::DEPTH || self.part_count > Shape::PARTS => {
                    Shape::too_large()
                }
                None => Shape::Struct { fields: self.fields(message), denies_unknown: false },
            },
            Kind::Enum(values) => {
                let number = |number| Shape::Encoded(format!("number {number}"));
                let variants =
                    values.values().map(|value| (value.name().into(), number(value.number()))).collect();
                Shape::Enum { variants, tag: None, has_other: false }
            }
            Kind::Bool => Shape::Bool,
            Kind::Int32 => Shape::I32,
            Kind::Int64 => Shape::I64,
            Kind::Uint32 => Shape::U32,
            Kind::Uint64 => Shape::U64,
            Kind::String => Shape::Text,
            Kind::Bytes => Shape::Bytes,
            other => Shape::Encoded(format!("{other:?}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_contract_shows_the_numbers_and_json_names_of_its_fields() {
        let mut methods = BTreeMap::from([("ListStored".to_owned(), Method::default())]);
        fill(millet_proto::DESCRIPTORS, "millet.admin.v1.DataService", &mut methods);
        let Method { arguments, result: Shape::Struct { fields, .. }, .. } = &methods["ListStored"] else {
            panic!()
        };
        assert_eq!((&arguments["type"].shape, arguments["page"].number), (&Shape::Text, Some(2)));
        assert_eq!(fields["skippedStores"].shape, Shape::List(Shape::Text.into()));
    }
}
