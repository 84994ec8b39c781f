//! An interface of several grain types: `#[interface(Player, Guild)] trait Listener { … }`.
//!
//! The trait's methods are read as those of a `#[grain]` block. The trait itself is replaced by what `emit/interface.rs`
//! makes of them.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens as _, quote};
use syn::{
    Error, ItemTrait, Token, TraitItem,
    parse::{Parse, ParseStream},
};

const HOW: &str = "list the grain types that have its methods: #[millet::interface(Player, Guild)]";

/// Expands the attribute.
pub fn expand(attribute: TokenStream, item: TokenStream) -> TokenStream {
    try_expand(attribute, item).unwrap_or_else(Error::into_compile_error)
}

fn try_expand(attribute: TokenStream, item: TokenStream) -> syn::Result<TokenStream> {
    let Options { types, root } = syn::parse2(attribute)?;
    let item: ItemTrait =
        syn::parse2(item).map_err(|e| Error::new(e.span(), "#[interface] goes on a trait"))?;
    let ItemTrait { attrs, vis, ident, generics, supertraits, items, .. } = &item;
    if !generics.params.is_empty() || !supertraits.is_empty() {
        return Err(Error::new(ident.span(), "an interface has no generics and no supertraits; remove them"));
    }
    let methods = items.iter().map(method).collect::<syn::Result<Vec<_>>>()?;
    // Its name is neither stored nor sent.
    let options = syn::parse2(quote!(name = "interface", crate = #root))?;
    let block = syn::parse2(quote!(#(#attrs)* impl #ident { #(#methods)* }))?;
    let (mut interface, details) = crate::grain::read(options, &block)?;
    (interface.name, interface.marker, interface.vis) = (ident.to_string(), ident.clone(), vis.clone());
    crate::emit::emit_interface(&interface, &details, &types)
}

/// The method with an empty body.
fn method(item: &TraitItem) -> syn::Result<TokenStream> {
    let TraitItem::Fn(syn::TraitItemFn { attrs, sig, default: None, .. }) = item else {
        let why = "an interface has only methods without bodies; each grain type has its own";
        return Err(Error::new_spanned(item, why));
    };
    let is_allowed = |attribute: &syn::Attribute| {
        attribute.path().is_ident("doc")
            || attribute.meta.to_token_stream().to_string().replace(' ', "") == "transaction(join)"
    };
    if let Some(other) = attrs.iter().find(|attribute| !is_allowed(attribute)) {
        let why = "put this on the grain types' methods; an interface repeats only #[transaction(join)]";
        return Err(Error::new_spanned(other, why));
    }
    Ok(quote!(#(#attrs)* #sig {}))
}

/// What stands in the parentheses of `#[interface(…)]`.
struct Options {
    types: Vec<syn::Path>,
    root: syn::Path,
}

impl Parse for Options {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let (mut types, mut root) = (Vec::new(), syn::parse_quote!(::millet));
        let how = |e: Error| Error::new(e.span(), HOW);
        while !input.is_empty() {
            if input.peek(Token![crate]) && input.peek2(Token![=]) {
                input.parse::<Token![crate]>()?;
                input.parse::<Token![=]>()?;
                root = input.call(syn::Path::parse_mod_style)?;
            } else {
                types.push(input.call(syn::Path::parse_mod_style).map_err(how)?);
            }
            if !input.is_empty() {
                input.parse::<Token![,]>().map_err(how)?;
            }
        }
        if types.is_empty() {
            return Err(Error::new(Span::call_site(), HOW));
        }
        Ok(Self { types, root })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_misuse_of_an_interface_names_its_fix() {
        for (types, item, says) in [
            ("", "trait L { async fn a(&self); }", "list the grain types"),
            ("name = \"L\"", "trait L { async fn a(&self); }", "list the grain types"),
            ("a::A, b::A", "trait L { async fn a(&self); }", "import one under another name"),
            ("A", "struct L;", "goes on a trait"),
            ("A", "trait L {}", "has no methods"),
            ("A", "trait L: Send { async fn a(&self); }", "no supertraits"),
            ("A", "trait L { async fn a(&self) {} }", "without bodies"),
            ("A", "trait L { fn a(&self); }", "write `async fn a`"),
            ("A", "trait L { #[once] async fn a(&mut self); }", "on the grain types' methods"),
        ] {
            let code = super::try_expand(types.parse().unwrap(), item.parse().unwrap());
            let error = code.expect_err(item).to_string();
            assert!(error.contains(says), "{item}: {error}");
        }
    }
}
