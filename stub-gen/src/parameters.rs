//! The parameters of a function in a `#[grain]` block: its context, and the arguments that travel or are stored.

use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens as _;
use syn::{Error, FnArg, Ident, Pat, Type, spanned::Spanned as _};

/// Whether the method takes `ctx: &Ctx<Self>`, which can only be its second parameter.
pub(crate) fn takes_context(signature: &syn::Signature) -> syn::Result<bool> {
    let mut is_taken = false;
    for (at, input) in signature.inputs.iter().enumerate() {
        let FnArg::Typed(input) = input else { continue };
        let Type::Reference(reference) = &*input.ty else { continue };
        if crate::spelling::last_name(&reference.elem) == "Ctx" {
            if at != 1 || reference.mutability.is_some() {
                let why = "write `ctx: &Ctx<Self>` as the second parameter, or leave it out";
                return Err(Error::new_spanned(input, why));
            }
            is_taken = true;
        }
    }
    Ok(is_taken)
}

pub(crate) fn argument(arg: &FnArg) -> syn::Result<(Ident, Type)> {
    let FnArg::Typed(arg) = arg else {
        return Err(Error::new(arg.span(), "only the first parameter can be the receiver"));
    };
    let Pat::Ident(pat) = &*arg.pat else {
        let why = "give this argument a name: callers see it, and it is the name of its field on the wire";
        return Err(Error::new(arg.pat.span(), why));
    };
    owned(&arg.ty)?;
    Ok((pat.ident.clone(), (*arg.ty).clone()))
}

/// Arguments and results travel between nodes: no borrows, no `impl Trait`, no `Self`.
pub(crate) fn owned(ty: &Type) -> syn::Result<()> {
    match ty {
        Type::Reference(r) => {
            let why = "arguments and results travel between nodes and cannot be borrowed: use an owned type, such as String for &str";
            Err(Error::new(r.span(), why))
        }
        Type::ImplTrait(t) => {
            Err(Error::new(t.span(), "arguments and results travel between nodes: name a concrete type"))
        }
        _ if mentions_self(ty.to_token_stream()) => Err(Error::new(
            ty.span(),
            "this type is also named outside the impl block: write it out instead of `Self`",
        )),
        _ => Ok(()),
    }
}

fn mentions_self(tokens: TokenStream) -> bool {
    tokens.into_iter().any(|t| match t {
        TokenTree::Ident(i) => i == "Self",
        TokenTree::Group(g) => mentions_self(g.stream()),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}
