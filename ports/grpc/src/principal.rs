//! The identity of an authenticated caller, which travels in a request's extensions.

/// The SHA-256 of a token's whole name. For a token without a name, that of the token.
#[derive(Clone, Copy)]
pub struct Principal(pub [u8; 32]);
