//! Password hashes of other systems: bcrypt, Argon2, PBKDF2 and Firebase's scrypt. Any stranger can make a node
//! compute one, so an import bounds their cost.

mod firebase;
mod pbkdf2;

use argon2::{Algorithm, Argon2, Params, PasswordVerifier as _, Version};
use base64::{Engine as _, prelude::BASE64_STANDARD_NO_PAD};

use self::{firebase::Firebase, pbkdf2::Pbkdf2};
use crate::{Code, KitError, error::check_size};

const HASH_BYTES: usize = 512;
/// Each step doubles the time, and a login has five seconds.
const MAX_BCRYPT_COST: u32 = 14;
/// A node computes two hashes at a time.
const MAX_ARGON2_KIB: usize = 128 << 10;
/// Memory times passes.
const MAX_ARGON2_WORK_KIB: usize = 512 << 10;
const MAX_ARGON2_LANES: usize = 16;

/// Refuses a hash that cannot be read or costs too much. The error never quotes it.
pub(super) fn check(hash: &str) -> Result<(), KitError> {
    check_size("the bytes of a password's hash", hash.len(), 1..=HASH_BYTES)?;
    let unreadable = || {
        Code::Invalid
            .error("a password's hash is bcrypt ($2a$, $2b$, $2y$), Argon2 with a version and no key, PBKDF2, or $firescrypt$")
    };
    if let Some(hash) = Pbkdf2::parse(hash) {
        return hash.check();
    }
    if let Some(hash) = Firebase::parse(hash) {
        return hash.check();
    }
    if is_bcrypt(hash) {
        let cost = hash.parse::<bcrypt::HashParts>().map_err(|_| unreadable())?.get_cost();
        return check_size("bcrypt's cost", cost as usize, 4..=MAX_BCRYPT_COST as usize);
    }
    let params = argon2_params(hash).ok_or_else(unreadable)?;
    let (kib, passes) = (params.m_cost() as usize, params.t_cost() as usize);
    check_size("Argon2's m", kib, 8..=MAX_ARGON2_KIB)?;
    check_size("Argon2's m times t", kib.saturating_mul(passes), 8..=MAX_ARGON2_WORK_KIB)?;
    check_size("Argon2's p", params.p_cost() as usize, 1..=MAX_ARGON2_LANES)
}

/// Blocks while it computes. The hash has passed [`check`].
pub(super) fn fits(hash: &str, password: &str) -> bool {
    if let Some(hash) = Pbkdf2::parse(hash) {
        return hash.fits(password);
    }
    if let Some(hash) = Firebase::parse(hash) {
        return hash.fits(password);
    }
    if is_bcrypt(hash) {
        return bcrypt::verify(password, hash).unwrap_or(false);
    }
    argon2::PasswordHash::new(hash)
        .is_ok_and(|hash| Argon2::default().verify_password(password.as_bytes(), &hash).is_ok())
}

/// bcrypt reads only the first 72 bytes of a password.
pub(super) fn may_ignore_end(hash: &str, password: &str) -> bool {
    is_bcrypt(hash) && password.len() >= 72
}

fn is_bcrypt(hash: &str) -> bool {
    ["$2a$", "$2b$", "$2y$"].iter().any(|prefix| hash.starts_with(prefix))
}

/// Base64 with or without padding, in the standard alphabet, in that for URLs, or in Passlib's, which has `.` for `+`.
fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD_NO_PAD.decode(text.trim_end_matches('=').replace(['.', '-'], "+").replace('_', "/")).ok()
}

fn argon2_params(text: &str) -> Option<Params> {
    let hash =
        argon2::PasswordHash::new(text).ok().filter(|hash| hash.salt.is_some() && hash.hash.is_some())?;
    Algorithm::try_from(hash.algorithm.as_str()).ok()?;
    Version::try_from(hash.version?).ok()?;
    Params::try_from(&hash).ok().filter(|params| params.keyid().is_empty())
}
