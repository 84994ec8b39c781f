//! Rust names for everything in a contract. Any two things may meet: a message `ChatRef` and the reference of a
//! service `Chat`, services `hall` and `Hall`, a service `Lobby` and a package `lobby` beside it. Who comes first keeps
//! its name: packages, then messages and enums, then what is generated for services. The other gets an underscore.

use std::collections::{HashMap, HashSet};

use heck::{ToSnakeCase as _, ToUpperCamelCase as _};
use proc_macro2::{Ident, Span};
use prost_reflect::{
    MessageDescriptor,
    prost_types::{
        DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
        field_descriptor_proto::{Label, Type},
    },
};

use super::{comments, services::Service, stand_ins::StandIns};
use crate::ir;

/// The names of a contract.
#[derive(Default)]
pub(super) struct Names {
    pub(super) stand_ins: StandIns,
    /// What there is in the Rust module of each package.
    scopes: HashMap<Vec<String>, Scope>,
    /// Types and values whose name for prost-build is not their own, by full name with a dot before it.
    changed: HashMap<String, String>,
    /// The Rust type and module of each message, by full name with a dot before it.
    messages: HashMap<String, (String, String)>,
}

/// The names in one Rust module, struct or enum.
#[derive(Default)]
struct Scope {
    taken: HashSet<String>,
    packages: HashSet<String>,
    /// Modules that had to make room for a package, with the name that they have where it is not included.
    made_room: Vec<(String, String)>,
}

impl Scope {
    fn free(&mut self, wanted: &str) -> String {
        let mut name = if wanted.is_empty() { "__".to_owned() } else { wanted.to_owned() };
        while self.taken.contains(&name) || self.packages.contains(&name) {
            name = format!("{}_", name.trim_start_matches("r#"));
        }
        let is_first = !self.made_room.iter().any(|(had, _)| had == wanted);
        if name != wanted && self.packages.contains(wanted) && is_first {
            self.made_room.push((wanted.to_owned(), name.clone()));
        }
        self.taken.insert(name.clone());
        name
    }

    /// Takes the names of types that prost-build writes without a path.
    fn reserve<'a>(&mut self, fields: impl Iterator<Item = &'a FieldDescriptorProto>, has_enums: bool) {
        let types = fields.filter_map(|f| match f.r#type() {
            Type::Bool => Some("bool"),
            Type::Double => Some("f64"),
            Type::Float => Some("f32"),
            Type::Int32 | Type::Sint32 | Type::Sfixed32 | Type::Enum => Some("i32"),
            Type::Int64 | Type::Sint64 | Type::Sfixed64 => Some("i64"),
            Type::Uint32 | Type::Fixed32 => Some("u32"),
            Type::Uint64 | Type::Fixed64 => Some("u64"),
            Type::String | Type::Bytes | Type::Message | Type::Group => None,
        });
        let of_enums = if has_enums { &["str", "i32"][..] } else { &[] };
        self.taken.extend(types.chain(of_enums.iter().copied()).map(str::to_owned));
    }
}

/// What the code of a service is called.
pub(super) struct ServiceNames {
    pub(super) marker: Ident,
    pub(super) grain: Ident,
    pub(super) message: Ident,
    pub(super) reference: Ident,
    pub(super) module: Ident,
    /// Function and type of each method.
    pub(super) methods: Vec<(Ident, Ident)>,
}

/// The Rust module of a package, as prost-build makes it.
pub(super) fn module_path(package: &str) -> Vec<String> {
    package.split('.').filter(|part| !part.is_empty()).map(snake).collect()
}

fn snake(name: &str) -> String {
    keyword(&name.to_snake_case())
}

fn camel(name: &str) -> String {
    keyword(&name.to_upper_camel_case())
}

/// As prost-build does it.
fn keyword(name: &str) -> String {
    match name {
        "_" | "extern" => format!("{name}_"),
        _ if name.starts_with(|c: char| c.is_numeric()) => format!("_{name}"),
        _ => ir::ident(name, Span::call_site()).map_or_else(|_| name.to_owned(), |i| i.to_string()),
    }
}

