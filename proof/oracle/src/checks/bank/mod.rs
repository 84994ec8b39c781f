//! B1 to B9: the bank's orders against its journals. `books` is the index that the checks share.

mod books;
mod calm;
mod outputs;
mod rush;
mod sends;
mod serial;
mod transactions;

use crate::findings::Findings;

pub(super) fn check(f: &mut Findings<'_>) {
    let Some(limits) = &f.run.header.limits.bank else { return };
    let (books, calm) = (books::Books::read(f), calm::Calm::new(f.run, limits));
    transactions::check_locks(f, &books, &calm);
    // Without a journal, every order that has touched its account would look broken.
    if books.is_whole {
        transactions::check(f, &books);
        sends::check(f, &books, &calm, limits);
        outputs::check(f, &books);
        serial::check(f, &books);
        if limits.is_rush {
            rush::check(f, &books);
        }
    }
}
