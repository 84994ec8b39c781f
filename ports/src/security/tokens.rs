//! Authenticates callers by a listed token or a signed one. Either kind grants a role.

use std::{collections::HashMap, sync::Arc};

use aws_lc_rs::{constant_time::verify_slices_are_equal, digest};
use millet_core::{Clock, text};

use super::{
    Bearer, Denied, SecurityError,
    grant::{Grant, Holder},
    jwt::{Signed, Wanted},
    keys::Keys,
    watched::Part,
};
use crate::grpc::Principal;

/// Tokens in the list: each call is compared with all of them, which takes 10 microseconds at this many.
const MOST_TOKENS: usize = 1024;
/// Shorter tokens can be guessed.
const SHORTEST: usize = 16;
const LONGEST_NAME: usize = 64;

/// The tokens that a node accepts from callers.
pub struct Tokens {
    /// SHA-256 of each: the tokens themselves are not kept.
    listed: Vec<([u8; 32], Holder)>,
    signed: Option<Signed>,
    clock: Arc<dyn Clock>,
}

impl Tokens {
    /// Loads `tokens_file` and `jwt_key_file`; either may be absent. Signed tokens must have the `wanted` audience.
    ///
    /// # Errors
    /// A file is invalid. The message never quotes a token.
    pub fn new(parts: &[Part], wanted: &Wanted, clock: Arc<dyn Clock>) -> Result<Self, SecurityError> {
        let mut tokens = Self { listed: Vec::new(), signed: None, clock };
        for part in parts {
            if part.key == "jwt_key_file" {
                tokens.signed = Some(Signed::new(Keys::of(part)?, wanted));
            } else {
                tokens.listed = list(&part.bytes).map_err(|why| part.refuse(why))?;
            }
        }
        Ok(tokens)
    }

    pub(super) fn keys(&self) -> Option<&Keys> {
        self.signed.as_ref().map(|signed| &signed.keys)
    }

    /// Authenticates an `authorization` header.
    ///
    /// # Errors
    /// The reason for the refusal. A token with the role `push`, `metrics` or `support` is [`Denied::Roleless`].
    pub fn bearer(&self, authorization: Option<&[u8]>) -> Result<Bearer, Denied> {
        self.identify(authorization)?.0.into_bearer()
    }

    /// As [`Tokens::bearer`], with the caller's identity.
    pub(crate) fn identify(&self, authorization: Option<&[u8]>) -> Result<(Holder, Principal), Denied> {
        let token = authorization.ok_or(Denied::Missing)?;
        let (scheme, token) = token.split_at_checked(BEARER.len()).ok_or(Denied::Missing)?;
        if !scheme.eq_ignore_ascii_case(BEARER) {
            return Err(Denied::Missing);
        }
        let digest = hash(token);
        // Keep comparing after a match, so that the timing reveals nothing.
        let mut found = None;
        for (listed, bearer) in &self.listed {
            if verify_slices_are_equal(listed, &digest).is_ok() {
                found = Some(bearer);
            }
        }
        let principal = |name: &str| Principal(if name.is_empty() { digest } else { hash(name.as_bytes()) });
        match (found, &self.signed) {
            (Some(bearer), _) => Ok((bearer.clone(), principal(&bearer.name))),
            (None, Some(signed)) => {
                let Holder { grant, name: whole } =
                    signed.bearer(token, digest, self.clock.wall_ms() / 1_000)?;
                Ok((Holder { grant, name: printable(&whole) }, principal(&whole)))
            }
            (None, None) => Err(Denied::Unknown),
        }
    }
}

const BEARER: &[u8] = b"Bearer ";

/// A name that had to be changed ends with `…`, so it does not get the rights of another name.
fn printable(whole: &str) -> String {
    let name: String = whole.chars().filter(|c| !c.is_control()).take(LONGEST_NAME).collect();
    if name == whole { name } else { name.chars().take(LONGEST_NAME - 1).chain(['…']).collect() }
}

fn hash(token: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest::digest(&digest::SHA256, token).as_ref());
    hash
}

