//! What sends and requests with an id need: the typed sender, and the fingerprint of arguments.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};

use super::{Whole, caller::parameters, docs, later, method_type};
use crate::{
    formerly::Names,
    ir::Args,
    marks::{Marks, Once, Transaction},
};

/// The sender has no name outside its block, so it clashes with none of a program's. It lacks the methods that a send
/// cannot use: those that only read, and those that only join.
pub(super) fn sender(i: &Whole<'_>) -> TokenStream {
    let (root, vis, marker, name) = (&i.root, &i.vis, &i.marker, format_ident!("__{}Sender", i.stem));
    let only_joins =
        |m| i.details.marks_of(m).is_some_and(|marks| marks.transaction == Some(Transaction::Join));
    let methods = i.methods.iter().filter(|m| !i.overlaps(m) && !only_joins(m)).map(|m| {
        let (function, ty, docs, (params, args)) =
            (&m.function, method_type(i, m), docs(&m.docs), parameters(i, m));
        let bound = later::bound_of_sender(i, m);
        quote! {
            #docs
            #[inline]
            #vis fn #function(&self #params) -> ::core::result::Result<(), #root::rt::PlatformError> #bound {
                self.0.send::<#ty>(#args)
            }
        }
    });
    quote! {
        #[allow(non_camel_case_types)]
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
        let marks = i.details.marks_of(m).filter(|marks| marks.once.is_some())?;
        let fingerprint = match &m.args {
            Args::Message(_) => of_message(root, marks),
            Args::Fields(fields) => of_fields(root, marks, fields, &i.details.names_of(m)),
        };
        Some(quote! {
            #number => {
                let decoded = <#ty as #root::rt::Method>::decode_args(::core::clone::Clone::clone(&args))?;
                #fingerprint
            }
        })
    });
    let arms: Vec<_> = arms.collect();
    (!arms.is_empty()).then(|| {
        quote! {
            #[allow(unused_imports, unused_variables)]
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

fn of_message(root: &syn::Path, marks: &Marks) -> TokenStream {
    let module = quote!(#root::rt::codec::fingerprint);
    let nested = marks.nested.iter().map(|(parent, field, child, is_map)| {
        quote!(#module::Nested { parent: #parent, field: #field, child: #child, is_map: #is_map })
    });
    let id = match marks.once {
        Some(Once::Field(number, absent)) => quote!(Some((#number, #absent))),
        Some(Once::Request | Once::Argument(_)) | None => quote!(None),
    };
    quote!(#module::of_message(&decoded, &[#(#nested),*], ::core::option::Option::#id))
}

fn of_fields(
    root: &syn::Path,
    marks: &Marks,
    fields: &[(syn::Ident, syn::Type)],
    names: &[Names],
) -> TokenStream {
    let codec = quote!(#root::rt::codec);
    let added = fields.iter().zip(names).map(|((name, ty), names)| {
        let text = &names.wire;
        match &marks.once {
            Some(Once::Argument(id)) if id == name => quote!(id(&decoded.#name)),
            _ => quote!(add(#text, &decoded.#name, (&#codec::Missing::<#ty>::new("")).missing("").ok())),
        }
    });
    quote! {
        use #codec::{MissingDefault as _, MissingRequired as _};
        #codec::fingerprint::of_fields(&args, |fields| {
            #(fields.#added?;)*
            ::core::result::Result::Ok(())
        })
    }
}
