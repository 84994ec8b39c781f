//! Reads a subject from an import or a search. One that its provider never issues would strand the player's account.

use crate::{Code, KitError, error::check_size};

/// The 64-bit Steam id of account number 0, for individuals in the public universe.
const STEAM_BASE: u64 = 76_561_197_960_265_728;
/// What databases, scripts and spreadsheets write for a missing value.
const PLACEHOLDERS: [&str; 9] = ["null", "\\n", "nil", "none", "nan", "undefined", "n/a", "#n/a", "-"];

/// The form of a provider's subjects.
#[derive(Clone, Copy)]
pub(super) enum Subjects {
    Steam,
    Google,
    Apple,
    Any,
}

impl Subjects {
    /// The subject as a login yields it.
    pub(super) fn read(self, typed: &str) -> Result<String, KitError> {
        let text = typed.trim();
        check_size("the bytes of a subject", text.len(), 1..=255)?;
        Code::Invalid.unless(
            !PLACEHOLDERS.iter().any(|word| text.eq_ignore_ascii_case(word)),
            "this stands for a missing value; leave the link out",
        )?;
        Code::Invalid
            .unless(!is_rounded(text), "a spreadsheet has rounded this number; export the column as text")?;
        let (fits, rule) = match self {
            Self::Steam => {
                let rule = "a Steam id is 76561197960287930, STEAM_0:0:11101 or [U:1:22202]";
                let account = steam_account(text).ok_or_else(|| Code::Invalid.error(rule))?;
                return Ok((STEAM_BASE + u64::from(account)).to_string());
            }
            Self::Google => (is_digits(text), "Google's subject is the claim sub, which has only digits"),
            Self::Apple => (!text.contains(['@', ' ']), "Apple's subject is the claim sub, not an address"),
            Self::Any => (!text.contains(char::is_control), "a subject has no control characters"),
        };
        Code::Invalid.unless(fits, rule)?;
        Ok(text.to_owned())
    }
}

/// The account number in any of Steam's three notations.
fn steam_account(text: &str) -> Option<u32> {
    let number = |digits: &str| digits.parse::<u64>().ok().filter(|_| is_digits(digits));
    let text = text.to_ascii_uppercase();
    let account = match Vec::from_iter(text.trim_start_matches('[').trim_end_matches(']').split(':'))[..] {
        [id] => number(id)?.checked_sub(STEAM_BASE)?,
        ["STEAM_0" | "STEAM_1", low @ ("0" | "1"), half] => number(half)?.checked_mul(2)? | number(low)?,
        ["U", "1", account] => number(account)?,
        _ => return None,
    };
    u32::try_from(account).ok().filter(|account| *account > 0)
}

/// As `7.65612E+16`.
fn is_rounded(text: &str) -> bool {
    let parts = text.split_once("E+").or_else(|| text.split_once("e+"));
    parts.is_some_and(|(digits, power)| is_digits(&digits.replacen(['.', ','], "", 1)) && is_digits(power))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
