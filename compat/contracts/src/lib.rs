//! A contract whose comments are full of code, as a library that has its documentation tested: a comment that became
//! an example would fail. What else contracts may have is in `tests/generated`.

/// The package `comments`.
pub mod comments {
    millet::include_grains!("comments");
}
