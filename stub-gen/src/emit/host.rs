//! What hosting and typed references need: the user's trait (contract-first), the message enum, the
//! contract with the mailbox, dispatch, and the reference.

use proc_macro2::TokenStream;
use quote::quote;

use super::{
    Whole, allow,
    caller::{args_type, parameters},
    commits, deprecated, docs, method_type,
    returns::{self, error_type, result_type},
};
use crate::ir::{Args, Host, KeyKind, Method, method_id};
use crate::marks::Transaction;

pub(super) fn emit(i: &Whole<'_>) -> TokenStream {
    let allow = allow();
    let parts = [grain_trait(i), message(i), reference(i)];
    let hosting = [hosted(i), hosted_methods(i), dispatch(i), commits::sender(i), callee(i)];
    quote! {
        #(#parts)*
        #allow
        const _: () = { #(#hosting)* };
    }
}

/// Says which keys `get` and `send` take, and lets them name the struct of a `#[grain]` block.
fn callee(i: &Whole<'_>) -> TokenStream {
    let (root, marker) = (&i.root, &i.marker);
    let module = quote!(#root::rt::callee);
    let text_keyed =
        |ty: &syn::Ident| matches!(i.keys, KeyKind::Text).then(|| quote!(impl #module::TextKeyed for #ty {}));
    let of_service = text_keyed(marker);
    let Host::Type(name) = &i.host else { return quote!(#of_service) };
    let takes = |key: TokenStream| {
        quote! {
            impl #module::IntoKey<#name> for #key {
                #[inline(always)]
                fn into_key(self) -> ::core::result::Result<#root::rt::Key, #root::rt::ErrorKind> {
                    ::core::result::Result::Ok(::core::convert::From::from(self))
                }
            }
        }
    };
    let own_kind = text_keyed(name).unwrap_or_else(|| takes(quote!(::core::primitive::u64)));
    let any_kind = takes(quote!(#root::rt::Key));
    quote! {
        impl #module::Addressable for #name { type Interface = #marker; }
        #of_service
        #own_kind
        #any_kind
    }
}

/// What the user implements. The user writes `async fn`; that the future is `Send` is checked there.
fn grain_trait(i: &Whole<'_>) -> TokenStream {
    let Host::Trait(name) = &i.host else { return quote!() };
    let (root, vis, marker, deprecated) = (&i.root, &i.vis, &i.marker, deprecated(i));
    let line = format!(" A grain that implements `{}`.", i.name);
    let methods = i.methods.iter().map(|m| {
        let (function, args, result) = (&m.function, args_type(i, m), &m.result);
        let error = m.error.as_ref().map_or_else(|| error_type(i, m), |error| quote!(#error));
        let receiver = if m.shared { quote!(&self) } else { quote!(&mut self) };
        let lines =
            if m.docs.is_empty() { vec![format!("The method `{}.{}`.", i.name, m.name)] } else { m.docs.clone() };
        let docs = docs(&lines);
        quote! {
            #docs
            fn #function(#receiver, ctx: &#root::rt::Ctx<Self>, req: #args)
                -> impl ::core::future::Future<Output = ::core::result::Result<#result, #error>> + ::core::marker::Send;
        }
    });
    quote! {
        #[doc = #line]
        #deprecated
        #[allow(clippy::wrong_self_convention)]
        #vis trait #name: #root::rt::Grain<Service = #marker> { #(#methods)* }
    }
}

/// One variant per method: its arguments (boxed above 128 bytes, because every message is as large as
/// the largest variant) and where the answer goes.
fn message(i: &Whole<'_>) -> TokenStream {
    let (root, vis, name, allow, deprecated) = (&i.root, &i.vis, &i.details.message, allow(), deprecated(i));
    let line = format!(" A message to a grain of type `{}`.", i.name);
    let variants = i.methods.iter().map(|m| {
        let (variant, slot, ty) = (&m.marker, slot(i, m), method_type(i, m));
        quote!(#variant(<#slot>::As, #root::rt::Reply<#ty>))
    });
    quote! {
        #[doc = #line]
        #allow
        #deprecated
        #vis enum #name { #(#variants),* }
    }
}

/// `<Slot<{ size > 128 }> as Carry<Args>>`: how a message carries its arguments.
fn slot(i: &Whole<'_>, m: &Method) -> TokenStream {
    let (root, args) = (&i.root, args_type(i, m));
    quote!(#root::rt::Slot<{ ::core::mem::size_of::<#args>() > #root::rt::SLOT_BYTES }> as #root::rt::Carry<#args>)
}

fn hosted(i: &Whole<'_>) -> TokenStream {
    let (root, marker, msg, reference) = (&i.root, &i.marker, &i.details.message, &i.details.reference);
    let (name, fingerprint) = (&i.name, commits::fingerprint(i));
    let (signatures, once_by) = (super::signatures::emit(i), super::signatures::once_by(i));
    let decode = i.methods.iter().map(|m| {
        let (id, ty, variant, slot) = (method_id(&m.name), method_type(i, m), &m.marker, slot(i, m));
        quote! {
            #id => match <#ty as #root::rt::Method>::decode_args(args) {
                ::core::result::Result::Ok(args) =>
                    ::core::result::Result::Ok(#msg::#variant(<#slot>::pack(args), #root::rt::Reply::wire(reply))),
                ::core::result::Result::Err(e) => ::core::result::Result::Err((e, reply)),
            }
        }
    });
    let infos = i.methods.iter().enumerate().map(|(n, m)| {
        let variant = &m.marker;
        quote!(#msg::#variant(..) => &<Self as #root::rt::Service>::METHODS[#n])
    });
    let rejects = i.methods.iter().map(|m| {
        let variant = &m.marker;
        quote!(#msg::#variant(_, reply) => #root::rt::Reply::fail(reply, error))
    });
    let encodes = i.methods.iter().map(|m| {
        let (ty, variant, slot) = (method_type(i, m), &m.marker, slot(i, m));
        quote!(#msg::#variant(args, _) => (<#ty as #root::rt::Method>::INFO.id, <#ty as #root::rt::Method>::encode_args(&<#slot>::unpack(args))))
    });
    quote! {
        impl #root::rt::Hosted for #marker {
            type Msg = #msg;
            type Ref = #reference;
            #signatures
            #once_by
            fn decode(method: #root::rt::MethodId, args: #root::rt::Bytes, reply: #root::rt::WireReply)
                -> ::core::result::Result<#msg, (#root::rt::ErrorKind, #root::rt::WireReply)>
            {
                match method.0 {
                    #(#decode,)*
                    _ => ::core::result::Result::Err((#root::rt::codec::no_such_method(#name, method, Self::METHODS), reply)),
                }
            }
            fn info(msg: &#msg) -> &'static #root::rt::MethodInfo {
                match msg { #(#infos),* }
            }
            fn encode(msg: #msg) -> ::core::result::Result<(#root::rt::MethodId, #root::rt::Bytes), #root::rt::ErrorKind> {
                let (method, args) = match msg { #(#encodes),* };
                ::core::result::Result::Ok((method, args?))
            }
            fn reject(msg: #msg, error: #root::rt::PlatformError) {
                match msg { #(#rejects),* }
            }
            #fingerprint
        }
        use #root::rt::Service as _;
    }
}

fn hosted_methods(i: &Whole<'_>) -> TokenStream {
    let (root, msg) = (&i.root, &i.details.message);
    let impls = i.methods.iter().map(|m| {
        let (ty, variant, slot, args) = (method_type(i, m), &m.marker, slot(i, m), args_type(i, m));
        quote! {
            impl #root::rt::HostedMethod for #ty {
                fn into_msg(args: #args, reply: #root::rt::Reply<Self>) -> #msg {
                    #msg::#variant(<#slot>::pack(args), reply)
                }
                #[allow(unreachable_patterns)]
                fn from_msg(msg: #msg) -> ::core::result::Result<(#args, #root::rt::Reply<Self>), #msg> {
                    match msg {
                        #msg::#variant(args, reply) => ::core::result::Result::Ok((<#slot>::unpack(args), reply)),
                        other => ::core::result::Result::Err(other),
                    }
                }
            }
        }
    });
    quote!(#(#impls)*)
}

fn dispatch(i: &Whole<'_>) -> TokenStream {
    let (root, marker, msg) = (&i.root, &i.marker, &i.details.message);
    let (generics, grain) = match &i.host {
        // A name that no message gets: it would stand for the grain in the types of arguments.
        Host::Trait(name) => (quote!(<__G: #name>), quote!(__G)),
        Host::Type(name) => (quote!(), quote!(#name)),
        Host::Nobody => return quote!(),
    };
    // A shared method may also run as an exclusive turn, so `write` knows all of them.
    let write = i.methods.iter().map(|m| arm(i, m, false));
    let read = i.methods.iter().filter(|m| i.overlaps(m)).map(|m| arm(i, m, true));
    quote! {
        impl #generics #root::rt::Dispatch<#grain> for #marker {
            async fn write(g: &mut #grain, ctx: &#root::rt::Ctx<#grain>, msg: #msg) {
                match msg { #(#write),* }
            }
            #[allow(unreachable_patterns, unused_variables)]
            async fn read(g: &#grain, ctx: &#root::rt::Ctx<#grain>, msg: #msg) {
                match msg {
                    #(#read,)*
                    _ => ::core::unreachable!("the mailbox runs exclusive methods as exclusive turns"),
                }
            }
        }
    }
}

fn arm(i: &Whole<'_>, m: &Method, is_shared: bool) -> TokenStream {
    let (msg, variant, function, slot) = (&i.details.message, &m.marker, &m.function, slot(i, m));
    let call = match (&i.host, &m.args) {
        (Host::Type(name), Args::Fields(fields)) => {
            let names = fields.iter().map(|(n, _)| n);
            let omits_context = i.details.signatures.get(&m.name).is_some_and(|it| !it.takes_context);
            let ctx = (!omits_context).then(|| quote!(ctx,));
            quote!(#name::#function(g, #ctx #(args.#names),*).await)
        }
        (Host::Trait(name), _) => quote!(<__G as #name>::#function(g, ctx, args).await),
        (Host::Type(name), Args::Message(_)) => quote!(#name::#function(g, ctx, args).await),
        (Host::Nobody, _) => quote!(),
    };
    // In a description that a program has built, a method without an error returns its bare value.
    let call = match (&i.host, &m.error, i.details.returned_by(m)) {
        (Host::Type(_), None, None) => quote!(::core::result::Result::Ok(#call)),
        (Host::Type(_) | Host::Trait(_) | Host::Nobody, ..) => call,
    };
    let handed_over = i.details.marks_of(m).map(|marks| {
        let may_be_plain = marks.transaction == Some(Transaction::AfterUpgrade);
        let is_upgraded = may_be_plain.then(|| quote!(&&!ctx.awaits_upgrade().await));
        quote!(if !ctx.is_lent() #is_upgraded { return ctx.hand_over(args, reply); })
    });
    let run = returns::run(i, m, &call, is_shared);
    quote! {
        #msg::#variant(args, reply) => {
            let args = <#slot>::unpack(args);
            let _ = &args;
            #handed_over
            #run
        }
    }
}

/// `PlayerRef`: the methods of a grain, wherever it is.
fn reference(i: &Whole<'_>) -> TokenStream {
    let (root, vis, marker, name) = (&i.root, &i.vis, &i.marker, &i.details.reference);
    let (allow, deprecated) = (allow(), deprecated(i));
    let line = format!(" A reference to a grain of type `{}`, wherever it is. Cheap to clone.", i.name);
    let methods = i.methods.iter().map(|m| {
        let (function, ty, result, error) = (&m.function, method_type(i, m), result_type(i, m), error_type(i, m));
        let (params, args) = parameters(i, m);
        let lines =
            if m.docs.is_empty() { vec![format!("Calls `{}.{}`.", i.name, m.name)] } else { m.docs.clone() };
        let docs = docs(&lines);
        if i.streams(m) {
            let pages = quote!(#root::rt::codec::pages);
            return quote! {
                #docs
                #vis fn #function(&self #params) -> #pages::Reader<<#ty as #pages::Streaming>::Item, #error> {
                    let (args, grain) = (#args, ::core::clone::Clone::clone(&self.0));
                    #pages::Reader::of::<#ty, _>(&args, move |args| {
                        let grain = ::core::clone::Clone::clone(&grain);
                        async move { grain.call::<#ty>(args).await }
                    })
                }
            };
        }
        quote! {
            #docs
            #vis async fn #function(&self #params) -> ::core::result::Result<#result, #root::rt::CallError<#error>> {
                self.0.call::<#ty>(#args).await
            }
        }
    });
    quote! {
        #[doc = #line]
        #deprecated
        #[derive(Clone)]
        #vis struct #name(#root::rt::GrainRef<#marker>);
        #allow
        impl #name { #(#methods)* }
        #allow
        impl ::core::convert::From<#root::rt::GrainRef<#marker>> for #name {
            fn from(grain: #root::rt::GrainRef<#marker>) -> Self { Self(grain) }
        }
        #allow
        impl ::core::ops::Deref for #name {
            type Target = #root::rt::GrainRef<#marker>;
            fn deref(&self) -> &Self::Target { &self.0 }
        }
    }
}