/// Parses one `ROLE TOKEN [NAME]` per line. Skips empty lines and those that begin with `#`.
fn list(bytes: &[u8]) -> Result<Vec<([u8; 32], Holder)>, String> {
    let text = text::read(bytes).map_err(|e| e.to_string())?;
    let (mut all, mut lines) = (Vec::new(), HashMap::new());
    for (n, line) in text.lines().enumerate() {
        let at = n + 1;
        let words: Vec<&str> = line.split_whitespace().collect();
        let (role, token, name) = match words[..] {
            [] => continue,
            [first, ..] if first.starts_with('#') => continue,
            [role, token] => (role, token, ""),
            [role, token, name] => (role, token, name),
            _ => {
                return Err(format!(
                    "has a line {at} that is not ROLE TOKEN [NAME]; each of them is one word"
                ));
            }
        };
        let grant = Grant::parse(role).ok_or_else(|| {
            format!("has no role in line {at}; it begins with call, push, metrics, support, view, operate or destroy")
        })?;
        if token.len() < SHORTEST {
            return Err(format!(
                "has a token of fewer than {SHORTEST} characters in line {at}; draw a longer one"
            ));
        }
        if name.len() > LONGEST_NAME {
            return Err(format!("has a name of more than {LONGEST_NAME} characters in line {at}"));
        }
        if token.starts_with(['"', '\'']) {
            return Err(format!("has quotes around the token in line {at}; leave them out"));
        }
        let token = hash(token.as_bytes());
        if let Some(first) = lines.insert(token, at) {
            return Err(format!("has one token in lines {first} and {at}; leave one of them out"));
        }
        all.push((token, Holder { grant, name: name.to_owned() }));
    }
    match all.len() {
        // An empty list is valid and admits no caller.
        0..=MOST_TOKENS => Ok(all),
        n => Err(format!(
            "has {n} tokens, over the limit of {MOST_TOKENS}; use signed ones (security.jwt_key_file)"
        )),
    }
}

#[cfg(test)]
mod tests {
    use millet_world::OsClock;

    use super::*;
    use crate::security::Role;

    fn tokens(text: &str) -> Result<Tokens, String> {
        let part = Part { key: "tokens_file", path: "tokens".into(), bytes: text.as_bytes().to_vec() };
        Tokens::new(&[part], &Wanted::default(), Arc::new(OsClock)).map_err(|e| e.to_string())
    }

    #[test]
    fn a_listed_token_gives_its_role_and_others_none() {
        let tokens = tokens("# ours\n\ncall 0123456789abcdef shop\nview fedcba9876543210\n").expect("fine");
        let shown = |text: &str| tokens.bearer(Some(text.as_bytes()));
        let bearer = shown("Bearer 0123456789abcdef").expect("listed");
        assert_eq!((bearer.role, bearer.name.as_str()), (Role::Call, "shop"));
        assert_eq!(shown("bearer fedcba9876543210").map(|b| b.role), Ok(Role::View));
        assert_eq!(shown("Bearer 0123456789abcdee"), Err(Denied::Unknown));
        assert_eq!(shown("Bearer "), Err(Denied::Unknown));
        assert_eq!(shown("Basic 0123456789abcdef"), Err(Denied::Missing));
        assert_eq!(tokens.bearer(None), Err(Denied::Missing));
    }

    #[test]
    fn a_bad_line_is_named_and_not_quoted() {
        for (text, part) in [
            ("\n0123456789abcdef call\n", "no role in line 2"),
            ("call short\n", "fewer than 16 characters in line 1"),
            ("call 0123456789abcdef a b\n", "line 1 that is not ROLE TOKEN [NAME]"),
            ("0123456789abcdef\n", "line 1 that is not"),
            ("call \"0123456789abcdef\"\n", "quotes around the token in line 1"),
            ("view 0123456789abcdef ann\n\ndestroy 0123456789abcdef ann\n", "one token in lines 1 and 3"),
            ("call 0123456789abcdef\ncall 0123456789abcdef\n", "one token in lines 1 and 2"),
        ] {
            let Err(said) = tokens(text) else { panic!("{text:?} was taken") };
            assert!(said.contains(part) && !said.contains("0123456789abcdef"), "{said}");
        }
    }

    #[test]
    fn a_list_is_read_however_it_was_saved() {
        for list in [
            "\u{feff}call 0123456789abcdef shop\r\n",
            "# ours\rcall 0123456789abcdef shop\r",
            " call\t0123456789abcdef ",
        ] {
            let shown =
                tokens(list).map(|tokens| tokens.bearer(Some(b"Bearer 0123456789abcdef")).map(|b| b.role));
            assert_eq!(shown, Ok(Ok(Role::Call)), "{list:?}");
        }
        assert!(
            tokens("c\0a\0l\0l\0").is_err_and(|said| said.ends_with("is saved as UTF-16; save it as UTF-8"))
        );
    }

    #[test]
    fn an_empty_list_lets_nobody_in() {
        let tokens = tokens("# nobody\n").expect("fine");
        assert_eq!(tokens.bearer(Some(b"Bearer 0123456789abcdef")), Err(Denied::Unknown));
    }

    #[test]
    fn who_only_looks_calls_nothing_and_who_operates_may() {
        use crate::security::Level::{Destroy, None, Operate, View};
        let rights = [Role::Call, Role::View, Role::Operate, Role::Destroy].map(|r| (r.calls(), r.level()));
        assert_eq!(rights, [(true, None), (false, View), (true, Operate), (true, Destroy)]);
    }
}
