//! The types of a Rust-first interface's methods, for the program's manifest. A contract has its descriptors instead.

use proc_macro2::TokenStream;
use quote::quote;

use super::{Whole, method_type};
use crate::{
    ir::{Args, Encoding, Method},
    marks::Once,
};

/// `Hosted::SIGNATURES`. Millet's own types are in no manifest, so nothing is compiled for them.
pub(super) fn emit(i: &Whole<'_>) -> Option<TokenStream> {
    let (root, all) = (&i.root, i.methods.iter().map(|m| signature(i, m)));
    (i.encoding == Encoding::Named && !i.name.starts_with("millet.")).then(|| {
        quote! {
            const SIGNATURES: &'static [#root::rt::codec::signature::Signature] = {
                #[allow(unused_imports)]
                use #root::rt::codec::signature::Otherwise as _;
                &[#(#all),*]
            };
        }
    })
}

/// `Hosted::ONCE_BY`, if an argument names the requests of a method.
pub(super) fn once_by(i: &Whole<'_>) -> Option<TokenStream> {
    let named = i.methods.iter().filter_map(|m| {
        let by = match (i.details.marks_of(m)?.once.as_ref()?, &m.args) {
            (Once::Field(number, _), _) => format!("field {number}"),
            (Once::Argument(id), Args::Fields(fields)) => {
                i.details.names_of(m).swap_remove(fields.iter().position(|(name, _)| name == id)?).wire
            }
            (Once::Argument(_), Args::Message(_)) | (Once::Request, _) => return None,
        };
        let name = &m.name;
        Some(quote!((#name, #by)))
    });
    let named = Vec::from_iter(named);
    (!named.is_empty())
        .then(|| quote!(const ONCE_BY: &'static [(&'static str, &'static str)] = &[#(#named),*];))
}

fn signature(i: &Whole<'_>, m: &Method) -> TokenStream {
    let (root, ty) = (&i.root, method_type(i, m));
    let module = quote!(#root::rt::codec::signature);
    let arguments = match &m.args {
        Args::Fields(fields) => fields.iter().map(|(_, ty)| quote!(#module::Of::<#ty>)).collect(),
        Args::Message(_) => Vec::new(),
    };
    let result = match i.streams(m) {
        true => quote!(<#ty as #root::rt::codec::pages::Streaming>::Item),
        false => quote!(<#ty as #root::rt::Method>::Res),
    };
    quote! {
        #module::Signature {
            arguments: &[#((#arguments::TRACER, #arguments::HAS_DEFAULT)),*],
            result: #module::Of::<#result>::TRACER,
            error: #module::Of::<<#ty as #root::rt::Method>::Error>::TRACER,
        }
    }
}
