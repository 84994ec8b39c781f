//! Methods whose return type is spelled `Later<T>`. Callers see `T`.
//!
//! A released program may have its own type of that name, so the compiler decides (`millet_runtime::later`).

use proc_macro2::{Ident, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::Type;

use super::{Whole, allow};
use crate::{ir::Method, spelling};

/// The name of the method's `Spelled`, and its return type.
pub(super) fn spelled<'a>(i: &'a Whole<'_>, m: &Method) -> Option<(Ident, &'a Type)> {
    let written = i.details.returned_by(m).filter(|written| spelling::inside_later(written).is_some())?;
    Some((format_ident!("__{}{}Later", i.marker, m.marker), written))
}

/// `<Spelled as Answered<Written>>`.
pub(super) fn answered(i: &Whole<'_>, m: &Method) -> Option<TokenStream> {
    let (root, (name, written)) = (&i.root, spelled(i, m)?);
    Some(quote!(<#name as #root::rt::runtime::later::Answered<#written>>))
}

/// Why the method may not answer later (W4).
pub(super) fn refusal(i: &Whole<'_>, m: &Method) -> Option<&'static str> {
    if i.details.marks_of(m).is_some() {
        return Some(
            "a #[once] or #[transaction] method cannot answer later, because a retry would repeat its first turn; \
             start a stored task in it: see docs/tasks.md",
        );
    }
    m.shared.then_some("the second turn of a later answer may change the grain: write `&mut self`")
}

/// Declares the method's `Spelled`.
pub(super) fn declare(i: &Whole<'_>, m: &Method) -> Option<TokenStream> {
    let (root, (name, written), answered, allow) = (&i.root, spelled(i, m)?, answered(i, m)?, allow());
    let module = quote!(#root::rt::runtime::later);
    let refusal = refusal(i, m).map(|why| {
        let assertion = quote_spanned!(m.function.span()=> ::core::assert!(!#answered::IS_LATER, #why));
        quote!(#allow const _: () = #assertion;)
    });
    Some(quote! {
        #allow
        #[allow(non_camel_case_types, unused_imports)]
        type #name = #module::Spelled<{
            use #module::Otherwise as _;
            #module::Probe::<#written>::IS_LATER
        }>;
        #refusal
    })
}

/// The `where` clause that keeps the method from being sent. Without `for<…>` it would be an error where it is declared.
pub(super) fn bound_of_sender(i: &Whole<'_>, m: &Method) -> Option<TokenStream> {
    let (root, (name, _)) = (&i.root, spelled(i, m)?);
    Some(quote!(where for<'__any> #name: #root::rt::runtime::later::AnswersAtOnce))
}

#[cfg(test)]
mod tests {
    #[test]
    fn w4_a_marked_method_asserts_that_it_answers_at_once_and_names_tasks() {
        let names_tasks = |marks| {
            let block = format!("impl Shop {{ {marks} async fn buy(&mut self) -> Later<u8> {{}} }}");
            let code = crate::grain::try_expand(quote::quote!(name = "Shop"), block.parse().unwrap());
            code.unwrap().to_string().contains("docs/tasks.md")
        };
        assert_eq!(["#[once]", "#[transaction]", ""].map(names_tasks), [true, true, false]);
    }
}
