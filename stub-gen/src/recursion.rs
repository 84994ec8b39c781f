//! Lets a method name itself in the closure of a timer or of spawned work.
//!
//! That closure must be `Send`, and the compiler cannot infer this of an `async fn` inside its own body (E0283). So the
//! body moves to a hidden method, and the method's own signature states that its future is `Send`.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens as _, format_ident, quote};
use syn::{Attribute, FnArg, Ident, ImplItem, ImplItemFn, ItemImpl, ReturnType, Visibility, parse_quote};

/// The methods of `Ctx` whose closure gets the grain and returns a future.
const TAKE_TURNS: [&str; 2] = ["timer", "spawn_async"];

/// Rewrites those methods of the block that need it.
pub(crate) fn allow(block: &mut ItemImpl) {
    let mut fronts = Vec::new();
    for item in &mut block.items {
        if let ImplItem::Fn(method) = item
            && method.attrs.iter().all(is_inert)
            && is_named(&method.sig.ident, method.block.to_token_stream(), false)
        {
            fronts.push(ImplItem::Fn(hide(method)));
        }
    }
    block.items.extend(fronts);
}

/// Another macro, such as `instrument`, must see the method's own name.
fn is_inert(attribute: &Attribute) -> bool {
    ["doc", "allow", "expect"].iter().any(|known| attribute.path().is_ident(known))
}

/// Whether `name` stands in the closure of one of [`TAKE_TURNS`], which begins at the first `|` among its arguments.
fn is_named(name: &Ident, tokens: TokenStream, is_inside: bool) -> bool {
    let is_bar = |token: &TokenTree| matches!(token, TokenTree::Punct(sign) if sign.as_char() == '|');
    let mut takes_turn = false;
    tokens.into_iter().any(|token| match token {
        TokenTree::Ident(word) => {
            takes_turn = TAKE_TURNS.iter().any(|known| word == known);
            is_inside && word == *name
        }
        TokenTree::Group(group) if takes_turn && !is_inside => {
            is_named(name, group.stream().into_iter().skip_while(|token| !is_bar(token)).collect(), true)
        }
        TokenTree::Group(group) => is_named(name, group.stream(), is_inside),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}

/// Renames the method, and returns the one that takes its place.
fn hide(method: &mut ImplItemFn) -> ImplItemFn {
    let name = method.sig.ident.clone();
    let hidden = format_ident!("__{name}");
    method.sig.ident = hidden.clone();
    let vis = std::mem::replace(&mut method.vis, Visibility::Inherited);
    let docs = method.attrs.iter().filter(|attribute| attribute.path().is_ident("doc"));
    let mutability = method.sig.receiver().and_then(|receiver| receiver.mutability);
    let typed = method.sig.inputs.iter().enumerate().filter_map(|(at, input)| match input {
        FnArg::Typed(typed) => Some((format_ident!("argument_{at}"), &typed.ty)),
        FnArg::Receiver(_) => None,
    });
    let (names, types): (Vec<_>, Vec<_>) = typed.unzip();
    let output = match &method.sig.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, ty) => quote!(#ty),
    };
    parse_quote! {
        #(#docs)*
        #[allow(clippy::too_many_arguments)]
        #vis fn #name(&#mutability self #(, #names: #types)*) -> impl ::core::future::Future<Output = #output> + ::core::marker::Send {
            self.#hidden(#(#names),*)
        }
    }
}
