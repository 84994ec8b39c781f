//! `#[formerly(coins)] gold: u64`: a parameter's former names.
//!
//! The first one stays its name on the wire, in stored calls and in fingerprints, so older builds still read it. The
//! others and the name in the source are accepted too. A method with `#[formerly(reward)]` has that name
//! everywhere but in Rust.

use proc_macro2::Ident;
use syn::{Attribute, Error, FnArg, Token, ext::IdentExt as _, parse::ParseStream};

const HOW: &str = "write one #[formerly(old_name)], or #[formerly(oldest_name, later_name)]";

/// The names of one parameter.
#[derive(Clone)]
pub(crate) struct Names {
    pub(crate) wire: String,
    pub(crate) aliases: Vec<String>,
}

impl Names {
    /// Those of a parameter without the attribute.
    pub(crate) fn of(parameter: &Ident) -> Self {
        Self { wire: parameter.unraw().to_string(), aliases: Vec::new() }
    }

    /// All of them, as the decoder compares them.
    fn stems(&self) -> impl Iterator<Item = &str> {
        self.aliases.iter().chain([&self.wire]).map(|name| name.trim_start_matches('_'))
    }
}

pub(crate) fn is_mark(attribute: &Attribute) -> bool {
    attribute.path().is_ident("formerly")
}

/// The names of a method's arguments, which are called `fields` in the source.
pub(crate) fn read(signature: &syn::Signature, fields: &[(Ident, syn::Type)]) -> syn::Result<Vec<Names>> {
    let first_argument = signature.inputs.len() - fields.len();
    if let Some(mark) = signature.inputs.iter().take(first_argument).flat_map(marks).next() {
        return Err(Error::new_spanned(mark, "only the names of arguments travel; remove #[formerly] here"));
    }
    let mut all: Vec<Names> = Vec::new();
    for (input, (name, _)) in signature.inputs.iter().skip(first_argument).zip(fields) {
        let names = names(input, name)?;
        let others = all.iter().filter(|other| !other.aliases.is_empty() || !names.aliases.is_empty());
        if let Some(shared) = others.flat_map(Names::stems).find(|stem| names.stems().any(|own| own == *stem))
        {
            let why = format!(
                "`{shared}` would name two parameters; a former name stays in use, so choose another"
            );
            return Err(Error::new(name.span(), why));
        }
        all.push(names);
    }
    Ok(all)
}

/// A method's name on the wire, if it is not the one in the source.
pub(crate) fn of_method(attributes: &[Attribute]) -> syn::Result<Option<String>> {
    let mut marks = attributes.iter().filter(|attribute| is_mark(attribute));
    let Some(mark) = marks.next() else { return Ok(None) };
    match (mark.parse_args_with(Ident::parse_any), marks.next()) {
        (Ok(name), None) => Ok(Some(name.unraw().to_string())),
        _ => Err(Error::new_spanned(
            mark,
            "write one #[formerly(first_name)]: only a method's first name travels",
        )),
    }
}

fn marks(input: &FnArg) -> impl Iterator<Item = &Attribute> {
    let (FnArg::Receiver(syn::Receiver { attrs, .. }) | FnArg::Typed(syn::PatType { attrs, .. })) = input;
    attrs.iter().filter(|attribute| is_mark(attribute))
}

fn names(input: &FnArg, name: &Ident) -> syn::Result<Names> {
    let mut marks = marks(input);
    let Some(mark) = marks.next() else { return Ok(Names::of(name)) };
    let list = |input: ParseStream<'_>| input.parse_terminated(Ident::parse_any, Token![,]);
    let former = mark.parse_args_with(list).unwrap_or_default();
    let (Some(first), None) = (former.first(), marks.next()) else {
        return Err(Error::new_spanned(mark, HOW));
    };
    let wire = first.unraw().to_string();
    let all = former.iter().chain([name]).map(|name| name.unraw().to_string());
    Ok(Names { aliases: all.filter(|name| *name != wire).collect(), wire })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_method_has_one_former_name_which_no_other_has() {
        for (mark, says) in [("a, b", "write one #[formerly(first_name)]"), ("sell", "two methods `sell`")] {
            let rest = "(&self, c: &Ctx<Self>) {}";
            let block = format!("impl Shop {{ #[formerly({mark})] async fn buy{rest} async fn sell{rest} }}");
            let code = crate::grain::try_expand(quote::quote!(name = "Shop"), block.parse().unwrap());
            assert!(code.expect_err(mark).to_string().contains(says), "{mark}");
        }
    }

    #[test]
    fn every_misuse_of_a_former_name_names_its_fix() {
        for (parameters, says) in [
            ("c: &Ctx<Self>, #[formerly] a: u8", "write one #[formerly(old_name)]"),
            ("c: &Ctx<Self>, #[formerly(\"b\")] a: u8", "write one #[formerly(old_name)]"),
            ("c: &Ctx<Self>, #[formerly(b)] #[formerly(d)] a: u8", "write one #[formerly(old_name)]"),
            ("c: &Ctx<Self>, #[formerly(b)] a: u8, _b: u8", "`b` would name two parameters"),
            ("c: &Ctx<Self>, a: u8, #[formerly(d, a)] b: u8", "`a` would name two parameters"),
            ("#[formerly(b)] c: &Ctx<Self>", "remove #[formerly] here"),
        ] {
            let block = format!("impl Shop {{ async fn buy(&self, {parameters}) {{}} }}");
            let code = crate::grain::try_expand(quote::quote!(name = "Shop"), block.parse().unwrap());
            assert!(code.expect_err(parameters).to_string().contains(says), "{parameters}");
        }
    }
}
