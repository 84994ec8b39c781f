//! Reads `#[transaction]`, `#[once]` and `#[stream]` on a Rust method, and refuses their misuse.

use proc_macro2::{Ident, TokenStream, TokenTree};
use quote::quote_spanned;
use syn::{
    Attribute, Error, ImplItem, ImplItemFn, ItemImpl, Meta, Type, ext::IdentExt as _, spanned::Spanned as _,
};

use crate::{
    ir::{Args, Method},
    marks::{Marks, Once, Others, Transaction},
    spelling::{last_name, looks_standard},
};

/// Whether it is one of these three marks. Other crates have attribute macros of the same names, which take settings
/// such as `#[once(time = 60)]`. Those are left to them.
pub(crate) fn is_mark(attribute: &Attribute) -> bool {
    let is_equals = |token| matches!(token, TokenTree::Punct(p) if p.as_char() == '=');
    ["transaction", "once", "stream"].iter().any(|name| attribute.path().is_ident(name))
        && !matches!(&attribute.meta, Meta::List(list) if list.tokens.clone().into_iter().any(is_equals))
}

/// The marks of a method, and whether it streams. `module` has the types of its arguments.
pub(crate) fn read(
    f: &ImplItemFn,
    method: &Method,
    module: &str,
    client: bool,
) -> syn::Result<(Marks, bool)> {
    let transaction = find(f, "transaction")?.map(transaction).transpose()?;
    let once = find(f, "once")?.map(|mark| once(mark, method)).transpose()?;
    let streams = find(f, "stream")?.map(|mark| stream(mark, method, module)).transpose()?.is_some();
    let marks = Marks { transaction, once, nested: Vec::new() };
    let &Method { shared: only_reads, idempotent, outside, .. } = method;
    match marks.conflict(Others { only_reads, idempotent, outside, client, streams }) {
        Some(why) => Err(Error::new(f.sig.ident.span(), why)),
        None => Ok((marks, streams)),
    }
}

/// `#[outside(false)]` means `#[outside]`. Released programs may have it, so this is a warning and no error.
pub(crate) fn warn_of_ignored_settings(block: &ItemImpl) -> TokenStream {
    let methods =
        block.items.iter().filter_map(|item| if let ImplItem::Fn(f) = item { Some(f) } else { None });
    let with_settings = methods.flat_map(|f| &f.attrs).filter(|a| !matches!(a.meta, Meta::Path(_)));
    let warnings = with_settings.filter_map(|attribute| {
        let name = ["outside", "idempotent"].into_iter().find(|name| attribute.path().is_ident(name))?;
        let note = format!(
            "#[{name}] takes no settings, and applies whatever they say; write #[{name}], or remove it"
        );
        Some(quote_spanned! {attribute.meta.span()=>
            const _: () = {
                #[deprecated(note = #note)]
                const IGNORED_SETTINGS: () = ();
                IGNORED_SETTINGS
            };
        })
    });
    warnings.collect()
}

fn find<'a>(f: &'a ImplItemFn, name: &str) -> syn::Result<Option<&'a Attribute>> {
    let mut found = f.attrs.iter().filter(|a| is_mark(a) && a.path().is_ident(name));
    match (found.next(), found.next()) {
        (_, Some(second)) => {
            Err(Error::new_spanned(second, format!("a method has one #[{name}]; remove this one")))
        }
        (first, None) => Ok(first),
    }
}

/// The error for a mark that is written wrongly, or that is meant for another crate.
fn unknown(mark: &Attribute, fix: &str) -> Error {
    Error::new_spanned(mark, format!("{fix}; if this is another crate's attribute, write it with its path"))
}

fn transaction(mark: &Attribute) -> syn::Result<Transaction> {
    match (&mark.meta, mark.parse_args::<Ident>()) {
        (Meta::Path(_), _) => Ok(Transaction::BeginOrJoin),
        (_, Ok(word)) if word == "join" => Ok(Transaction::Join),
        (_, Ok(word)) if word == "after_upgrade" => Ok(Transaction::AfterUpgrade),
        _ => {
            Err(unknown(mark, "write #[transaction], #[transaction(after_upgrade)] or #[transaction(join)]"))
        }
    }
}

