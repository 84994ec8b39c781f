//! The routes and events of Rust sources, as serde's derives and `millet_codec::json::Form::Sent` have them.
//! A type whose JSON does not follow from the sources is `unknown`, with a warning.

use quote::ToTokens as _;
use syn::{Data, Field, Fields, Meta, Type, Variant};

use super::{
    aliases::{Scoped, arguments},
    at,
    attributes::{self, Serde},
    items::{Body, Declared, Items, name},
    model::{Api, Definition, Direction, Member, Route, Shape, TypeId},
};
use crate::{
    event,
    grain::{self, docs},
    ir::{Args, Details, Method},
    proto::Error,
};

/// Adds the `#[grain]` blocks and `#[event]` types.
pub(super) fn describe(items: &Items, api: &mut Api) -> Result<(), Error> {
    api.warnings.extend(items.unread());
    for (module, block) in &items.grains {
        let file = items.file(module);
        for attribute in attributes::named(&block.attrs, "grain") {
            let interface = options(&attribute).and_then(|options| grain::read(options, block));
            let (interface, details) =
                interface.map_err(|e| at(file, format_args!("impl {}: {e}", text(&block.self_ty))))?;
            let (mut routes, mut views) = (Vec::new(), Vec::new());
            for method in interface.methods {
                let is_route = details.is_route(&method);
                let is_view = details.views.iter().any(|(name, _)| *name == method.name);
                if is_route || is_view {
                    let place = format!("{}.{}", interface.name, method.name);
                    let route = Shapes::new(items, api, module, place).route(method, &details);
                    views.extend(is_view.then(|| route.clone()));
                    routes.extend(is_route.then_some(route));
                }
            }
            api.service(file, &interface.name, interface.docs, routes, views)?;
        }
    }
    for (path, declared) in &items.types {
        let Some((name, module)) = path.split_last() else { continue };
        for attribute in attributes::named(&declared.attributes, "event") {
            let options: event::Options =
                options(&attribute).map_err(|e| at(items.file(module), format_args!("{name}: {e}")))?;
            let shape =
                Shapes::new(items, api, module, name.clone()).named(module, name, declared, Vec::new());
            api.event(&options.name, shape);
        }
    }
    Ok(())
}

fn options<T: syn::parse::Parse>(attribute: &Meta) -> syn::Result<T> {
    syn::parse2(attribute.require_list().map(|list| list.tokens.clone()).unwrap_or_default())
}

fn text(ty: &Type) -> String {
    ty.to_token_stream().to_string().replace(' ', "")
}

/// Turns the types of one method or declaration into shapes, and defines those that it reaches.
struct Shapes<'a> {
    items: &'a Items,
    api: &'a mut Api,
    module: &'a [String],
    /// The method or declaration, for warnings.
    place: String,
    direction: Direction,
    /// What `Self` and the type parameters stand for.
    locals: Vec<(String, Shape)>,
}

impl<'a> Shapes<'a> {
    fn new(items: &'a Items, api: &'a mut Api, module: &'a [String], place: String) -> Self {
        Self { items, api, module, place, direction: Direction::Output, locals: Vec::new() }
    }

    fn route(mut self, method: Method, details: &Details) -> Route {
        let written = Scoped { ty: &method.result, module: self.module, parameters: Default::default() };
        let written = if method.error.is_none() { written.answer(self.items) } else { written };
        let success = written.success(self.items).filter(|_| method.error.is_none());
        let result = self.scoped(&success.unwrap_or(written));
        self.direction = Direction::Input;
        let mut members = Vec::new();
        if let Args::Fields(fields) = &method.args {
            for ((_, ty), names) in fields.iter().zip(details.names_of(&method)) {
                members.push(Member {
                    name: names.wire,
                    docs: Vec::new(),
                    optional: option(ty).is_some(),
                    shape: self.ty(ty),
                });
            }
        }
        let args = (!members.is_empty()).then_some(Shape::Object(members));
        Route { name: method.name, docs: method.docs, args, result }
    }