impl Names {
    /// Names all types of `files` and changes what prost-build would name in a way that does not compile.
    pub(super) fn settle(files: &mut [FileDescriptorProto]) -> Self {
        let mut names = Self::default();
        for file in files.iter() {
            let path = module_path(file.package());
            for (depth, part) in path.iter().enumerate() {
                names.scopes.entry(path[..depth].to_vec()).or_default().packages.insert(part.clone());
            }
            let fields = file.message_type.iter().flat_map(in_struct);
            names.scopes.entry(path).or_default().reserve(fields, !file.enum_type.is_empty());
        }
        for file in files.iter_mut() {
            let path = module_path(file.package());
            let mut scope = names.scopes.remove(&path).unwrap_or_default();
            let package =
                if file.package().is_empty() { String::new() } else { format!(".{}", file.package()) };
            let is_proto2 = file.syntax() != "proto3";
            for m in &mut file.message_type {
                names.message(&mut scope, (&package, &package), is_proto2, m);
            }
            for e in &mut file.enum_type {
                names.enumeration(&mut scope, (&package, &package), e);
            }
            names.scopes.insert(path, scope);
            comments::settle(file, &mut names.stand_ins);
        }
        if !names.changed.is_empty() {
            files.iter_mut().for_each(|file| names.refer(file));
        }
        names
    }

    /// `place` is the full name of what it stands in, as declared and as prost-build gets it.
    fn message(&mut self, scope: &mut Scope, place: (&str, &str), is_proto2: bool, m: &mut DescriptorProto) {
        let declared = format!("{}.{}", place.0, m.name());
        let (upper, lower) = (camel(m.name()), snake(m.name()));
        if !is_entry(m) {
            let name = scope.free(&upper);
            let module = if has_module(m) { scope.free(&lower) } else { lower.clone() };
            if (&name, &module) != (&upper, &lower) {
                m.name = Some(self.stand_ins.name(&name, &module));
            }
            self.messages.insert(declared.clone(), (name, module));
        }
        let given = format!("{}.{}", place.1, m.name());
        let mut inner = Scope::default();
        let nested = m.nested_type.iter().filter(|n| !is_entry(n)).flat_map(in_struct);
        let variants = m.field.iter().filter(|f| oneof(f).is_some());
        inner.reserve(nested.chain(variants), !m.enum_type.is_empty());
        for n in &mut m.nested_type {
            self.message(&mut inner, (&declared, &given), is_proto2, n);
        }
        for e in &mut m.enum_type {
            self.enumeration(&mut inner, (&declared, &given), e);
        }
        if !is_entry(m) {
            let mut fields = Scope::default();
            self.fields(&mut fields, is_proto2, m);
            self.oneofs(&mut fields, &mut inner, m);
        }
        if declared != given {
            self.changed.insert(declared, given);
        }
    }

    /// Fields, and the functions that prost derives for them.
    fn fields(&mut self, fields: &mut Scope, is_proto2: bool, m: &mut DescriptorProto) {
        let mut functions = HashSet::new();
        for f in m.field.iter_mut().filter(|f| oneof(f).is_none()) {
            let wanted = snake(f.name());
            let entry = m.nested_type.iter().find(|n| f.type_name().ends_with(&format!(".{}", n.name())));
            let mut name = fields.free(&wanted);
            while clashes(f, entry, is_proto2, &name, &functions) {
                name = fields.free(&format!("{}_", name.trim_start_matches("r#")));
            }
            functions.extend(derived(f, entry, is_proto2, &name));
            if name != wanted {
                f.name = Some(self.stand_ins.name(&name, &name));
            }
        }
    }

    /// A oneof is a field of the struct, an enum beside the nested types, and has a variant for each of its own fields.
    fn oneofs(&mut self, fields: &mut Scope, inner: &mut Scope, m: &mut DescriptorProto) {
        let nested = m.nested_type.iter().map(|n| n.name()).chain(m.enum_type.iter().map(|e| e.name()));
        let nested: Vec<String> = nested.map(camel).collect();
        for (number, o) in (0..).zip(&mut m.oneof_decl) {
            let mut variants = Scope::default();
            for f in m.field.iter_mut().filter(|f| oneof(f) == Some(number)) {
                let wanted = camel(f.name());
                let name = variants.free(&wanted);
                if name != wanted {
                    f.name = Some(self.stand_ins.name(&name, &name));
                }
            }
            if variants.taken.is_empty() {
                // That of an `optional` field, which is none for prost-build either.
                continue;
            }
            let (mut upper, lower) = (camel(o.name()), snake(o.name()));
            if nested.contains(&upper) {
                upper.push_str("OneOf");
            }
            let (ty, field) = (inner.free(&upper), fields.free(&lower));
            if (&ty, &field) != (&upper, &lower) {
                o.name = Some(self.stand_ins.name(&ty, &field));
            }
        }
    }

