//! The rules for new passwords, after NIST SP 800-63B, revision 3. A login never applies them.

use std::collections::BTreeSet;

use unicode_normalization::UnicodeNormalization as _;

use crate::{Code, KitError, error::check_size, names::normal_form};

const MIN_CHARS: usize = 8;
const MAX_CHARS: usize = 256;
/// A password as it is typed. Decomposed, a Hangul syllable has nine bytes.
pub(super) const TYPED_BYTES: usize = 9 * MAX_CHARS;
const COMMON: &str = include_str!("common-passwords.txt");

#[derive(Clone)]
pub(crate) struct PasswordRules {
    pub min_chars: usize,
    pub takes_weak: bool,
    /// The game's own list, in normal form.
    pub refused: BTreeSet<String>,
}

impl Default for PasswordRules {
    fn default() -> Self {
        Self { min_chars: MIN_CHARS, takes_weak: false, refused: BTreeSet::new() }
    }
}

impl PasswordRules {
    pub fn check(&self, name: &str, password: &str) -> Result<(), KitError> {
        Code::Invalid.unless(password.len() <= TYPED_BYTES, "this password is too long")?;
        check_size("the characters of a password", password.nfc().count(), self.min_chars..=MAX_CHARS)?;
        let password = normal_form(password);
        let is_weak = !self.takes_weak && (is_common(&password) || is_pattern(&password));
        Code::Invalid.unless(
            !is_weak && !self.refused.contains(&password),
            "this password is easy to guess; try several unrelated words",
        )?;
        Code::Invalid.unless(
            self.takes_weak || !is_made_of(&normal_form(name), &password),
            "this password is too close to the name; try several unrelated words",
        )
    }
}

/// The form that is hashed (NFKC), so that every keyboard gives the same bytes.
pub(super) fn normalized(password: &str) -> String {
    password.nfkc().collect()
}

fn is_common(password: &str) -> bool {
    let mut lines = COMMON.lines().filter(|line| !line.starts_with('#') && line.contains(password));
    lines.any(|line| line.split(' ').any(|common| common == password))
}

/// A short piece that repeats, as `xyxyxyxy`, or one or two runs, as `4567wxyz`.
fn is_pattern(password: &str) -> bool {
    let codes = Vec::from_iter(password.chars().map(u32::from));
    let repeats = |period: usize| 2 * period <= codes.len() && codes.starts_with(&codes[period..]);
    let jumps = codes.windows(2).filter(|pair| pair[0].abs_diff(pair[1]) > 1);
    (1..MIN_CHARS).any(repeats) || jumps.count() <= 1
}

/// The name, with at most a few digits or signs.
fn is_made_of(name: &str, password: &str) -> bool {
    let (name, password) = (name.replace(' ', ""), password.replace(' ', ""));
    let rest = password.replace(&name, "");
    rest != password && rest.chars().count() < MIN_CHARS && !rest.chars().any(char::is_alphabetic)
}
