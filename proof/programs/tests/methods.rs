//! From a [`Method`](crate::program::Method) of the language to the code that is generated for it.

use millet::prelude::*;

use crate::history::{Error, TurnId};

/// A return type in which the word `Result` does not appear.
pub type Aliased = Result<TurnId, TurnId>;

/// What a generated reference returns, with or without an alias.
pub trait Answer {
    fn flat(self) -> Result<TurnId, Error>;
}

impl Answer for Result<TurnId, Error> {
    fn flat(self) -> Self {
        self
    }
}

impl<E: Into<PlatformError>> Answer for Result<Aliased, E> {
    fn flat(self) -> Result<TurnId, Error> {
        self.map_err(Into::into)?.map_err(CallError::App)
    }
}

pub fn aliased(answer: Result<TurnId, Error>) -> Aliased {
    answer.map_err(|error| match error {
        CallError::App(turn) => turn,
        CallError::Platform(_) => unreachable!("the interpreter maps the errors of such a method"),
    })
}

/// Calls the function that a generated reference or sender has for `$method`.
macro_rules! by_method {
    ($method:expr, $to:ident $args:tt $($then:tt)*) => {
        match $method {
            Method::Plain => $to.plain $args $($then)*,
            Method::Once => $to.once $args $($then)*,
            Method::Receipt => $to.receipt $args $($then)*,
            Method::Transaction => $to.transaction $args $($then)*,
            Method::OnceTransaction => $to.once_transaction $args $($then)*,
            Method::ReceiptTransaction => $to.receipt_transaction $args $($then)*,
            Method::Alias => $to.alias $args $($then)*,
            Method::AliasTransaction => $to.alias_transaction $args $($then)*,
            Method::Reader => $to.reader $args $($then)*,
            Method::Join | Method::Later => unreachable!("only a call can join or wait"),
        }
    };
}

/// Expands `$with` for the generated types of `$method` and of its arguments.
macro_rules! by_method_type {
    ($method:expr, $with:ident) => {
        match $method {
            Method::Plain => $with!(Plain, PlainArgs),
            Method::Once => $with!(Once, OnceArgs),
            Method::Receipt => $with!(Receipt, ReceiptArgs),
            Method::Transaction => $with!(Transaction, TransactionArgs),
            Method::OnceTransaction => $with!(OnceTransaction, OnceTransactionArgs),
            Method::ReceiptTransaction => $with!(ReceiptTransaction, ReceiptTransactionArgs),
            Method::Alias => $with!(Alias, AliasArgs),
            Method::AliasTransaction => $with!(AliasTransaction, AliasTransactionArgs),
            Method::Reader => unreachable!("contests have only calls and sends"),
            Method::Join | Method::Later => unreachable!("only a call can join or wait"),
        }
    };
}