    fn enumeration(&mut self, scope: &mut Scope, place: (&str, &str), e: &mut EnumDescriptorProto) {
        let declared = format!("{}.{}", place.0, e.name());
        let wanted = camel(e.name());
        let name = scope.free(&wanted);
        if name != wanted {
            e.name = Some(self.stand_ins.name(&name, &name));
        }
        let given = format!("{}.{}", place.1, e.name());
        let prefix = camel(e.name());
        let (mut variants, mut by_number) = (Scope::default(), HashMap::new());
        for v in &mut e.value {
            let value = format!("{declared}.{}", v.name());
            // Another name for the same number: prost-build leaves it out.
            if let Some(first) = by_number.get(&v.number()) {
                self.changed.insert(value, String::clone(first));
                continue;
            }
            let wanted = without_prefix(&prefix, &camel(v.name()));
            let name = variants.free(&wanted);
            if name != wanted {
                v.name = Some(self.stand_ins.value(&name, v.name()));
                self.changed.insert(value, v.name().to_owned());
            }
            by_number.insert(v.number(), v.name().to_owned());
        }
        if declared != given {
            self.changed.insert(declared, given);
        }
    }

    /// Brings references to types and values up to date.
    fn refer(&self, file: &mut FileDescriptorProto) {
        file.message_type.iter_mut().for_each(|m| self.refer_fields(m));
        for m in file.service.iter_mut().flat_map(|s| &mut s.method) {
            for ty in [&mut m.input_type, &mut m.output_type].into_iter().flatten() {
                *ty = self.given(ty);
            }
        }
    }

    fn refer_fields(&self, m: &mut DescriptorProto) {
        for f in &mut m.field {
            if let (Some(ty), Some(default)) = (&f.type_name, &mut f.default_value)
                && let Some(value) = self.changed.get(&format!("{ty}.{default}"))
            {
                default.clone_from(value);
            }
            f.type_name = f.type_name.as_deref().map(|ty| self.given(ty));
        }
        m.nested_type.iter_mut().for_each(|n| self.refer_fields(n));
    }

    /// The full name under which prost-build knows a type.
    pub(super) fn given(&self, declared: &str) -> String {
        self.changed.get(declared).cloned().unwrap_or_else(|| declared.to_owned())
    }

    /// The Rust type of a message, seen from the module of its package: `outer::Inner`.
    pub(super) fn path(&self, message: &MessageDescriptor) -> String {
        let names = |m: &MessageDescriptor| {
            self.messages.get(&format!(".{}", m.full_name())).cloned().unwrap_or_default()
        };
        let parents = std::iter::successors(message.parent_message(), MessageDescriptor::parent_message);
        parents.fold(names(message).0, |path, parent| format!("{}::{path}", names(&parent).1))
    }

    /// Names the code of a service.
    ///
    /// # Errors
    /// A name cannot be one in Rust.
    pub(super) fn service(&mut self, service: &Service, has_enums: bool) -> syn::Result<ServiceNames> {
        let scope = self.scopes.entry(module_path(&service.package)).or_default();
        if has_enums {
            // Their code names these variants, and a marker is a value as well.
            scope.taken.extend(["Some", "None"].map(str::to_owned));
        }
        let named = |scope: &mut Scope, name: &str| {
            let wanted = ir::ident(name, Span::call_site())?.to_string();
            ir::ident(&scope.free(&wanted), Span::call_site())
        };
        let stem = service.name.rsplit('.').next().unwrap_or_default().to_upper_camel_case();
        let stem = if stem.is_empty() { "__".to_owned() } else { stem };
        let (mut functions, mut types) = (Scope::default(), Scope::default());
        let mut method =
            |name: &str| Ok((named(&mut functions, &snake(name))?, named(&mut types, &ir::camel(name))?));
        Ok(ServiceNames {
            marker: named(scope, &stem)?,
            grain: named(scope, &format!("{stem}Grain"))?,
            message: named(scope, &format!("{stem}Msg"))?,
            reference: named(scope, &format!("{stem}Ref"))?,
            module: named(scope, &ir::snake(&stem))?,
            methods: service.methods.iter().map(|m| method(&m.name)).collect::<syn::Result<_>>()?,
        })
    }

