//! Reads the attributes that decide a Rust type's JSON: its derives, and what `#[serde(…)]` says.

use syn::{Attribute, Expr, ExprLit, Lit, Meta, Token, punctuated::Punctuated};

use super::model::Direction;

/// The attributes with this name, under any path. The condition of a `cfg_attr` is taken to hold.
pub(super) fn named(attributes: &[Attribute], name: &str) -> Vec<Meta> {
    let all = attributes.iter().flat_map(|a| match is(&a.meta, "cfg_attr") {
        true => inside(&a.meta).into_iter().skip(1).collect(),
        false => vec![a.meta.clone()],
    });
    all.filter(|meta| is(meta, name)).collect()
}

/// Whether an attribute lists a word, as `derive` may list `Serialize`.
pub(super) fn lists(attributes: &[Attribute], name: &str, word: &str) -> bool {
    named(attributes, name).iter().flat_map(inside).any(|meta| is(&meta, word))
}

fn is(meta: &Meta, name: &str) -> bool {
    meta.path().segments.last().is_some_and(|segment| segment.ident == name)
}

fn inside(meta: &Meta) -> Vec<Meta> {
    let list = meta
        .require_list()
        .and_then(|list| list.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated));
    list.into_iter().flatten().collect()
}

/// What serde is told about a type, a variant or a field, for one direction.
pub(super) struct Serde {
    options: Vec<Meta>,
    direction: Direction,
}

impl Serde {
    pub(super) fn of(attributes: &[Attribute], direction: Direction) -> Self {
        let options = named(attributes, "serde").into_iter().flat_map(|meta| inside(&meta));
        Self { options: options.chain(named(attributes, "serde_as")).collect(), direction }
    }

    /// Chooses by direction.
    pub(super) fn pick<T>(&self, output: T, input: T) -> T {
        match self.direction {
            Direction::Output => output,
            Direction::Input => input,
        }
    }

    pub(super) fn has(&self, option: &str) -> bool {
        self.options.iter().any(|meta| is(meta, option))
    }

    /// The text of `option = "…"`, or of `option(serialize = "…", deserialize = "…")`.
    pub(super) fn text(&self, option: &str) -> Option<String> {
        self.options.iter().filter(|meta| is(meta, option)).find_map(|meta| {
            let own = inside(meta).into_iter().find(|m| is(m, self.pick("serialize", "deserialize")));
            match &own.as_ref().unwrap_or(meta).require_name_value().ok()?.value {
                Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Some(text.value()),
                _ => None,
            }
        })
    }

    pub(super) fn is_skipped(&self) -> bool {
        self.has("skip") || self.has(self.pick("skip_serializing", "skip_deserializing"))
    }

    /// Whether a function decides the form of a field or variant.
    pub(super) fn is_custom(&self) -> bool {
        self.has("with") || self.has("serde_as") || self.has(self.pick("serialize_with", "deserialize_with"))
    }
}

/// A field's name under a rule of `rename_all`.
pub(super) fn field_name(name: &str, rule: Option<&str>) -> String {
    match rule {
        Some("UPPERCASE" | "SCREAMING_SNAKE_CASE") => name.to_ascii_uppercase(),
        Some("PascalCase") => crate::ir::camel(name),
        Some("camelCase") => variant_name(&crate::ir::camel(name), rule),
        Some("kebab-case") => name.replace('_', "-"),
        Some("SCREAMING-KEBAB-CASE") => name.to_ascii_uppercase().replace('_', "-"),
        _ => name.to_owned(),
    }
}

/// A variant's name under a rule of `rename_all`. For serde, every capital begins a word.
pub(super) fn variant_name(name: &str, rule: Option<&str>) -> String {
    match rule {
        None | Some("PascalCase") => name.to_owned(),
        Some("lowercase") => name.to_ascii_lowercase(),
        Some("UPPERCASE") => name.to_ascii_uppercase(),
        Some("camelCase") => {
            name.char_indices().map(|(at, c)| if at == 0 { c.to_ascii_lowercase() } else { c }).collect()
        }
        Some(_) => {
            let letters = name.char_indices().flat_map(|(at, c)| {
                [(at > 0 && c.is_uppercase()).then_some('_'), Some(c.to_ascii_lowercase())]
            });
            field_name(&letters.flatten().collect::<String>(), rule)
        }
    }
}
