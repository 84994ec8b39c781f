//! PBKDF2 hashes as PHC strings, and as Passlib and Django write them.

use std::num::NonZeroU32;

use aws_lc_rs::pbkdf2::{self, Algorithm, PBKDF2_HMAC_SHA1, PBKDF2_HMAC_SHA256, PBKDF2_HMAC_SHA512};

use super::decode;
use crate::{KitError, error::check_size};

/// Rounds times the blocks of the hash. It is about three times the kit's own.
const MAX_WORK: usize = 2_000_000;

pub(super) struct Pbkdf2 {
    algorithm: Algorithm,
    block_bytes: usize,
    rounds: NonZeroU32,
    salt: Vec<u8>,
    hash: Vec<u8>,
}

impl Pbkdf2 {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (name, cost, salt, hash) = match Vec::from_iter(text.split('$'))[..] {
            ["", name, cost, salt, hash] => (name, cost, decode(salt)?, hash),
            // Django uses the salt's text as it is.
            [name, cost, salt, hash] => (name, cost, salt.as_bytes().to_vec(), hash),
            _ => return None,
        };
        let (algorithm, block_bytes) = match name.replace('_', "-").as_str() {
            "pbkdf2" | "pbkdf2-sha1" => (PBKDF2_HMAC_SHA1, 20),
            "pbkdf2-sha256" => (PBKDF2_HMAC_SHA256, 32),
            "pbkdf2-sha512" => (PBKDF2_HMAC_SHA512, 64),
            _ => return None,
        };
        let hash = decode(hash)?;
        let rounds = cost.trim_start_matches("i=").trim_end_matches(&format!(",l={}", hash.len()));
        Some(Self { algorithm, block_bytes, rounds: rounds.parse().ok()?, salt, hash })
    }

    pub(super) fn check(&self) -> Result<(), KitError> {
        check_size("the bytes of a PBKDF2 hash", self.hash.len(), 16..=64)?;
        let work = (self.rounds.get() as usize).saturating_mul(self.hash.len().div_ceil(self.block_bytes));
        check_size("PBKDF2's rounds times its blocks", work, 1..=MAX_WORK)
    }

    pub(super) fn fits(&self, password: &str) -> bool {
        pbkdf2::verify(self.algorithm, self.rounds, &self.salt, password.as_bytes(), &self.hash).is_ok()
    }
}
