//! What sends and requests with an id need: the typed sender, and the fingerprint of arguments.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};

use super::{Whole, docs, host::parameters, method_type};
use crate::marks::{Once, Transaction};

/// The sender has no name outside its block, so it clashes with none of a program's. It lacks the methods that a send
/// cannot use: those that only read, and those that only join.
pub(super) fn sender(i: &Whole<'_>) -> TokenStream {
    let (root, vis, marker, name) = (&i.root, &i.vis, &i.marker, format_ident!("__{}Sender", i.stem));
    let only_joins =
        |m| i.details.marks_of(m).is_some_and(|marks| marks.transaction == Some(Transaction::Join));
    let methods = i.methods.iter().filter(|m| !i.overlaps(m) && !only_joins(m)).map(|m| {
        let (function, ty, docs, (params, args)) =
            (&m.function, method_type(i, m), docs(&m.docs), parameters(i, m));
        quote! {
            #docs
            #[inline]
            #vis fn #function(&self #params) -> ::core::result::Result<(), #root::rt::PlatformError> {
                self.0.send::<#ty>(#args)
            }
        }
    });
    quote! {
        #vis struct #name<'a>(#root::rt::Sending<'a, #marker>);
        impl #name<'_> { #(#methods)* }
        impl<'a> ::core::convert::From<#root::rt::Sending<'a, #marker>> for #name<'a> {
            fn from(sending: #root::rt::Sending<'a, #marker>) -> Self { Self(sending) }
        }
        impl #root::rt::Receiver for #marker {
            type Sender<'a> = #name<'a>;
        }
    }
}

/// `Hosted::fingerprint`, if a method is `#[once]`.
pub(super) fn fingerprint(i: &Whole<'_>) -> Option<TokenStream> {
    let (root, name) = (&i.root, &i.name);
    let arms = i.methods.iter().filter_map(|m| {
        let (number, ty) = (crate::ir::method_id(&m.name), method_type(i, m));
        let id = match i.details.marks_of(m)?.once.as_ref()? {
            Once::ByRequest => quote!(None),
            Once::ByArgument(field) => quote!(Some(::std::string::ToString::to_string(&args.#field).into_bytes())),
        };
        Some(quote! {
            #number => {
                let args = <#ty as #root::rt::Method>::decode_args(args)?;
                let digest = #root::rt::marks::Fingerprint::hash(&<#ty as #root::rt::Method>::encode_args(&args)?);
                ::core::result::Result::Ok(#root::rt::marks::Fingerprint { id: ::core::option::Option::#id, digest })
            }
        })
    });
    let arms: Vec<_> = arms.collect();
    (!arms.is_empty()).then(|| {
        quote! {
            fn fingerprint(method: #root::rt::MethodId, args: #root::rt::Bytes)
                -> ::core::result::Result<#root::rt::marks::Fingerprint, #root::rt::ErrorKind>
            {
                match method.0 {
                    #(#arms)*
                    _ => ::core::result::Result::Err(#root::rt::codec::no_such_method(#name, method, Self::METHODS)),
                }
            }
        }
    })
}
