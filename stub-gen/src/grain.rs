//! The Rust-first front: `#[grain(name = "realm.Rank", key = text)] impl Rank { … }`.
//!
//! Every function of the block is a method that callers can call; helpers belong into a plain `impl`.
//! The block itself stays as written, but for `recursion`. For a struct `Rank` the names `RankService` (the marker for
//! `type Service`), `RankRef`, `RankMsg` and the module `rank` are generated beside it.

use proc_macro2::{Span, TokenStream, TokenTree};
use quote::{format_ident, quote};
use syn::{
    Error, FnArg, Ident, ImplItem, ItemImpl, LitStr, ReturnType, Token, Type, parse::Parse,
    parse::ParseStream, spanned::Spanned as _,
};

use crate::ir::{self, Args, ClientMark, Details, Encoding, Host, Interface, KeyKind, Method, Signature};
use crate::{
    attributes, formerly,
    marks::Marks,
    parameters::{argument, owned, takes_context},
};

const HOW: &str = "write #[grain(name = \"realm.Rank\", key = text)], with key = int or key = text";

/// Expands the attribute; errors become compiler errors beside the untouched block, so that they are
/// the only ones.
pub fn expand(attribute: TokenStream, item: TokenStream) -> TokenStream {
    match try_expand(attribute, item.clone()) {
        Ok(tokens) => tokens,
        Err(e) => {
            let e = e.into_compile_error();
            match syn::parse2::<ItemImpl>(item) {
                Ok(mut block) => {
                    strip(&mut block);
                    quote!(#block #e)
                }
                Err(_) => e,
            }
        }
    }
}

/// As [`expand`], with the error.
///
/// # Errors
/// The definition breaks a rule; the message names the fix.
pub fn try_expand(attribute: TokenStream, item: TokenStream) -> syn::Result<TokenStream> {
    let options: Options = syn::parse2(attribute)?;
    let mut block: ItemImpl = syn::parse2(item).map_err(|e| {
        Error::new(e.span(), "#[grain] goes on the `impl Type { … }` block that holds the grain's methods")
    })?;
    let tasks = crate::task::extract(&mut block, &options.root)?;
    let (interface, details) = read(options, &block)?;
    let code = crate::emit::emit_with(&interface, &details)?;
    let warnings = attributes::warn_of_ignored_settings(&block);
    strip(&mut block);
    crate::recursion::allow(&mut block);
    Ok(quote!(#block #tasks #code #warnings))
}

/// What may stand on a method, beside the marks of [`attributes`].
const MARKS: [&str; 5] = ["client", "formerly", "idempotent", "outside", "view"];

/// Takes our own marks off the methods.
fn strip(block: &mut ItemImpl) {
    for item in &mut block.items {
        let is_task = crate::task::is_task(item);
        if let ImplItem::Fn(f) = item {
            f.attrs.retain(|a| !is_task || !a.path().is_ident("task"));
            f.attrs.retain(|a| !attributes::is_mark(a) && !MARKS.iter().any(|mark| a.path().is_ident(mark)));
            for FnArg::Receiver(syn::Receiver { attrs, .. }) | FnArg::Typed(syn::PatType { attrs, .. }) in
                &mut f.sig.inputs
            {
                attrs.retain(|a| !formerly::is_mark(a));
            }
        }
    }
}

/// What stands in the parentheses of `#[grain(…)]`.
pub(crate) struct Options {
    name: LitStr,
    keys: KeyKind,
    vis: syn::Visibility,
    root: syn::Path,
}

impl Parse for Options {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let (mut name, mut keys) = (None, KeyKind::Text);
        let (mut vis, mut root) = (syn::parse_quote!(pub), syn::parse_quote!(::millet));
        while !input.is_empty() {
            let option = input.call(<Ident as syn::ext::IdentExt>::parse_any)?;
            input.parse::<Token![=]>().map_err(|e| Error::new(e.span(), HOW))?;
            match option.to_string().as_str() {
                "name" => name = Some(input.parse::<LitStr>().map_err(|e| Error::new(e.span(), HOW))?),
                "key" => keys = key_kind(input)?,
                "vis" => vis = input.parse()?,
                "crate" => root = input.call(syn::Path::parse_mod_style)?,
                other => return Err(Error::new(option.span(), format!("unknown option `{other}`; {HOW}"))),
            }
            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }
        let Some(name) = name else {
            let why = format!("the grain type needs a name that stays when the Rust type is renamed; {HOW}");
            return Err(Error::new(Span::call_site(), why));
        };
        Ok(Self { name, keys, vis, root })
    }
}

fn key_kind(input: ParseStream<'_>) -> syn::Result<KeyKind> {
    let token: TokenTree = input.parse()?;
    match token.to_string().as_str() {
        "int" => Ok(KeyKind::Int),
        "text" => Ok(KeyKind::Text),
        other => {
            Err(Error::new(token.span(), format!("{other} is no kind of key; use key = int or key = text")))
        }
    }
}

pub(crate) fn read(options: Options, block: &ItemImpl) -> syn::Result<(Interface, Details)> {
    if let Some((_, path, _)) = &block.trait_ {
        return Err(Error::new(path.span(), "#[grain] goes on `impl Type`, not on the impl of a trait"));
    }
    if !block.generics.params.is_empty() {
        let why = "a grain type may not be generic: it has one declared name; use a concrete type";
        return Err(Error::new(block.generics.span(), why));
    }
    let Type::Path(path) = &*block.self_ty else {
        return Err(Error::new(block.self_ty.span(), "#[grain] goes on the impl of a struct"));
    };
    let Some(ty) = path.path.get_ident().cloned() else {
        return Err(Error::new(
            path.span(),
            "put #[grain] where the type is defined and name it without a path",
        ));
    };
    let methods = block.items.iter().filter(|item| !crate::task::is_task(item));
    let marked = methods.map(|item| method(&ty, item)).collect::<syn::Result<Vec<_>>>()?;
    let named = || marked.iter().map(|m| (m.method.name.clone(), m));
    let clients = named().filter_map(|(name, m)| Some((name, m.client?))).collect();
    let marks =
        named().filter(|(_, m)| !m.marks.is_plain()).map(|(name, m)| (name, m.marks.clone())).collect();
    let streams = named().filter_map(|(name, m)| m.streams.then_some(name)).collect();
    let views = named().filter_map(|(name, m)| Some((name, m.view.clone()?))).collect();
    let signatures = named().map(|(name, m)| (name, m.signature.clone())).collect();
    if !crate::ir::is_type_name(&options.name.value()) {
        let why =
            "a grain type's name is 1 to 128 ASCII letters, digits, `_`, `.` and `-`, such as \"realm.Rank\"";
        return Err(Error::new(options.name.span(), why));
    }
    let interface = Interface {
        name: options.name.value(),
        marker: format_ident!("{ty}Service"),
        module: ir::ident(&ir::snake(&ty.to_string()), ty.span())?,
        stem: ty.clone(),
        host: Host::Type(ty),
        keys: options.keys,
        encoding: Encoding::Named,
        methods: marked.into_iter().map(|m| m.method).collect(),
        vis: options.vis,
        docs: docs(&block.attrs),
        descriptors: None,
        root: options.root,
    };
    let details = Details { clients, marks, streams, views, signatures, ..Details::of(&interface) };
    Ok((interface, details))
}

/// A method, with what goes into [`Details`].
struct Marked {
    method: Method,
    signature: Signature,
    client: Option<ClientMark>,
    marks: Marks,
    streams: bool,
    view: Option<crate::view::Audience>,
}

fn method(ty: &Ident, item: &ImplItem) -> syn::Result<Marked> {
    let ImplItem::Fn(f) = item else {
        return Err(Error::new(
            item.span(),
            format!("a #[grain] block holds methods only; move this to a plain `impl {ty}`"),
        ));
    };
    let (sig, name) = (&f.sig, &f.sig.ident);
    let plain = format!("or move it to a plain `impl {ty}` if callers should not reach it");
    if sig.asyncness.is_none() {
        return Err(Error::new(
            sig.fn_token.span(),
            format!("a grain method is async: write `async fn {name}`, {plain}"),
        ));
    }
    if !sig.generics.params.is_empty() {
        let why = format!(
            "a grain method may not be generic, for its arguments travel between nodes: use concrete types, {plain}"
        );
        return Err(Error::new(sig.generics.span(), why));
    }
    let shared = receiver(f, &plain)?;
    let takes_context = takes_context(sig)?;
    let first_argument = 1 + usize::from(takes_context);
    let args = sig.inputs.iter().skip(first_argument).map(argument).collect::<syn::Result<Vec<_>>>()?;
    let returned = match &sig.output {
        ReturnType::Default => syn::parse_quote!(()),
        ReturnType::Type(_, ty) => (**ty).clone(),
    };
    let (result, error) = output(&returned)?;
    let signature = Signature { returned, takes_context, names: formerly::read(sig, &args)? };
    let own = name.to_string().trim_start_matches("r#").to_owned();
    let is_marked = |mark| f.attrs.iter().any(|a| a.path().is_ident(mark));
    let method = Method {
        marker: ir::ident(&ir::camel(&own), name.span())?,
        name: formerly::of_method(&f.attrs)?.unwrap_or(own),
        function: name.clone(),
        args: Args::Fields(args),
        result,
        error,
        shared,
        idempotent: is_marked("idempotent"),
        outside: is_marked("outside"),
        docs: docs(&f.attrs),
    };
    let client = client_mark(f, first_argument)?;
    let (marks, streams) = attributes::read(f, &method, &ir::snake(&ty.to_string()), client.is_some())?;
    let view = crate::view::read(f, shared, sig.inputs.len() > first_argument, marks.is_plain() && !streams)?;
    Ok(Marked { method, signature, client, marks, streams, view })
}

/// Reads `#[client]` or `#[client(…)]`.
fn client_mark(f: &syn::ImplItemFn, first_argument: usize) -> syn::Result<Option<ClientMark>> {
    let mut marks = f.attrs.iter().filter(|a| a.path().is_ident("client"));
    let Some(attribute) = marks.next() else { return Ok(None) };
    if let Some(second) = marks.next() {
        return Err(Error::new_spanned(
            second,
            "a method has one client mark; remove this one, or add a second method",
        ));
    }
    if matches!(attribute.meta, syn::Meta::Path(_)) {
        return Ok(Some(ClientMark::Own));
    }
    let word = attribute.parse_args::<Ident>().map(|word| word.to_string()).unwrap_or_default();
    let mark = match word.as_str() {
        "any" => ClientMark::Any,
        "open" => ClientMark::Open,
        "joined" => ClientMark::Joined,
        "left" => ClientMark::Left,
        _ => {
            let why = "unknown client mark; write #[client] for the user's own grain, or one of #[client(any)], \
                       #[client(open)], #[client(joined)] and #[client(left)]";
            return Err(Error::new_spanned(attribute, why));
        }
    };
    if let Some(argument) = f.sig.inputs.iter().nth(first_argument).filter(|_| !mark.is_route()) {
        let why = format!(
            "Millet calls a #[client({word})] method without arguments; remove them, and ask `ctx.client()` for the user"
        );
        return Err(Error::new_spanned(argument, why));
    }
    Ok(Some(mark))
}

/// Whether the method is a shared one.
fn receiver(f: &syn::ImplItemFn, plain: &str) -> syn::Result<bool> {
    let name = &f.sig.ident;
    let fix = format!(
        "write `async fn {name}(&mut self, ctx: &Ctx<Self>, …)`, or `&self` if it changes nothing, {plain}"
    );
    match f.sig.inputs.first() {
        Some(FnArg::Receiver(r)) if r.reference.is_some() && r.colon_token.is_none() => {
            Ok(r.mutability.is_none())
        }
        Some(FnArg::Receiver(r)) => {
            Err(Error::new(r.span(), format!("a grain method borrows the grain: {fix}")))
        }
        _ => Err(Error::new(name.span(), format!("a grain method takes the grain: {fix}"))),
    }
}

/// The two sides of a type that is written `Result<T, E>`. Any other type comes back whole: the compiler finds out
/// whether it is a `Result`.
fn output(ty: &Type) -> syn::Result<(Type, Option<Type>)> {
    owned(ty)?;
    let whole = Ok((ty.clone(), None));
    let Type::Path(path) = ty else { return whole };
    let Some(last) = path.path.segments.last().filter(|s| s.ident == "Result") else { return whole };
    let types: Vec<&Type> = match &last.arguments {
        syn::PathArguments::AngleBracketed(a) => a
            .args
            .iter()
            .filter_map(|a| if let syn::GenericArgument::Type(t) = a { Some(t) } else { None })
            .collect(),
        syn::PathArguments::None | syn::PathArguments::Parenthesized(_) => Vec::new(),
    };
    let [ok, error] = types[..] else { return whole };
    owned(ok)?;
    owned(error)?;
    Ok((ok.clone(), Some(error.clone())))
}

pub(crate) fn docs(attrs: &[syn::Attribute]) -> Vec<String> {
    attrs
        .iter()
        .filter(|a| a.path().is_ident("doc"))
        .filter_map(|a| match &a.meta {
            syn::Meta::NameValue(syn::MetaNameValue {
                value: syn::Expr::Lit(syn::ExprLit { lit: syn::Lit::Str(s), .. }),
                ..
            }) => Some(s.value()),
            _ => None,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_misuse_of_a_task_names_its_fix() {
        for (item, says) in [
            ("#[task] async fn go() {}", "write `async fn go(task: &mut Task"),
            ("#[task] async fn go(task: &Task) {}", "write `async fn go(task: &mut Task"),
            ("#[task(then = end)] async fn go(&mut self, task: &mut Task) {}", "without `self`"),
            ("#[task] async fn go(&mut self, task: &mut Task) {}", "without `self`"),
            ("#[task] fn go(task: &mut Task) {}", "write `async fn go`"),
            ("#[task(later)] async fn go(task: &mut Task) {}", "write #[task] or"),
            ("#[task(timed)] async fn go(&self) {}", "(&mut self, …)"),
            ("#[task] #[transaction] async fn go(task: &mut Task) {}", "that a step calls"),
            ("#[task] async fn go(task: &mut Task, text: &str) {}", "use an owned type"),
            (
                "#[task] async fn a(t: &mut Task) {} #[task] #[formerly(a)] async fn b(t: &mut Task) {}",
                "rename one",
            ),
        ] {
            let block = format!("impl Shop {{ {item} }}");
            let code = crate::grain::try_expand(quote::quote!(name = "Shop"), block.parse().unwrap());
            let error = code.expect_err(item).to_string();
            assert!(error.contains(says), "{item}: {error}");
        }
    }
}
