//! What is particular to `firebase auth:export`: CSV without a header, and hashes that need the project's parameters.

use std::{collections::BTreeMap, path::Path};

use csv::StringRecord;
use millet_core::text;

use crate::{exit::Trouble, input};

const CONFIG_BYTES: usize = 16 << 10;
/// The oldest exports end with the time of the last login.
const MIN_CELLS: usize = 25;

#[rustfmt::skip]
pub(super) const COLUMNS: [&str; 27] = [
    "uid", "email", "email_verified", "password_hash", "password_salt", "name", "photo_url",
    "google_id", "google_email", "google_name", "google_photo_url",
    "facebook_id", "facebook_email", "facebook_name", "facebook_photo_url",
    "twitter_id", "twitter_email", "twitter_name", "twitter_photo_url",
    "github_id", "github_email", "github_name", "github_photo_url",
    "created_at", "last_signed_in_at", "phone_number", "disabled",
];

/// Its third cell says whether the address is verified.
pub(super) fn is_row(row: &StringRecord) -> bool {
    row.len() >= MIN_CELLS && ["true", "false"].iter().any(|word| row[2].trim().eq_ignore_ascii_case(word))
}

/// A project's password hash parameters. It has no `Debug`, because the key is secret.
pub(super) struct HashConfig {
    signer_key: String,
    salt_separator: String,
    rounds: String,
    mem_cost: String,
}

impl HashConfig {
    /// Reads the console's `hash_config { … }`, or the same names in JSON.
    pub(super) fn read(path: &Path) -> Result<Self, Trouble> {
        let bad = |what: String| {
            let next =
                "copy the password hash parameters from the Firebase console, under Authentication, Users";
            Trouble::usage(what, next).at(path.display().to_string())
        };
        let bytes = input::read(path, CONFIG_BYTES).map_err(|e| bad(e.to_string()))?;
        let text = text::read(&bytes).map_err(|e| bad(format!("the file {e}")))?.replace('"', "");
        let pairs = text.split([',', '\n', '{', '}']).filter_map(|pair| pair.split_once(':'));
        let values = BTreeMap::from_iter(pairs.map(|(name, value)| (name.trim(), value.trim().to_owned())));
        let value =
            |name: &str| values.get(name).cloned().ok_or_else(|| bad(format!("the file lacks {name}")));
        if values.get("algorithm").is_some_and(|algorithm| algorithm != "SCRYPT") {
            return Err(bad("the algorithm must be SCRYPT".into()));
        }
        Ok(Self {
            signer_key: value("base64_signer_key")?,
            salt_separator: value("base64_salt_separator")?,
            rounds: value("rounds")?,
            mem_cost: value("mem_cost")?,
        })
    }

    /// A user's hash in the form that the kit reads.
    pub(super) fn join(&self, hash: &str, salt: &str) -> String {
        let Self { signer_key, salt_separator, rounds, mem_cost } = self;
        format!("$firescrypt$ln={mem_cost},r={rounds},p=1${salt}${hash}${salt_separator}${signer_key}")
    }
}
