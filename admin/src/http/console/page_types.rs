//! Writes the bridge's messages as TypeScript types, against which the page's scripts are checked.

use std::{collections::BTreeMap, fs};

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::bridge::METHODS;

#[derive(Default)]
struct Interfaces(BTreeMap<String, String>);

impl Interfaces {
    fn add(&mut self, message: &MessageDescriptor) -> String {
        let fields = message.fields().map(|field| {
            let optional = if field.supports_presence() { "?" } else { "" };
            format!("{}{optional}: {}", field.json_name(), self.type_of(&field))
        });
        let (name, fields) = (message.name(), Vec::from_iter(fields).join("; "));
        self.0.insert(name.into(), format!("interface {name} {{ {fields} }}"));
        name.into()
    }

    fn type_of(&mut self, field: &FieldDescriptor) -> String {
        let one = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                format!("Record<string, {}>", self.type_of(&entry.map_entry_value_field()))
            }
            Kind::Message(message) => self.add(&message),
            Kind::Bool => "boolean".into(),
            Kind::Double | Kind::Float | Kind::Int32 | Kind::Sint32 | Kind::Uint32 => "number".into(),
            _ => "string".into(),
        };
        if field.is_list() { one + "[]" } else { one }
    }
}

#[test]
fn the_golden_types_of_the_page_are_those_of_the_contracts() {
    let mut interfaces = Interfaces::default();
    let methods = String::from_iter(METHODS.iter().map(|method| {
        format!(
            "    {}: [{}, {}];\n",
            method.name(),
            interfaces.add(&method.input()),
            interfaces.add(&method.output())
        )
    }));
    let text = format!(
        "// Written by `cargo xtask bless` from proto/proto/millet/admin/v1.\n\n\
         declare namespace Admin {{\n  interface Methods {{\n{methods}  }}\n  {}\n}}\n",
        Vec::from_iter(interfaces.0.into_values()).join("\n  ")
    );
    if millet_testkit::is_blessing() {
        fs::write("page/admin.d.ts", &text).unwrap();
    }
    assert!(fs::read_to_string("page/admin.d.ts").unwrap() == text, "run cargo xtask bless");
}