    fn scoped(&mut self, scoped: &Scoped<'_>) -> Shape {
        // An alias's other parameters, such as its error, are not declared to clients.
        let written = scoped.ty.to_token_stream().to_string();
        let is_used =
            |name: &str| written.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| word == name);
        let used = scoped.parameters.iter().filter(|(name, _)| is_used(name));
        let locals = used.map(|(name, given)| (name.clone(), self.scoped(given))).collect();
        Shapes { locals, ..Shapes::new(self.items, self.api, scoped.module, self.place.clone()) }
            .ty(scoped.ty)
    }

    fn unknown(&mut self, what: &str, why: &str) -> Shape {
        let file = self.items.file(self.module).display();
        self.api.warnings.insert(format!("{file}: {}: `{what}` becomes unknown: {why}", self.place));
        Shape::UNKNOWN
    }

    fn ty(&mut self, ty: &Type) -> Shape {
        let shape = match ty {
            Type::Reference(inner) => Some(self.ty(&inner.elem)),
            Type::Paren(inner) => Some(self.ty(&inner.elem)),
            Type::Array(list) => Some(Shape::List(self.ty(&list.elem).into())),
            Type::Slice(list) => Some(Shape::List(self.ty(&list.elem).into())),
            Type::Tuple(tuple) if tuple.elems.is_empty() => Some(Shape::NULL),
            Type::Tuple(tuple) => Some(Shape::Tuple(tuple.elems.iter().map(|ty| self.ty(ty)).collect())),
            Type::Path(path) if path.qself.is_none() => self.path(&path.path),
            _ => None,
        };
        shape.unwrap_or_else(|| self.unknown(&text(ty), "its definition is not among the files"))
    }

    fn path(&mut self, path: &syn::Path) -> Option<Shape> {
        if let Some((_, shape)) = self.locals.iter().find(|(name, _)| path.is_ident(name)) {
            return Some(shape.clone());
        }
        let (full, arguments) = (self.items.resolve(self.module, path), arguments(path));
        let (name, module) = full.split_last()?;
        if let Some(declared) = self.items.types.get(&full) {
            let arguments = arguments.iter().map(|ty| self.ty(ty)).collect();
            return Some(self.named(module, name, declared, arguments));
        }
        self.library(module, name, &arguments)
    }

    /// Types of the standard library, of common crates and of Millet.
    fn library(&mut self, module: &[String], name: &str, arguments: &[&Type]) -> Option<Shape> {
        let is_from = |krate: &str| module.iter().any(|part| part == krate);
        let is_std = is_from("std") || is_from("core");
        let time = |secs, nanos| {
            Shape::with(secs, self.api.scalar("u64", Shape::big_integer()))
                .and(Shape::with(nanos, self.api.scalar("u32", Shape::NUMBER)))
        };
        let integer = name.strip_prefix("NonZero").filter(|rest| !rest.is_empty()).map(str::to_lowercase);
        let plain = integer.as_deref().unwrap_or(name);
        Some(match (plain, arguments) {
            ("bool", []) => Shape::BOOLEAN,
            ("u8" | "u16" | "u32" | "i8" | "i16" | "i32" | "f32" | "f64", []) => {
                self.api.scalar(plain, Shape::NUMBER)
            }
            ("u64" | "i64" | "usize" | "isize", []) => self.api.scalar(plain, Shape::big_integer()),
            ("u128" | "i128" | "Uuid" | "IpAddr" | "Ipv4Addr" | "Ipv6Addr" | "SocketAddr", []) => {
                self.unknown(name, "it has one form in events and another in results; send a String")
            }
            ("String" | "str" | "char" | "PathBuf", []) => Shape::STRING,
            // A name that a glob import has brought has no module.
            ("Address", [_]) if module.first().is_none_or(|krate| krate.starts_with("millet")) => {
                Shape::STRING
            }
            ("Bytes" | "BytesMut" | "ByteBuf", []) => self.api.scalar("bytes", Shape::STRING),
            ("Duration", []) if is_std => time("secs", "nanos"),
            ("SystemTime", []) if is_std => time("secs_since_epoch", "nanos_since_epoch"),
            ("Value", []) if is_from("serde_json") => Shape::UNKNOWN,
            ("PhantomData", [_]) => unit_struct(),
            ("Box" | "Arc" | "Rc" | "Cow" | "NonZero" | "Reverse" | "Wrapping", [inner]) => self.ty(inner),
            ("Option", [inner]) => Shape::union([self.ty(inner), Shape::NULL]),
            ("Result", [ok, error]) => {
                Shape::union([Shape::with("Ok", self.ty(ok)), Shape::with("Err", self.ty(error))])
            }
            ("Vec" | "VecDeque" | "BinaryHeap" | "BTreeSet" | "HashSet" | "IndexSet", [item, ..]) => {
                Shape::List(self.ty(item).into())
            }
            ("BTreeMap" | "HashMap" | "IndexMap" | "Map", [_, value, ..]) | ("Parts", [value]) => {
                Shape::Map(self.ty(value).into())
            }
            _ => return None,
        })
    }

    fn named(
        &mut self,
        module: &[String],
        name: &str,
        declared: &Declared,
        mut arguments: Vec<Shape>,
    ) -> Shape {
        let prefix = self.items.module_name(module).to_owned();
        let id = TypeId { name: name.to_owned(), prefix, origin: module.join("::") };
        let parameters: Vec<String> = declared.generics.type_params().map(|p| p.ident.to_string()).collect();
        arguments.truncate(parameters.len());
        for parameter in &parameters[arguments.len()..] {
            arguments
                .push(self.unknown(parameter, &format!("no type is given for this parameter of {name}")));
        }
        if self.api.begin(&id, self.direction) {
            let own: Vec<Shape> = parameters.iter().cloned().map(Shape::Parameter).collect();
            let mut inner = Shapes::new(self.items, self.api, module, name.to_owned());
            inner.direction = self.direction;
            inner.locals.push(("Self".to_owned(), Shape::Named(id.clone(), own.clone())));
            inner.locals.extend(parameters.iter().cloned().zip(own));
            let shape = inner.declaration(name, declared);
            let definition = Definition { docs: docs(&declared.attributes), parameters, shape };
            self.api.types.insert((id.clone(), self.direction), definition);
        }
        Shape::Named(id, arguments)
    }

    fn declaration(&mut self, name: &str, declared: &Declared) -> Shape {
        let serde = Serde::of(&declared.attributes, self.direction);
        let derive = serde.pick("Serialize", "Deserialize");
        let is_derived = attributes::lists(&declared.attributes, "derive", derive);
        let proxy = serde.pick(serde.text("into"), serde.text("from").or_else(|| serde.text("try_from")));
        if let Some(proxy) = proxy.and_then(|ty| syn::parse_str(&ty).ok()).filter(|_| is_derived) {
            return self.ty(&proxy);
        }
        match &declared.body {
            Body::Alias(ty) => self.ty(ty),
            Body::Data(Data::Struct(data)) if is_derived => self.structure(name, &data.fields, &serde),
            Body::Data(Data::Enum(data)) if is_derived => {
                Shape::union(data.variants.iter().filter_map(|v| self.variant(v, &serde)))
            }
            Body::Data(_) => self.unknown(name, &format!("it does not derive {derive}")),
        }
    }

    fn structure(&mut self, name: &str, fields: &Fields, serde: &Serde) -> Shape {
        let is_data = |(field, _): &(&Field, Serde)| !text(&field.ty).contains("PhantomData<");
        if serde.has("transparent")
            && let Some((field, own)) = self.sent(fields).into_iter().find(is_data)
        {
            return self.field(field, &own);
        }
        let shape = self
            .fields(fields, serde.text("rename_all").as_deref(), serde.has("default"))
            .unwrap_or_else(unit_struct);
        match serde.text("tag") {
            Some(tag) => {
                Shape::with(&tag, Shape::Literal(serde.text("rename").unwrap_or_else(|| name.to_owned())))
                    .and(shape)
            }
            None => shape,
        }
    }

    /// `None` if it is skipped.
    fn variant(&mut self, variant: &Variant, of_enum: &Serde) -> Option<Shape> {
        let serde = Serde::of(&variant.attrs, self.direction);
        if serde.is_skipped() {
            return None;
        }
        let ident = name(&variant.ident);
        let name = serde
            .text("rename")
            .unwrap_or_else(|| attributes::variant_name(&ident, of_enum.text("rename_all").as_deref()));
        let rule = serde.text("rename_all").or_else(|| of_enum.text("rename_all_fields"));
        let content = match serde.is_custom() {
            true => Some(self.unknown(&ident, "a function decides its form")),
            false => self.fields(&variant.fields, rule.as_deref(), false),
        };
        if of_enum.has("untagged") || serde.has("untagged") {
            return Some(content.unwrap_or(Shape::NULL));
        }
        let tag = of_enum.text("tag").map(|tag| Shape::with(&tag, Shape::Literal(name.clone())));
        Some(match (tag, of_enum.text("content"), content) {
            (None, _, None) => Shape::Literal(name),
            (None, _, Some(content)) => Shape::with(&name, content),
            (Some(tag), _, None) => tag,
            (Some(tag), Some(key), Some(content)) => tag.and(Shape::with(&key, content)),
            (Some(tag), None, Some(content)) => self.merge(tag, content),
        })
    }

    /// The fields that are not skipped.
    fn sent<'f>(&self, fields: &'f Fields) -> Vec<(&'f Field, Serde)> {
        let all = fields.iter().map(|field| (field, Serde::of(&field.attrs, self.direction)));
        all.filter(|(_, serde)| !serde.is_skipped()).collect()
    }

    /// `None` for a unit. `rule` is that of `rename_all`.
    fn fields(&mut self, fields: &Fields, rule: Option<&str>, has_defaults: bool) -> Option<Shape> {
        let sent = self.sent(fields);
        match fields {
            Fields::Unit => None,
            Fields::Unnamed(_) if fields.len() == 1 => {
                sent.first().map(|(field, serde)| self.field(field, serde))
            }
            Fields::Unnamed(_) => {
                Some(Shape::Tuple(sent.iter().map(|(field, serde)| self.field(field, serde)).collect()))
            }
            Fields::Named(_) => {
                let (flat, own): (Vec<_>, Vec<_>) = sent.iter().partition(|(_, serde)| serde.has("flatten"));
                let members = own.iter().map(|(field, serde)| self.member(field, serde, rule, has_defaults));
                let mut object = Shape::Object(members.collect());
                for (field, serde) in flat {
                    let more = match option(&field.ty).filter(|_| !serde.is_custom()) {
                        Some(inner) => Shape::union([self.ty(inner), Shape::Object(Vec::new())]),
                        None => self.field(field, serde),
                    };
                    object = self.merge(object, more);
                }
                Some(object)
            }
        }
    }

    fn member(&mut self, field: &Field, serde: &Serde, rule: Option<&str>, has_defaults: bool) -> Member {
        let ident = field.ident.as_ref().map(name).unwrap_or_default();
        let has_default =
            has_defaults || serde.has("default") || (option(&field.ty).is_some() && !serde.is_custom());
        Member {
            name: serde.text("rename").unwrap_or_else(|| attributes::field_name(&ident, rule)),
            docs: docs(&field.attrs),
            optional: serde.pick(serde.has("skip_serializing_if"), has_default),
            shape: self.field(field, serde),
        }
    }

    fn field(&mut self, field: &Field, serde: &Serde) -> Shape {
        if serde.text("with").is_some_and(|with| with == "serde_bytes") {
            let bytes = self.api.scalar("bytes", Shape::STRING);
            return Shape::union([bytes].into_iter().chain(option(&field.ty).map(|_| Shape::NULL)));
        }
        match serde.is_custom() {
            true => self.unknown(
                &field.ident.as_ref().map_or_else(|| text(&field.ty), name),
                "a function decides its form",
            ),
            false => self.ty(&field.ty),
        }
    }

    /// `object` with the members of `more`. A unit has none. TypeScript applies a map's value type to all members of
    /// an object, so that type is dropped.
    fn merge(&self, object: Shape, more: Shape) -> Shape {
        let defined = if let Shape::Named(id, _) = &more {
            &self.api.types[&(id.clone(), self.direction)].shape
        } else {
            &more
        };
        if *defined == Shape::NULL || *defined == unit_struct() {
            return object;
        }
        object.and(if matches!(defined, Shape::Map(_)) { Shape::Map(Shape::UNKNOWN.into()) } else { more })
    }
}

/// Null in an event, an empty list in a result.
fn unit_struct() -> Shape {
    Shape::Union(vec![Shape::NULL, Shape::Tuple(Vec::new())])
}

/// The `T` of an `Option<T>`.
fn option(ty: &Type) -> Option<&Type> {
    let Type::Path(ty) = ty else { return None };
    ty.path.segments.last().filter(|last| last.ident == "Option").and_then(|_| arguments(&ty.path).pop())
}
