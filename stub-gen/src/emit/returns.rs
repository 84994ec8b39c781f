//! What follows from a method's return type: the types that callers see, and the end of its turn.
//!
//! In a `#[grain]` block any name may be an alias, so the compiler decides (`millet_client::codec::returned`). The types
//! of a contract are written by the generator, and mean what they say.

use proc_macro2::{Ident, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::{Type, spanned::Spanned as _};

use super::{Whole, allow, later, method_type};
use crate::{ir::Method, spelling};

/// The name of the method's `Form`, if it is in a `#[grain]` block.
pub(super) fn form(i: &Whole<'_>, m: &Method) -> Option<Ident> {
    i.details.returned_by(m).map(|_| format_ident!("__{}{}Form", i.marker, m.marker))
}

/// The return type of a method in a `#[grain]` block. Of one that answers later, it is the type of the answer.
fn written(i: &Whole<'_>, m: &Method) -> Option<Type> {
    match later::answered(i, m) {
        Some(answered) => Some(syn::parse_quote!(#answered::Answer)),
        None => i.details.returned_by(m).cloned(),
    }
}

/// Declares [`form`].
pub(super) fn declare_form(i: &Whole<'_>, m: &Method) -> Option<TokenStream> {
    let (root, name, written, allow) = (&i.root, form(i, m)?, &written(i, m)?, allow());
    let (spelled, later) = (i.details.returned_by(m)?, later::declare(i, m));
    let module = quote!(#root::rt::codec::returned);
    let of_result =
        if spelling::is_named_result(spelling::inside_later(spelled).unwrap_or(spelled)) || i.streams(m) {
            quote!(#module::FLAT)
        } else if i.details.marks_of(m).is_some_and(|marks| marks.transaction.is_some()) {
            quote!(#module::NESTED_TRANSACTION)
        } else {
            quote!(#module::NESTED)
        };
    let (is_result, passes) = (probe(i, written, &quote!(__Probe::IS_RESULT)), passes_errors(i, written));
    let number = match m.error {
        Some(_) => of_result,
        None => quote!(#module::form(#is_result, #passes, #of_result)),
    };
    Some(quote! {
        #later
        #allow
        #[allow(non_camel_case_types, unused_parens)]
        type #name = #module::Form<{ #number }>;
    })
}

fn passes_errors(i: &Whole<'_>, written: &Type) -> TokenStream {
    probe(i, written, &quote!(__Probe::IS_RESULT && !__Probe::HAS_OWN_ERROR))
}

/// A block that evaluates `fact`, in which `__Probe` is the probe of this type.
fn probe(i: &Whole<'_>, written: &Type, fact: &TokenStream) -> TokenStream {
    let root = &i.root;
    quote!({
        #[allow(unused_imports)]
        use #root::rt::codec::returned::Otherwise as _;
        type __Probe = #root::rt::codec::returned::Probe<#written>;
        #fact
    })
}

/// `<Form as Returns<Written>>`.
fn returns(i: &Whole<'_>, m: &Method) -> Option<TokenStream> {
    let (root, form, written) = (&i.root, form(i, m)?, written(i, m)?);
    Some(quote!(<#form as #root::rt::codec::returned::Returns<#written>>))
}

/// The method's result, as callers see it. It stays as written where it can, for the reader of the documentation.
pub(super) fn result_type(i: &Whole<'_>, m: &Method) -> TokenStream {
    let result = &m.result;
    match returns(i, m) {
        Some(returns) if m.error.is_none() && !spelling::looks_standard(result) => quote!(#returns::Value),
        Some(_) | None => quote!(#result),
    }
}

/// The method's own error, as callers see it.
pub(super) fn error_type(i: &Whole<'_>, m: &Method) -> TokenStream {
    let root = &i.root;
    match (returns(i, m), &m.error) {
        (Some(returns), None) if !spelling::looks_standard(&m.result) => quote!(#returns::Error),
        (_, None) => quote!(::core::convert::Infallible),
        (Some(_), Some(error)) if !spelling::looks_standard(error) => {
            quote!(<#error as #root::rt::codec::returned::Passed>::Own)
        }
        (None, Some(error)) if contract_passes_errors(m) => {
            quote!(<#error as #root::rt::passed::Passed>::Own)
        }
        (_, Some(error)) => quote!(#error),
    }
}

fn contract_passes_errors(m: &Method) -> bool {
    m.error
        .as_ref()
        .is_some_and(|error| matches!(&*spelling::last_name(error), "CallError" | "PlatformError"))
}

/// Makes `call` and ends the turn, which is a shared one or has the grain alone.
pub(super) fn run(i: &Whole<'_>, m: &Method, call: &TokenStream, is_shared: bool) -> TokenStream {
    let (root, held) = (&i.root, i.streams(m).then(|| hold_reply(i, m)));
    let (grain, plain, passing) = match is_shared {
        true => (quote!(), quote!(complete_shared), quote!(complete_shared_passing)),
        false => (quote!(g,), quote!(complete), quote!(complete_passing)),
    };
    let Some((returns, written)) = returns(i, m).zip(written(i, m)) else {
        let complete = match contract_passes_errors(m) {
            true => quote!(ctx.#passing(#grain reply, result.map_err(#root::rt::passed::Passed::split))),
            false => quote!(ctx.#plain(#grain reply, result)),
        };
        return quote! {
            let result: ::core::result::Result<_, _> = #call;
            #held
            #complete.await;
        };
    };
    let passes = passes_errors(i, &written);
    // Both conditions are constants.
    let end = quote! {
        let reply =
            if #returns::IS_NESTED && #returns::is_nested_err(&returned) { ctx.note_err(reply) } else { reply };
        if const #passes {
            let result = #returns::answer(returned);
            #held
            ctx.#passing(#grain reply, result)
        } else {
            let result = #returns::result(returned);
            #held
            ctx.#plain(#grain reply, result)
        }
    };
    let ending = match (later::answered(i, m), later::refusal(i, m)) {
        (None, _) => quote!(let returned = #call; #end),
        (Some(answered), Some(_)) => quote!(let returned = #answered::at_once(#call); #end),
        (Some(answered), None) => quote! {
            if let ::core::option::Option::Some(error) = ctx.refusal_of_wait().filter(|_| #answered::IS_LATER) {
                ctx.complete_passing(g, reply, ::core::result::Result::Err(#root::rt::CallError::Platform(error)))
            } else {
                let later = #answered::later(#call);
                ctx.complete_later(g, reply, later, |g, ctx, reply, returned| { #end })
            }
        },
    };
    // The block keeps `returned` out of the turn's future.
    quote! {
        let ending = { #ending };
        ending.await;
    }
}

/// Lets a stream's page that waits for news keep the reply.
fn hold_reply(i: &Whole<'_>, m: &Method) -> TokenStream {
    let (root, ty) = (&i.root, method_type(i, m));
    quote! {
        let reply = match &result {
            ::core::result::Result::Ok(page) => page.hold(
                reply,
                ctx.deadline_left(),
                |reply: #root::rt::Reply<#ty>, page| reply.send(::core::result::Result::Ok(page)),
                |timer| { ctx.spawn_unawaited(timer); },
            ).unwrap_or_else(#root::rt::Reply::nobody),
            ::core::result::Result::Err(_) => reply,
        };
    }
}

/// The functions that encode and decode the result of a method with named fields.
pub(super) fn codec(i: &Whole<'_>, m: &Method) -> [TokenStream; 2] {
    let (root, span) = (&i.root, m.result.span());
    let functions = match (form(i, m), &m.error) {
        (Some(form), _) => {
            return [quote_spanned!(span=> #form::encode), quote_spanned!(span=> #form::decode)];
        }
        (None, Some(_)) => [quote!(encode_named_result), quote!(decode_named_result)],
        (None, None) => [quote!(encode_named_value), quote!(decode_named_value)],
    };
    functions.map(|function| quote_spanned!(span=> #root::rt::codec::#function))
}
