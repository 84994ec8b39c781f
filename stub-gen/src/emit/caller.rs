//! What a caller needs: the marker type, and per method a type with its arguments, result and codec.

use proc_macro2::TokenStream;
use quote::{format_ident, quote, quote_spanned};
use syn::spanned::Spanned;

use super::{Whole, allow, deprecated, docs, later, method_type, returns};
use crate::formerly::Names;
use crate::ir::{Args, ClientMark, Encoding, KeyKind, Method, method_id};
use crate::marks::{Once, Transaction};
use crate::view::Audience;

pub(super) fn emit(i: &Whole<'_>) -> TokenStream {
    let (allow, service, module) = (allow(), service(i), module(i));
    let methods = i.methods.iter().map(|m| method(i, m));
    let forms = i.methods.iter().filter_map(|m| returns::declare_form(i, m));
    quote! {
        #(#forms)*
        #service
        #module
        #allow
        const _: () = { #(#methods)* };
    }
}

fn service(i: &Whole<'_>) -> TokenStream {
    let (root, vis, marker, name, allow) = (&i.root, &i.vis, &i.marker, &i.name, allow());
    let keys = match i.keys {
        KeyKind::Int => quote!(Int),
        KeyKind::Text => quote!(Text),
    };
    let infos = i.methods.iter().map(|m| method_type(i, m));
    let descriptors = i.descriptors.as_ref().map(|bytes| {
        quote!(const DESCRIPTORS: ::core::option::Option<&'static [u8]> = ::core::option::Option::Some(#bytes);)
    });
    let lines =
        if i.docs.is_empty() { vec![format!("The grain interface `{name}`.")] } else { i.docs.clone() };
    let (docs, arguments, outside, deprecated) = (docs(&lines), arguments(i), outside(i), deprecated(i));
    let (client, marks, streams, views) = (client(i), marks(i), streams(i), views(i));
    quote! {
        #docs
        #allow
        #deprecated
        #[derive(Clone, Copy, Debug)]
        #vis struct #marker;
        #allow
        impl #root::rt::Service for #marker {
            const NAME: &'static str = #name;
            const KEYS: #root::rt::KeyKind = #root::rt::KeyKind::#keys;
            const METHODS: &'static [#root::rt::MethodInfo] = &[#(<#infos as #root::rt::Method>::INFO),*];
            #descriptors
            #arguments
            #outside
            #client
            #marks
            #streams
            #views
        }
    }
}

/// The names of the methods that outside callers may call.
fn outside(i: &Whole<'_>) -> Option<TokenStream> {
    let names: Vec<&str> = i.methods.iter().filter(|m| m.outside).map(|m| m.name.as_str()).collect();
    (!names.is_empty()).then(|| quote!(const OUTSIDE: &'static [&'static str] = &[#(#names),*];))
}

/// The names of the methods that answer with a stream.
fn streams(i: &Whole<'_>) -> Option<TokenStream> {
    let names = &i.details.streams;
    (!names.is_empty()).then(|| quote!(const STREAMS: &'static [&'static str] = &[#(#names),*];))
}

/// The methods whose results clients can watch, with their audiences.
fn views(i: &Whole<'_>) -> Option<TokenStream> {
    let root = &i.root;
    let ty = quote!(#root::rt::marks::Audience);
    let views = i.details.views.iter().map(|(name, audience)| match audience {
        Audience::Owner => quote!((#name, #ty::Owner)),
        Audience::Room(room) => quote!((#name, #ty::Room(#room))),
    });
    (!i.details.views.is_empty())
        .then(|| quote!(const VIEWS: &'static [(&'static str, #ty)] = &[#(#views),*];))
}

/// The methods that concern the clients of a gateway, with their marks.
fn client(i: &Whole<'_>) -> Option<TokenStream> {
    let root = &i.root;
    let marks = i.details.clients.iter().map(|(name, mark)| {
        let mark = match mark {
            ClientMark::Own => quote!(Own),
            ClientMark::Any => quote!(Any),
            ClientMark::Open => quote!(Open),
            ClientMark::Joined => quote!(Joined),
            ClientMark::Left => quote!(Left),
        };
        quote!((#name, #root::rt::ClientMark::#mark))
    });
    let marks: Vec<TokenStream> = marks.collect();
    (!marks.is_empty())
        .then(|| quote!(const CLIENT: &'static [(&'static str, #root::rt::ClientMark)] = &[#(#marks),*];))
}

/// The methods with `#[transaction]` or `#[once]`.
fn marks(i: &Whole<'_>) -> Option<TokenStream> {
    let root = &i.root;
    let marks = i.details.marks.iter().map(|(name, marks)| {
        let (module, option) = (quote!(#root::rt::marks), quote!(::core::option::Option));
        let transaction = match marks.transaction {
            None => quote!(None),
            Some(Transaction::BeginOrJoin | Transaction::AfterUpgrade) => {
                quote!(Some(#module::TransactionMark::BeginOrJoin))
            }
            Some(Transaction::Join) => quote!(Some(#module::TransactionMark::Join)),
        };
        let once = match marks.once {
            None => quote!(None),
            Some(Once::Request) => quote!(Some(#module::OnceMark::ByRequest)),
            Some(Once::Argument(_) | Once::Field(..)) => quote!(Some(#module::OnceMark::ByArgument)),
        };
        // `#[once]` stores its answer.
        let only_reads = marks.once.is_none() && i.methods.iter().any(|m| m.name == *name && m.shared);
        let shared = only_reads.then(|| quote!(.shared()));
        quote!((#root::rt::MethodId::of(#name), #module::Marks::new(#option::#transaction, #option::#once)#shared))
    });
    (!i.details.marks.is_empty()).then(
        || quote!(const MARKS: &'static [(#root::rt::MethodId, #root::rt::marks::Marks)] = &[#(#marks),*];),
    )
}

/// The argument names of every method: what a caller by name may send.
fn arguments(i: &Whole<'_>) -> Option<TokenStream> {
    if i.encoding == Encoding::Protobuf {
        return None;
    }
    let names = i.methods.iter().map(|m| {
        let names = i.details.names_of(m).into_iter().map(|names| names.wire);
        quote!(&[#(#names),*])
    });
    let aliased = i.methods.iter().filter_map(|m| {
        let (name, aliases) = (&m.name, aliases(i, m)?);
        Some(quote!((#name, #aliases)))
    });
    Some(quote! {
        const ARGUMENTS: &'static [&'static [&'static str]] = &[#(#names),*];
        const ALIASES: &'static [(&'static str, &'static [(&'static str, &'static str)])] = &[#(#aliased),*];
    })
}

/// The further names of a method's arguments, each with its name on the wire.
fn aliases(i: &Whole<'_>, m: &Method) -> Option<TokenStream> {
    let mut pairs = Vec::new();
    for Names { wire, aliases } in i.details.names_of(m) {
        pairs.extend(aliases.iter().map(|alias| quote!((#alias, #wire))));
    }
    (!pairs.is_empty()).then(|| quote!(&[#(#pairs),*]))
}

/// One type per method, and for Rust-first interfaces the struct of its arguments. The struct itself stands outside
/// the module: its fields have the types that the user wrote there, and a method `score` makes a type `Score` in here.
fn module(i: &Whole<'_>) -> TokenStream {
    let (vis, module, name) = (&i.vis, &i.module, &i.name);
    let items = i.methods.iter().map(|m| {
        let marker = &m.marker;
        let line = format!(" The method `{}.{}`.", i.name, m.name);
        quote! {
            #[doc = #line]
            #[derive(Clone, Copy, Debug)]
            #vis struct #marker;
        }
    });
    let (structs, names): (Vec<_>, Vec<_>) = i
        .methods
        .iter()
        .filter_map(|m| match &m.args {
            Args::Message(_) => None,
            Args::Fields(fields) => {
                let (outside, inside) = (args_struct_name(i, m), args_name(m));
                Some((args_struct(i, m, fields), quote!(#[doc(inline)] #vis use super::#outside as #inside;)))
            }
        })
        .unzip();
    let line = format!(" The methods of `{name}` as types.");
    let allow = allow();
    quote! {
        #(#structs)*
        #[doc = #line]
        #allow
        #vis mod #module {
            #(#items)*
            #(#names)*
        }
    }
}

fn args_name(m: &Method) -> syn::Ident {
    format_ident!("{}Args", m.marker)
}

/// What [`args_name`] is called outside its module.
fn args_struct_name(i: &Whole<'_>, m: &Method) -> syn::Ident {
    format_ident!("__{}{}Args", i.marker, m.marker)
}

fn args_struct(i: &Whole<'_>, m: &Method, fields: &[(syn::Ident, syn::Type)]) -> TokenStream {
    let (root, vis, name, allow) = (&i.root, &i.vis, args_struct_name(i, m), allow());
    let line = format!(" The arguments of `{}.{}`.", i.name, m.name);
    let serde = format!("{}::rt::serde", quote!(#root).to_string().replace(' ', ""));
    let (names, types) = split(fields);
    let wire = i.details.names_of(m).into_iter().map(|names| names.wire);
    quote! {
        #[doc = #line]
        #[doc(hidden)]
        #allow
        #[derive(#root::rt::serde::Serialize)]
        #[serde(crate = #serde)]
        #vis struct #name { #(#[serde(rename = #wire)] #vis #names: #types),* }
    }
}

fn split(fields: &[(syn::Ident, syn::Type)]) -> (Vec<&syn::Ident>, Vec<&syn::Type>) {
    fields.iter().map(|(n, t)| (n, t)).unzip()
}

fn method(i: &Whole<'_>, m: &Method) -> TokenStream {
    let (root, marker, ty) = (&i.root, &i.marker, method_type(i, m));
    let (name, shared, idempotent) = (&m.name, i.overlaps(m), m.idempotent || i.overlaps(m));
    let id = method_id(name);
    let (args, result) = (args_type(i, m), returns::result_type(i, m));
    let error = returns::error_type(i, m);
    let codec = codec(i, m);
    let idempotent_read = (shared && m.idempotent).then(|| {
        quote!(
            const IS_IDEMPOTENT_READ: bool = true;
        )
    });
    let answers_later =
        later::answered(i, m).map(|answered| quote!(const ANSWERS_LATER: bool = #answered::IS_LATER;));
    quote! {
        impl #root::rt::Method for #ty {
            type Service = #marker;
            type Args = #args;
            type Res = #result;
            type Error = #error;
            const INFO: #root::rt::MethodInfo = #root::rt::MethodInfo {
                name: #name,
                id: #root::rt::MethodId::of(#name),
                shared: #shared,
                idempotent: #idempotent,
            };
            #idempotent_read
            #answers_later
            #codec
        }
        assert!(<#ty as #root::rt::Method>::INFO.id.0 == #id, "the method id of the generator and of the platform differ");
    }
}

pub(super) fn args_type(i: &Whole<'_>, m: &Method) -> TokenStream {
    match &m.args {
        Args::Message(ty) => quote!(#ty),
        Args::Fields(_) => {
            let (module, name) = (&i.module, args_name(m));
            quote!(#module::#name)
        }
    }
}

/// The functions of `Method`.
fn codec(i: &Whole<'_>, m: &Method) -> TokenStream {
    let root = &i.root;
    let place = format!("{}.{}", i.name, m.name);
    let (encode_args, decode_args, mut encode_result, mut decode_result) = match i.encoding {
        Encoding::Protobuf => (
            quote!(#root::rt::codec::encode_message(args, #place)),
            quote!(#root::rt::codec::decode_message(args, #place)),
            quote!(#root::rt::codec::encode_message_result(result, #place)),
            quote!(#root::rt::codec::decode_message_result(outcome, #place)),
        ),
        Encoding::Named => {
            let (span, [encode, decode]) = (m.result.span(), returns::codec(i, m));
            (
                quote!(#root::rt::codec::encode_named_exactly(args, #place, <Self as #root::rt::Method>::decode_args)),
                decode_fields(i, m, &place),
                quote_spanned!(span=> #encode(result, #place)),
                quote_spanned!(span=> #decode(outcome, #place)),
            )
        }
    };
    if i.streams(m) {
        encode_result = quote!(#root::rt::codec::pages::encode::<Self>(result, |result| #encode_result));
        decode_result = quote!(#root::rt::codec::pages::decode::<Self>(outcome, |outcome| #decode_result));
    }
    let weigh = if i.encoding == Encoding::Protobuf { quote!(message_bytes) } else { quote!(heap_bytes) };
    let error_text = (i.encoding == Encoding::Named).then(|| {
        quote! {
            fn error_text(error: &Self::Error) -> ::core::option::Option<::std::string::String> {
                #[allow(unused_imports)]
                use #root::rt::codec::returned::Otherwise as _;
                #root::rt::codec::returned::Probe::<Self::Error>::json(error)
            }
        }
    });
    quote! {
        #error_text
        #[inline]
        fn heap_bytes(args: &Self::Args) -> usize {
            #root::rt::codec::#weigh(args)
        }
        fn encode_args(args: &Self::Args) -> ::core::result::Result<#root::rt::Bytes, #root::rt::ErrorKind> {
            #encode_args
        }
        fn decode_args(args: #root::rt::Bytes) -> ::core::result::Result<Self::Args, #root::rt::ErrorKind> {
            #decode_args
        }
        fn encode_result(result: ::core::result::Result<Self::Res, Self::Error>) -> #root::rt::Outcome {
            #encode_result
        }
        fn decode_result(outcome: #root::rt::Outcome) -> ::core::result::Result<Self::Res, #root::rt::CallError<Self::Error>> {
            #decode_result
        }
    }
}

/// Reads a named-field map: unknown fields are passed over, a missing field takes its type's default or,
/// where the type has none, is an error that names it. So fields may be added in a rolling upgrade. The codec refuses
/// a call that has both kinds.
fn decode_fields(i: &Whole<'_>, m: &Method, place: &str) -> TokenStream {
    let Args::Fields(fields) = &m.args else { return quote!() };
    let (root, args) = (&i.root, args_type(i, m));
    let (names, types) = split(fields);
    let texts: Vec<_> = i.details.names_of(m).into_iter().map(|names| names.wire).collect();
    let aliases = aliases(i, m).unwrap_or_else(|| quote!(&[]));
    let decode = quote!(decode_aliased_arguments(&args, &[#(#texts),*], #aliases, #place));
    let option = quote!(::core::option::Option);
    let pairs = types.iter().rfold(quote!(()), |rest, ty| quote!((#option<#option<#ty>>, #rest)));
    let pattern = names.iter().rfold(quote!(()), |rest, name| quote!((#name, #rest)));
    let read = fields.iter().zip(&texts).map(|((name, ty), text)| {
        let missing =
            quote_spanned!(ty.span()=> (&#root::rt::codec::Missing::<#ty>::new(#place)).missing(#text)?);
        quote!(#name: match #name { #option::Some(#option::Some(v)) => v, _ => #missing })
    });
    quote! {
        #(#root::rt::codec::must_travel::<#types>();)*
        #[allow(unused_imports)]
        use #root::rt::codec::{MissingDefault as _, MissingRequired as _};
        let #pattern: #pairs = #root::rt::codec::#decode?;
        ::core::result::Result::Ok(#args { #(#read),* })
    }
}

/// The parameters of a function that makes a call, each after a comma, and the arguments built from them.
pub(super) fn parameters(i: &Whole<'_>, m: &Method) -> (TokenStream, TokenStream) {
    match &m.args {
        Args::Message(ty) if is_unit(ty) => (quote!(), quote!(())),
        Args::Message(ty) => (quote!(, req: #ty), quote!(req)),
        Args::Fields(fields) => {
            let (names, types): (Vec<_>, Vec<_>) = fields.iter().map(|(n, t)| (n, t)).unzip();
            let args = args_type(i, m);
            (quote!(#(, #names: #types)*), quote!(#args { #(#names),* }))
        }
    }
}

fn is_unit(ty: &syn::Type) -> bool {
    matches!(ty, syn::Type::Tuple(t) if t.elems.is_empty())
}