    /// Code by which modules that made room for a package are found under their first name all the same, where that
    /// package is not included beside them: what is imported by `*` gives way to what stands there.
    pub(super) fn made_room(&self, module: &[String]) -> String {
        let moved = self.scopes.get(module).map_or(&[][..], |scope| &scope.made_room);
        if moved.is_empty() {
            return String::new();
        }
        let allow = "#[allow(unused_imports)]";
        let uses = moved.iter().map(|(had, has)| format!("{allow} pub use super::{has} as {had};"));
        let uses: String = uses.collect();
        format!("#[doc(hidden)] pub mod __made_room {{ {uses} }} {allow} pub use __made_room::*;")
    }
}

/// The oneof of a field, if the contract declares one.
fn oneof(f: &FieldDescriptorProto) -> Option<i32> {
    f.oneof_index.filter(|_| !f.proto3_optional())
}

/// Whether it stands for a key and a value of a map.
fn is_entry(m: &DescriptorProto) -> bool {
    m.options.as_ref().is_some_and(|o| o.map_entry())
}

/// The fields whose types are written in the struct of a message.
fn in_struct(m: &DescriptorProto) -> impl Iterator<Item = &FieldDescriptorProto> {
    let entries = m.nested_type.iter().filter(|n| is_entry(n)).flat_map(|n| &n.field);
    m.field.iter().filter(|f| oneof(f).is_none()).chain(entries)
}

/// Whether prost-build makes a module for what stands in a message.
fn has_module(m: &DescriptorProto) -> bool {
    !m.enum_type.is_empty()
        || m.nested_type.iter().any(|n| !is_entry(n))
        || m.field.iter().any(|f| oneof(f).is_some())
}

/// `StanceLow` of an enum `Stance` is `Low`, as prost-build has it.
fn without_prefix(prefix: &str, name: &str) -> String {
    let short = name.strip_prefix(prefix).filter(|s| s.starts_with(char::is_uppercase));
    keyword(short.unwrap_or(name))
}

/// The functions that prost derives for a field.
fn derived(
    f: &FieldDescriptorProto,
    entry: Option<&DescriptorProto>,
    is_proto2: bool,
    name: &str,
) -> Vec<String> {
    let name = name.trim_start_matches("r#");
    let made = |marks: [&str; 2]| marks.map(|mark| format!("{mark}{name}")).to_vec();
    let is_optional = f.proto3_optional() || (is_proto2 && f.label() == Label::Optional);
    match (f.r#type(), f.label()) {
        (Type::Message, Label::Repeated) if holds_enums(entry) => made(["get_", "insert_"]),
        (Type::Enum, Label::Repeated) => made(["", "push_"]),
        (Type::Enum, _) => made(["", "set_"]),
        (Type::Message | Type::Group, _) => Vec::new(),
        _ if is_optional => vec![name.to_owned()],
        _ => Vec::new(),
    }
}

/// Whether `entry` is one of a map to an enum.
fn holds_enums(entry: Option<&DescriptorProto>) -> bool {
    entry.is_some_and(|e| is_entry(e) && e.field.iter().any(|f| f.r#type() == Type::Enum))
}

/// Whether prost cannot derive its functions for a field of this name: another field has one of them, or the name is a
/// keyword and the field a map to an enum.
fn clashes(
    f: &FieldDescriptorProto,
    entry: Option<&DescriptorProto>,
    is_proto2: bool,
    name: &str,
    functions: &HashSet<String>,
) -> bool {
    let is_keyword = name.starts_with("r#");
    let derived = derived(f, entry, is_proto2, name);
    derived.iter().any(|d| functions.contains(d) || (is_keyword && d.starts_with("insert_")))
}
