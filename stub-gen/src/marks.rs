//! `#[transaction]` and `#[once]`: how they are written, and the code that they add.

use proc_macro2::{Ident, TokenStream};
use quote::quote;
use syn::{Error, Meta};

/// The marks of one method.
#[derive(Clone, Default)]
pub(crate) struct Marks {
    pub(crate) transaction: Option<Transaction>,
    pub(crate) once: Option<Once>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transaction {
    BeginOrJoin,
    Join,
}

#[derive(Clone)]
pub(crate) enum Once {
    ByRequest,
    /// The field of the arguments.
    ByArgument(Ident),
}

impl Marks {
    pub(crate) fn read(f: &syn::ImplItemFn) -> syn::Result<Self> {
        let word = |name: &str| {
            let attribute = f.attrs.iter().find(|attribute| attribute.path().is_ident(name))?;
            Some(if let Meta::Path(_) = attribute.meta {
                Ok(None)
            } else {
                attribute.parse_args::<Ident>().map(Some)
            })
        };
        let transaction = match word("transaction").transpose()? {
            None => None,
            Some(None) => Some(Transaction::BeginOrJoin),
            Some(Some(word)) if word == "join" => Some(Transaction::Join),
            Some(Some(word)) => {
                return Err(Error::new(word.span(), "write #[transaction] or #[transaction(join)]"));
            }
        };
        let once = word("once").transpose()?.map(|word| word.map_or(Once::ByRequest, Once::ByArgument));
        Ok(Self { transaction, once })
    }

    pub(crate) fn is_plain(&self) -> bool {
        self.transaction.is_none() && self.once.is_none()
    }

    /// The same, as an expression of `millet_core::marks::Marks`.
    pub(crate) fn expression(&self, root: &syn::Path) -> TokenStream {
        let (marks, option) = (quote!(#root::rt::marks), quote!(::core::option::Option));
        let transaction = match self.transaction {
            None => quote!(None),
            Some(Transaction::BeginOrJoin) => quote!(Some(#marks::TransactionMark::BeginOrJoin)),
            Some(Transaction::Join) => quote!(Some(#marks::TransactionMark::Join)),
        };
        let once = match self.once {
            None => quote!(None),
            Some(Once::ByRequest) => quote!(Some(#marks::OnceMark::ByRequest)),
            Some(Once::ByArgument(_)) => quote!(Some(#marks::OnceMark::ByArgument)),
        };
        quote!(#marks::Marks::new(#option::#transaction, #option::#once))
    }
}
