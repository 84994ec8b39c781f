//! Draws secrets and salts, and hashes secrets that are too random to guess.

use aws_lc_rs::digest::{SHA256, digest};
use millet::all::*;

use crate::{KitError, error::check_size};

/// An attempt is a client's random text, by which it can repeat a call whose proof counts once.
pub(super) fn check_attempt(attempt: &str) -> Result<(), KitError> {
    check_size("the bytes of an attempt", attempt.len(), 16..=128)
}

pub(super) fn draw(ctx: &Ctx<impl Grain>) -> [u8; 16] {
    (u128::from(ctx.random_u64()) << 64 | u128::from(ctx.random_u64())).to_le_bytes()
}

pub(super) fn sha256(text: &str) -> String {
    hex(digest(&SHA256, text.as_bytes()).as_ref())
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
