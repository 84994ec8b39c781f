//! Firebase's variant of scrypt, written as `$firescrypt$ln=MEM_COST,r=ROUNDS,p=1$SALT$HASH$SEPARATOR$SIGNER_KEY`.
//!
//! The hash is the project's signer key, encrypted by AES-256-CTR under the scrypt of the password.

use aws_lc_rs::{
    cipher::{AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey},
    constant_time::verify_slices_are_equal,
};

use super::decode;
use crate::{Code, KitError, error::check_size};

/// Firebase's own limits, which take 16 MiB.
const MAX_MEM_COST: usize = 14;
const MAX_ROUNDS: usize = 8;

pub(super) struct Firebase {
    mem_cost: u8,
    rounds: u32,
    /// The user's salt, and then the project's separator.
    salt: Vec<u8>,
    hash: Vec<u8>,
    signer_key: Vec<u8>,
}

impl Firebase {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let parts = Vec::from_iter(text.strip_prefix("$firescrypt$ln=")?.split('$'));
        let [cost, salt, hash, separator, signer_key] = parts[..] else { return None };
        let (mem_cost, rounds) = cost.strip_suffix(",p=1")?.split_once(",r=")?;
        Some(Self {
            mem_cost: mem_cost.parse().ok()?,
            rounds: rounds.parse().ok()?,
            salt: [decode(salt)?, decode(separator)?].concat(),
            hash: decode(hash)?,
            signer_key: decode(signer_key)?,
        })
    }

    pub(super) fn check(&self) -> Result<(), KitError> {
        check_size("Firebase's mem_cost", self.mem_cost.into(), 1..=MAX_MEM_COST)?;
        check_size("Firebase's rounds", self.rounds as usize, 1..=MAX_ROUNDS)?;
        check_size("the bytes of Firebase's signer key", self.signer_key.len(), 16..=128)?;
        Code::Invalid.unless(
            self.hash.len() == self.signer_key.len(),
            "a hash of Firebase is as long as the signer key; export with the right to read hashes",
        )
    }

    pub(super) fn fits(&self, password: &str) -> bool {
        self.hash_of(password).is_some_and(|hash| verify_slices_are_equal(&hash, &self.hash).is_ok())
    }

    fn hash_of(&self, password: &str) -> Option<Vec<u8>> {
        let (mut key, mut hash) = ([0; 32], self.signer_key.clone());
        let params = scrypt::Params::new(self.mem_cost, self.rounds, 1).ok()?;
        scrypt::scrypt(password.as_bytes(), &self.salt, &params, &mut key).ok()?;
        let cipher = EncryptingKey::ctr(UnboundCipherKey::new(&AES_256, &key).ok()?).ok()?;
        cipher.less_safe_encrypt(&mut hash, EncryptionContext::Iv128([0; 16].into())).ok()?;
        Some(hash)
    }
}
