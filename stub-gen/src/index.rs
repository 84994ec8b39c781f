//! `#[index(…)]` on a field of `#[derive(Grain)]`: the constant that names an index, and its functions.

use proc_macro2::TokenStream;
use quote::{ToTokens as _, quote, quote_spanned};
use syn::{
    Error, Expr, Ident, LitInt, Path, Token, Type,
    parse::{Parse, ParseStream},
    parse_quote,
    spanned::Spanned as _,
};

const HOW: &str = "write #[index(BY_TOTAL: u64 = |order| [order.total])]; `show: Type = function`, `version = 2` and \
                   `unique` may follow";

/// The most indexes of a grain type. The store has room for as many versions of earlier builds again.
pub(crate) const INDEXES: usize = 32;

/// What one attribute says.
pub(crate) struct Index {
    pub(crate) constant: Ident,
    key: Type,
    keys: Expr,
    shown: Type,
    show: Expr,
    version: u32,
    pub(crate) is_unique: bool,
}

impl Parse for Index {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let constant: Ident = input.parse().map_err(|error| Error::new(error.span(), HOW))?;
        let (key, keys) = typed_function(input)?;
        let (shown, show) = (parse_quote!(()), parse_quote!(|_| ()));
        let (mut index, mut words) =
            (Self { constant, key, keys, shown, show, version: 1, is_unique: false }, Vec::new());
        while !input.is_empty() {
            input.parse::<Token![,]>()?;
            if input.is_empty() {
                break;
            }
            let word: Ident = input.parse().map_err(|error| Error::new(error.span(), HOW))?;
            match word.to_string().as_str() {
                _ if words.contains(&word) => {
                    return Err(Error::new(word.span(), "this setting is given twice; remove one"));
                }
                "show" => (index.shown, index.show) = typed_function(input)?,
                "unique" => index.is_unique = true,
                "version" => {
                    input.parse::<Token![=]>()?;
                    index.version = input.parse::<LitInt>()?.base10_parse()?;
                }
                _ => return Err(Error::new(word.span(), HOW)),
            }
            words.push(word);
        }
        Ok(index)
    }
}

/// Reads `: Type = function`.
fn typed_function(input: ParseStream<'_>) -> syn::Result<(Type, Expr)> {
    input.parse::<Token![:]>().map_err(|error| Error::new(error.span(), HOW))?;
    let ty = input.parse()?;
    input.parse::<Token![=]>().map_err(|error| Error::new(error.span(), HOW))?;
    Ok((ty, input.parse()?))
}

impl Index {
    /// Its name for operators and in the store.
    pub(crate) fn name(&self) -> String {
        self.constant.to_string().to_lowercase()
    }

    /// The constant of the grain's struct. `state` is the stored name of its field.
    pub(crate) fn constant(
        &self,
        (root, service): (&Path, &Path),
        visibility: &syn::Visibility,
        state: &str,
    ) -> TokenStream {
        let Self { constant, key, keys, shown, show, version, is_unique } = self;
        let (name, doc) = (self.name(), format!("The index `{}` of the state `{state}`.", self.name()));
        let text =
            format!("{} {}", keys.to_token_stream(), show.to_token_stream()).replace(char::is_whitespace, "");
        let code = xxhash_rust::xxh3::xxh3_64(text.as_bytes());
        quote! {
            #[doc = #doc]
            #visibility const #constant: #root::rt::indexes::Index<#service, #key, #shown> = #root::rt::indexes::Index::new(
                #root::rt::indexes::IndexName {
                    ty: <#service as #root::rt::Service>::NAME,
                    state: #state,
                    name: #name,
                    version: #version,
                    is_unique: #is_unique,
                },
                #code,
            );
        }
    }

    /// Its definition for a field of this type.
    pub(crate) fn definition(&self, field: &Type) -> TokenStream {
        let Self { constant, keys, show, .. } = self;
        quote_spanned!(keys.span()=> Self::#constant.define::<#field, _>(#keys, #show))
    }
}