fn once(mark: &Attribute, method: &Method) -> syn::Result<Once> {
    let (Meta::List(_) | Meta::NameValue(_), Args::Fields(fields)) = (&mark.meta, &method.args) else {
        return Ok(Once::Request);
    };
    let word = mark.parse_args_with(Ident::parse_any).ok().map(|word| word.unraw());
    let Some((name, ty)) = fields.iter().find(|(name, _)| Some(name.unraw()) == word) else {
        let choices: Vec<_> = fields.iter().map(|(name, _)| format!(" or #[once({name})]")).collect();
        let fix = format!("this names no argument of `{}`: write #[once]{}", method.name, choices.concat());
        return Err(unknown(mark, &fix));
    };
    if !may_be_id(ty) {
        let why = format!(
            "`{name}` cannot name a request; use a string, an integer, bytes, or a newtype or tuple of them"
        );
        return Err(Error::new_spanned(ty, why));
    }
    Ok(Once::Argument(name.clone()))
}

/// As far as the name of a type tells. Behind an alias each value is an id of its own, and an empty one is refused.
fn may_be_id(ty: &Type) -> bool {
    const NO_IDS: [&str; 8] = ["bool", "f32", "f64", "Option", "HashMap", "HashSet", "BTreeMap", "BTreeSet"];
    match ty {
        Type::Tuple(tuple) => !tuple.elems.is_empty(),
        _ => !NO_IDS.contains(&last_name(ty).as_str()),
    }
}

fn stream(mark: &Attribute, method: &Method, module: &str) -> syn::Result<()> {
    if !matches!(mark.meta, Meta::Path(_)) {
        return Err(unknown(mark, "write #[stream]"));
    }
    // The compiler refuses every other type that is no page.
    if looks_standard(&method.result) {
        let page = format!("millet::stream::Page<Item, {module}::{}Args>", method.marker);
        return Err(unknown(mark, &format!("a #[stream] method returns `{page}`, or a `Result` of it")));
    }
    if !method.shared {
        let why = "readers repeat the call of a #[stream] method, so it must change nothing: write `&self`";
        return Err(Error::new(method.function.span(), why));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    fn expand(marks: &str, receiver: &str, id: &str, result: &str) -> Result<String, String> {
        let block = format!(
            "impl Shop {{ {marks} async fn buy({receiver}, c: &Ctx<Self>, id: {id}) -> {result} {{}} }}"
        );
        let code = crate::grain::try_expand(quote::quote!(name = "Shop"), block.parse().unwrap());
        code.map(|code| code.to_string()).map_err(|error| error.to_string())
    }

    #[test]
    fn every_misuse_of_a_mark_names_its_fix() {
        for (marks, receiver, id, result, says) in [
            ("#[once(receipt)]", "&mut self", "u64", "()", "write #[once] or #[once(id)]"),
            ("#[once(id, id)]", "&mut self", "u64", "()", "write #[once] or #[once(id)]"),
            ("#[once(id)]", "&mut self", "f64", "()", "`id` cannot name a request"),
            ("#[once(id)]", "&mut self", "Option<u64>", "()", "`id` cannot name a request"),
            ("#[once(id)]", "&mut self", "()", "()", "`id` cannot name a request"),
            ("#[once] #[once(id)]", "&mut self", "u64", "()", "one #[once]"),
            ("#[once]", "&self", "u64", "()", "remove `once`"),
            ("#[once] #[idempotent]", "&mut self", "u64", "()", "remove the mark `idempotent`"),
            ("#[transaction(new)]", "&mut self", "u64", "()", "or #[transaction(join)]"),
            ("#[transaction] #[transaction]", "&mut self", "u64", "()", "one #[transaction]"),
            ("#[transaction(join)] #[client]", "&mut self", "u64", "()", "only joins"),
            ("#[transaction(join)] #[outside]", "&mut self", "u64", "()", "only joins"),
            ("#[stream]", "&self", "u64", "Vec<u8>", "Page<Item, shop::BuyArgs>"),
            ("#[stream]", "&mut self", "u64", "Page<u8, A>", "write `&self`"),
            ("#[stream] #[transaction]", "&self", "u64", "Page<u8, A>", "many turns"),
            ("#[stream] #[client]", "&self", "u64", "Page<u8, A>", "push events"),
        ] {
            let error = expand(marks, receiver, id, result).expect_err(marks);
            assert!(error.contains(says), "{marks}: {error}");
        }
    }

    #[test]
    fn settings_that_are_ignored_get_a_warning() {
        let warns = |marks| expand(marks, "&self", "u64", "()").unwrap().contains("takes no settings");
        assert!(warns("#[outside(false)]") && warns("#[idempotent = false]"));
        assert!(!warns("#[outside] #[idempotent]"));
    }

    #[test]
    fn attributes_and_pages_of_other_crates_are_left_alone() {
        let code = expand("#[once(time = 60)] #[db::transaction]", "&self", "u64", "Page<u8, A>").unwrap();
        assert!(code.contains("once (time = 60)") && code.contains("db :: transaction"), "{code}");
        assert!(!code.contains("MARKS") && !code.contains("STREAMS"), "{code}");
    }
}
