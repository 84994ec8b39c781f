//! The identity of an authenticated caller, which travels in a request's extensions.

/// The SHA-256 of a token's whole name. For a token without a name, that of the token.
#[derive(Clone, Copy)]
pub struct Principal(pub [u8; 32]);

/// A caller whose token is valid.
#[derive(Clone)]
pub struct Authenticated {
    /// Tells callers apart.
    pub principal: Principal,
    /// The token's name, which may be empty. It ends with `…` if it is not the whole name.
    pub name: String,
    /// The token's role, as a list of tokens spells it.
    pub role: &'static str,
}
