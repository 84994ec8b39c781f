//! Turns an [`Interface`] into Rust. Callers' code (marker, methods) always, hosts' code (message enum,
//! dispatch, typed reference) where somebody hosts it.

mod caller;
mod commits;
mod host;
mod interface;
mod later;
mod returns;
mod signatures;

use proc_macro2::TokenStream;
use quote::quote;

use crate::ir::{Details, Host, Interface, Method};

/// The code of one interface.
///
/// # Errors
/// A rule of [`Interface::check`] is broken.
pub fn emit(interface: &Interface) -> syn::Result<TokenStream> {
    emit_with(interface, &Details::of(interface))
}

/// An interface with its details.
struct Whole<'a> {
    interface: &'a Interface,
    details: &'a Details,
}

impl Whole<'_> {
    /// Whether the method's turns are shared ones. Those of a marked method run one at a time, even with `&self`.
    fn overlaps(&self, method: &Method) -> bool {
        method.shared && self.details.marks_of(method).is_none()
    }

    fn streams(&self, method: &Method) -> bool {
        self.details.streams.contains(&method.name)
    }
}

impl std::ops::Deref for Whole<'_> {
    type Target = Interface;

    fn deref(&self) -> &Interface {
        self.interface
    }
}

pub(crate) fn emit_with(interface: &Interface, details: &Details) -> syn::Result<TokenStream> {
    interface.check()?;
    let interface = &Whole { interface, details };
    let mut out = caller::emit(interface);
    match interface.host {
        Host::Nobody => {}
        Host::Trait(_) | Host::Type(_) => out.extend(host::emit(interface)),
    }
    Ok(out)
}

/// The code of a `#[interface]` of these grain types.
pub(crate) fn emit_interface(
    interface: &Interface,
    details: &Details,
    types: &[syn::Path],
) -> syn::Result<TokenStream> {
    interface.check()?;
    self::interface::emit(&Whole { interface, details }, types)
}

/// Makes `ty` an event. `to_json` is the body of that function.
pub(crate) fn event(
    root: &syn::Path,
    ty: &syn::Path,
    generics: &syn::Generics,
    name: &str,
    to_json: &TokenStream,
) -> TokenStream {
    let (parameters, arguments, bounds) = generics.split_for_impl();
    let allow = allow();
    quote! {
        #allow
        impl #parameters #root::rt::Event for #ty #arguments #bounds {
            const NAME: &'static ::core::primitive::str = #name;
            fn to_json(&self) -> ::core::result::Result<::std::string::String, ::std::string::String> {
                #to_json
            }
        }
    }
}

/// What every generated item is allowed: nobody reads it, nobody can change it.
fn allow() -> TokenStream {
    quote!(#[allow(dead_code, deprecated, missing_docs, private_bounds, private_interfaces, unreachable_pub, clippy::all, clippy::pedantic, rustdoc::all)])
}

/// What the compiler says to whoever uses an interface that should not be used. Its own items do.
fn deprecated(interface: &Whole<'_>) -> Option<TokenStream> {
    interface.details.deprecated.as_ref().map(|note| quote!(#[allow(deprecated)] #[deprecated(note = #note)]))
}

/// Comments as documentation, indented as they are. What may hold an example is left out where documentation is
/// searched for tests: it is a contract's, in any language, or stands with its test where it was written.
pub(crate) fn docs(lines: &[String]) -> TokenStream {
    let lines =
        lines.iter().map(|l| if l.is_empty() || l.starts_with(' ') { l.clone() } else { format!(" {l}") });
    let lines: Vec<String> = lines.collect();
    match lines.iter().any(|l| may_hold_code(l)) {
        true => quote!(#(#[cfg_attr(not(doctest), doc = #lines)])*),
        false => quote!(#(#[doc = #lines])*),
    }
}

/// Markdown knows code by a fence, or by four columns more than what stands around it, in lists and quotes too.
pub(crate) fn may_hold_code(line: &str) -> bool {
    ["```", "~~~", "    ", "\t"].iter().any(|sign| line.contains(sign))
}

/// The path of a method's marker type, such as `player::AddGold`.
fn method_type(interface: &Whole<'_>, m: &Method) -> TokenStream {
    let (module, marker) = (&interface.module, &m.marker);
    quote!(#module::#marker)
}
