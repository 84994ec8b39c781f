//! The code of an interface: its marker, and a reference and a sender with a variant for each grain type.
//!
//! Each function passes its call to the variant's own reference or sender. So the compiler checks that every type has the
//! method, and the call has that type's marks, names and version.

use proc_macro2::{Ident, TokenStream};
use quote::{format_ident, quote, quote_spanned};

use super::{
    Whole, allow,
    caller::parameters,
    docs, later,
    returns::{self, error_type, result_type},
};
use crate::ir::{Args, Method};

/// The grain types, each with the name of its variant.
struct Types {
    variants: Vec<Ident>,
    services: Vec<TokenStream>,
}

pub(super) fn emit(i: &Whole<'_>, paths: &[syn::Path]) -> syn::Result<TokenStream> {
    let (root, vis, marker, allow) = (&i.root, &i.vis, &i.marker, allow());
    let mut types = Types { variants: Vec::new(), services: Vec::new() };
    for (path, last) in paths.iter().filter_map(|path| Some((path, path.segments.last()?))) {
        if types.variants.contains(&last.ident) {
            let why = "two grain types of the interface have this name; import one under another name";
            return Err(syn::Error::new_spanned(path, why));
        }
        types.variants.push(last.ident.clone());
        types.services.push(quote!(<#path as #root::rt::callee::Addressable>::Interface));
    }
    let forms = i.methods.iter().filter_map(|m| returns::declare_form(i, m));
    let (docs, reference, sender) = (docs(&i.docs), reference(i, &types), sender(i, &types));
    Ok(quote! {
        #(#forms)*
        #docs
        #allow
        #vis enum #marker {}
        #reference
        #allow
        const _: () = { #sender };
    })
}

/// `ListenerRef`.
fn reference(i: &Whole<'_>, types: &Types) -> TokenStream {
    let (root, vis, marker, name, allow) = (&i.root, &i.vis, &i.marker, &i.details.reference, allow());
    let (Types { variants, services }, runtime) = (types, quote!(#root::rt::runtime));
    let line = format!(" A reference to a grain of the interface `{marker}`. Cheap to clone.");
    let methods = i.methods.iter().map(|m| {
        let (function, docs, (params, _)) = (&m.function, docs(&m.docs), parameters(i, m));
        let (result, error, body) = (result_type(i, m), error_type(i, m), pass_on(m, types, &quote!(.await)));
        quote! {
            #docs
            #vis async fn #function(&self #params) -> ::core::result::Result<#result, #root::rt::CallError<#error>> {
                #body
            }
        }
    });
    let text = quote!(impl ::core::convert::Into<::std::string::String>);
    quote! {
        #[doc = #line]
        #allow
        #[derive(Clone)]
        #vis enum #name { #(#variants(<#services as #root::rt::Hosted>::Ref)),* }
        #allow
        impl #name { #(#methods)* }
        #allow
        impl #runtime::RefOptions for #name {
            fn with_deadline(&self, deadline: ::core::time::Duration) -> Self {
                match self { #(Self::#variants(own) => Self::#variants(#runtime::RefOptions::with_deadline(own, deadline))),* }
            }
            fn with_context(&self, name: #text, value: #text) -> Self {
                match self { #(Self::#variants(own) => Self::#variants(#runtime::RefOptions::with_context(own, name, value))),* }
            }
            fn detached(&self) -> Self {
                match self { #(Self::#variants(own) => Self::#variants(#runtime::RefOptions::detached(own))),* }
            }
        }
        #allow
        impl #runtime::Addressee for #marker {
            type Ref = #name;
            const TYPES: &'static [&'static str] = &[#(<#services as #root::rt::Service>::NAME),*];
            const KEY_KINDS: &'static [#root::rt::KeyKind] = &[#(<#services as #root::rt::Service>::KEYS),*];
            fn bind(binder: #runtime::Binder<'_>) -> #name {
                #(if binder.ty == <#services as #root::rt::Service>::NAME {
                    return #name::#variants(binder.reference::<#services>());
                })*
                ::core::unreachable!("an address has one of its interface's types")
            }
        }
    }
}

/// As a grain type's sender, it lacks the methods that only read, only join, or answer later.
fn sender(i: &Whole<'_>, types: &Types) -> TokenStream {
    let (root, vis, marker, name) = (&i.root, &i.vis, &i.marker, format_ident!("__{}Sender", i.stem));
    let (Types { variants, services }, runtime) = (types, quote!(#root::rt::runtime));
    let can_be_sent =
        |m: &&Method| !m.shared && i.details.marks_of(m).is_none() && later::spelled(i, m).is_none();
    let methods = i.methods.iter().filter(can_be_sent).map(|m| {
        let (function, docs, (params, _)) = (&m.function, docs(&m.docs), parameters(i, m));
        let body = pass_on(m, types, &quote!());
        quote! {
            #docs
            #vis fn #function(&self #params) -> ::core::result::Result<(), #root::rt::PlatformError> { #body }
        }
    });
    quote! {
        #[allow(non_camel_case_types)]
        #vis enum #name<'a> { #(#variants(<#services as #root::rt::Receiver>::Sender<'a>)),* }
        impl #name<'_> { #(#methods)* }
        impl #runtime::AddressReceiver for #marker {
            type Sender<'a> = #name<'a>;
            fn bind_sender(binder: #runtime::SenderBinder<'_>) -> #name<'_> {
                #(if binder.ty == <#services as #root::rt::Service>::NAME {
                    return #name::#variants(binder.sender::<#services>());
                })*
                ::core::unreachable!("an address has one of its interface's types")
            }
        }
    }
}

/// Calls the same function of the variant. An error of the compiler points at the interface's method.
fn pass_on(m: &Method, types: &Types, awaited: &TokenStream) -> TokenStream {
    let (function, names) = match &m.args {
        Args::Fields(fields) => (&m.function, Vec::from_iter(fields.iter().map(|(name, _)| name))),
        Args::Message(_) => (&m.function, Vec::new()),
    };
    let arms = types.variants.iter().map(
        |variant| quote_spanned!(function.span()=> Self::#variant(__own) => __own.#function(#(#names),*) #awaited),
    );
    quote!(match self { #(#arms),* })
}
