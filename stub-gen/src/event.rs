//! Rust-first events: `#[event(name = "said")] struct Said { … }`.
//!
//! The type stays as it was written. Its implementation of `Event` is generated beside it.

use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::{
    DeriveInput, Error, Ident, LitStr, Token,
    parse::{Parse, ParseStream},
};

const HOW: &str = "write #[millet::event(name = \"said\")]";

/// Expands the attribute; an error becomes a compiler error beside the untouched item.
pub fn expand(attribute: TokenStream, mut item: TokenStream) -> TokenStream {
    let code = implement(attribute, item.clone()).unwrap_or_else(Error::into_compile_error);
    item.extend(code);
    item
}

fn implement(attribute: TokenStream, item: TokenStream) -> syn::Result<TokenStream> {
    let Options { name, root } = syn::parse2(attribute)?;
    let DeriveInput { ident, mut generics, .. } =
        syn::parse2(item).map_err(|e| Error::new(e.span(), "#[event] goes on a struct or an enum"))?;
    if generics.type_params().next().is_some() {
        generics.make_where_clause().predicates.push(syn::parse_quote!(Self: #root::rt::serde::Serialize));
    }
    Ok(crate::emit::event(
        &root,
        &ident.into(),
        &generics,
        &name,
        &quote!(#root::rt::codec::event_json(self)),
    ))
}

/// What stands in the parentheses of `#[event(…)]`.
pub(crate) struct Options {
    pub(crate) name: String,
    root: syn::Path,
}

impl Parse for Options {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let (mut name, mut root) = (None, syn::parse_quote!(::millet));
        let how = |e: Error| Error::new(e.span(), HOW);
        while !input.is_empty() {
            let option = input.call(<Ident as syn::ext::IdentExt>::parse_any).map_err(how)?;
            input.parse::<Token![=]>().map_err(how)?;
            match option.to_string().as_str() {
                "name" => name = Some(input.parse::<LitStr>().map_err(how)?),
                "crate" => root = input.call(syn::Path::parse_mod_style)?,
                other => return Err(Error::new(option.span(), format!("unknown option `{other}`; {HOW}"))),
            }
            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }
        let Some(name) = name else {
            let why = format!("the event needs a name that clients listen for; {HOW}");
            return Err(Error::new(Span::call_site(), why));
        };
        crate::ir::check_event_name(&name.value()).map_err(|why| Error::new(name.span(), why))?;
        Ok(Self { name: name.value(), root })
    }
}
