//! Verifies JSON web tokens (RFC 7519) against the issuer's keys, which `keys` loads.

use std::collections::HashMap;

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use parking_lot::Mutex;
use serde::{Deserialize, de::DeserializeOwned};

use super::{
    Denied,
    causes::{Cause, Causes, Refused},
    grant::{Grant, Holder},
    keys::{Header, Keys},
};

/// The tolerated clock skew between issuer and node.
pub(super) const LEEWAY_SECONDS: f64 = 30.0;
/// Verified tokens are cached, so that a signature (0.1 ms) is not checked on every call.
const CACHED_TOKENS: usize = 16_384;
/// Beyond this limit no signature is checked until the next second. Invalid tokens must not occupy the threads that
/// also carry votes and keepalives.
const FAILURES_PER_SECOND: usize = 1_000;

/// The audience that tokens must have.
#[derive(Clone, Default)]
pub struct Wanted {
    /// The issuer's name for this cluster; empty: tokens must have no `aud`.
    pub audience: String,
    /// Also accept tokens without `aud`, while the issuer still produces them.
    pub or_nobody: bool,
}

/// Tokens signed with the keys of one file, for one audience.
pub struct Signed {
    pub(super) keys: Keys,
    wanted: Wanted,
    /// The claims of verified tokens, by the token's SHA-256.
    good: Mutex<HashMap<[u8; 32], Claims>>,
    bad: Mutex<Bad>,
    causes: Causes,
}

/// The failed signature checks in the last second that had any.
#[derive(Default)]
struct Bad {
    second: u64,
    count: usize,
}

#[derive(Clone, Deserialize)]
struct Claims {
    exp: f64,
    nbf: Option<f64>,
    role: Option<String>,
    #[serde(default)]
    sub: String,
}

/// A token's `aud` claim (RFC 7519, section 4.1.3).
#[derive(Deserialize)]
pub(super) struct Audience {
    aud: Option<Names>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Names {
    One(String),
    Several(Vec<String>),
}

impl Audience {
    /// Takes `name` for the audience of a token that has no `aud`.
    pub(super) fn or(self, name: Option<&str>) -> Self {
        Self { aud: self.aud.or(name.map(|name| Names::One(name.to_owned()))) }
    }
}

impl Wanted {
    /// Whether a token's audience is accepted. Without a configured audience, any token with `aud` is refused.
    pub(super) fn is_in(&self, audience: &Audience) -> bool {
        let name = &self.audience;
        match &audience.aud {
            None => name.is_empty() || self.or_nobody,
            Some(_) if name.is_empty() => false,
            Some(Names::One(one)) => one == name,
            Some(Names::Several(all)) => all.contains(name),
        }
    }
}

impl Signed {
    pub fn new(keys: Keys, wanted: &Wanted) -> Self {
        Self {
            keys,
            wanted: wanted.clone(),
            good: Mutex::default(),
            bad: Mutex::default(),
            causes: Causes::default(),
        }
    }

    /// Authenticates `token`, whose SHA-256 is `digest`, at `now` in seconds since 1970. The name is the whole `sub`.
    pub(super) fn bearer(&self, token: &[u8], digest: [u8; 32], now: u64) -> Result<Holder, Denied> {
        let known = self.good.lock().get(&digest).cloned();
        let claims = match known {
            Some(claims) => claims,
            None => {
                let Verified { claims, audience, .. } = self.check(token, now)?;
                if !self.wanted.is_in(&audience) {
                    return Err(Denied::Elsewhere);
                }
                let mut good = self.good.lock();
                if good.len() >= CACHED_TOKENS {
                    good.clear();
                }
                good.insert(digest, claims.clone());
                claims
            }
        };
        // Exact for the next 285 million years.
        let now = now as f64;
        if now >= claims.exp + LEEWAY_SECONDS {
            return Err(Denied::Expired);
        }
        if claims.nbf.is_some_and(|begin| now + LEEWAY_SECONDS < begin) {
            return Err(Denied::Early);
        }
        let grant = claims.role.as_deref().and_then(Grant::parse).ok_or(Denied::Roleless)?;
        Ok(Holder { grant, name: claims.sub })
    }

    /// Like [`read`], subject to the limit on failed checks.
    fn check(&self, token: &[u8], now: u64) -> Result<Verified<Claims>, Denied> {
        let is_full = |bad: &Bad| bad.second == now && bad.count >= FAILURES_PER_SECOND;
        if is_full(&self.bad.lock()) {
            return Err(Denied::Busy);
        }
        read(&self.keys, token).map_err(|refused| {
            self.causes.note("caller", &refused, now);
            let mut bad = self.bad.lock();
            if bad.second != now {
                *bad = Bad { second: now, count: 0 };
            }
            // Each key may have been tried.
            bad.count += self.keys.count();
            Denied::Unknown
        })
    }
}

/// A token whose signature is good.
pub(super) struct Verified<C> {
    pub(super) header: Header,
    pub(super) claims: C,
    pub(super) audience: Audience,
}

/// Checks the signature, and reads the claims.
pub(super) fn read<C: DeserializeOwned>(keys: &Keys, token: &[u8]) -> Result<Verified<C>, Refused> {
    let bytes = |part: &str| BASE64_URL_SAFE_NO_PAD.decode(part).ok();
    let split = || {
        let (signed, signature) = std::str::from_utf8(token).ok()?.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header: Header = serde_json::from_slice(&bytes(header)?).ok()?;
        Some((header, bytes(claims)?, signed, bytes(signature)?))
    };
    let Some((header, claims, signed, signature)) = split() else {
        let cause = match token.get(..7) {
            Some(start) if start.eq_ignore_ascii_case(b"Bearer ") => Cause::Prefixed,
            _ if token.trim_ascii().len() < token.len() => Cause::Blanks,
            _ => Cause::Malformed,
        };
        return Err(Refused::new(cause, "", None));
    };
    if !keys.have_signed(&header, signed.as_bytes(), &signature) {
        return Err(header.refused(keys.why_not(&header)));
    }
    match (serde_json::from_slice(&claims), serde_json::from_slice(&claims)) {
        (Ok(claims), Ok(audience)) => Ok(Verified { header, claims, audience }),
        _ => Err(header.refused(Cause::Claims)),
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::{digest, hmac, rand, signature};
    use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};

    use super::*;
    use crate::security::Role;

    const NOW: u64 = 1_700_000_000;

    fn encode(bytes: impl AsRef<[u8]>) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(bytes)
    }

    fn token(alg: &str, claims: &str, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
        let signed = format!("{}.{}", encode(format!(r#"{{"alg":"{alg}"}}"#)), encode(claims));
        let signature = encode(sign(signed.as_bytes()));
        format!("{signed}.{signature}")
    }

    fn keys(file: &[u8], wanted: &Wanted) -> Signed {
        Signed::new(Keys::read(file).unwrap_or_else(|why| panic!("{why}")), wanted)
    }

    fn judge(key: &Signed, token: &str) -> Result<Role, Denied> {
        let mut digest = [0; 32];
        digest.copy_from_slice(digest::digest(&digest::SHA256, token.as_bytes()).as_ref());
        key.bearer(token.as_bytes(), digest, NOW)?.into_bearer().map(|bearer| bearer.role)
    }

    fn good() -> String {
        format!(r#"{{"exp":{},"role":"operate","sub":"deploy"}}"#, NOW + 60)
    }

    const OURS: &[u8] = b"0123456789abcdef0123456789abcdef";

    fn hs256(bytes: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, OURS), bytes).as_ref().to_vec()
    }

    #[test]
    fn claims_count_as_long_as_they_say_and_need_an_end() {
        let key = keys(&[b"hs256:", OURS, b"\n"].concat(), &Wanted::default());
        let cases = [
            (good(), Ok(Role::Operate)),
            (format!(r#"{{"exp":{},"role":"call"}}"#, NOW - 31), Err(Denied::Expired)),
            (format!(r#"{{"exp":{},"role":"call"}}"#, NOW - 29), Ok(Role::Call)),
            (format!(r#"{{"exp":{},"nbf":{},"role":"call"}}"#, NOW + 90, NOW + 31), Err(Denied::Early)),
            (r#"{"role":"call"}"#.into(), Err(Denied::Unknown)),
            (format!(r#"{{"exp":"{}","role":"call"}}"#, NOW + 60), Err(Denied::Unknown)),
            (format!(r#"{{"exp":{},"role":"king"}}"#, NOW + 60), Err(Denied::Roleless)),
            (format!(r#"{{"exp":{}}}"#, NOW + 60), Err(Denied::Roleless)),
        ];
        for (claims, wanted) in cases {
            let token = token("HS256", &claims, hs256);
            for _ in 0..2 {
                assert_eq!(judge(&key, &token), wanted, "{claims}, also when remembered");
            }
        }
    }

    #[test]
    fn a_signed_token_can_have_the_role_push() {
        let key = keys(&[b"hs256:", OURS].concat(), &Wanted::default());
        let token = token("HS256", &format!(r#"{{"exp":{},"role":"push"}}"#, NOW + 60), hs256);
        assert_eq!(key.bearer(token.as_bytes(), [0; 32], NOW).map(|holder| holder.grant), Ok(Grant::Push));
        assert_eq!(judge(&key, &token), Err(Denied::Roleless));
    }

    #[test]
    fn bad_tokens_cost_a_bounded_part_of_every_second() {
        let key = keys(&[b"hs256:", OURS].concat(), &Wanted::default());
        let [known, new] = ["a", "b"].map(|sub| {
            let claims = format!(r#"{{"exp":{},"role":"call","sub":"{sub}"}}"#, NOW + 60);
            token("HS256", &claims, hs256)
        });
        assert_eq!(judge(&key, &known), Ok(Role::Call));
        for _ in 0..FAILURES_PER_SECOND {
            assert_eq!(judge(&key, "not.one.ofours"), Err(Denied::Unknown));
        }
        assert_eq!(judge(&key, "not.one.ofours"), Err(Denied::Busy));
        assert_eq!(judge(&key, &new), Err(Denied::Busy));
        assert_eq!(judge(&key, &known), Ok(Role::Call), "who was let in before stays in");
        key.bad.lock().second -= 1;
        assert_eq!(judge(&key, &new), Ok(Role::Call), "in the next second");
    }

    #[test]
    fn a_token_that_the_issuer_made_for_somebody_else_does_not_count() {
        let claims = |aud: &str| format!(r#"{{"exp":{},"role":"call"{aud}}}"#, NOW + 60);
        let cases = [
            ("", "", true),
            ("", r#","aud":"game""#, false),
            ("game", r#","aud":"game""#, true),
            ("game", r#","aud":["shop","game"]"#, true),
            ("game", r#","aud":["shop"]"#, false),
            ("game", r#","aud":"game-2""#, false),
            ("game", r#","aud":[]"#, false),
            ("game", "", false),
            ("game, or nobody", r#","aud":"game""#, true),
            ("game, or nobody", r#","aud":["shop"]"#, false),
            ("game, or nobody", r#","aud":[]"#, false),
            ("game, or nobody", "", true),
        ];
        for (audience, aud, is_ours) in cases {
            let name = audience.trim_end_matches(", or nobody");
            let wanted = Wanted { audience: name.into(), or_nobody: name != audience };
            let key = keys(&[b"hs256:", OURS].concat(), &wanted);
            let wanted = if is_ours { Ok(Role::Call) } else { Err(Denied::Elsewhere) };
            let token = token("HS256", &claims(aud), hs256);
            for _ in 0..2 {
                assert_eq!(judge(&key, &token), wanted, "{audience:?} {aud}");
            }
        }
    }

    #[test]
    fn every_kind_of_public_key_takes_its_own_signature_and_no_other() {
        let p256 = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let ed25519 = KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
        let random = rand::SystemRandom::new();
        let es256 = |bytes: &[u8]| {
            let alg = &signature::ECDSA_P256_SHA256_FIXED_SIGNING;
            let pair = signature::EcdsaKeyPair::from_pkcs8(alg, &p256.serialize_der()).expect("its key");
            pair.sign(&random, bytes).expect("signed").as_ref().to_vec()
        };
        let eddsa = |bytes: &[u8]| ed25519.sign(bytes).expect("signed");
        let of = |pair: &KeyPair| {
            let pem = pair.public_key_pem();
            assert!(pair.subject_public_key_info().len() > 40);
            keys(pem.as_bytes(), &Wanted::default())
        };
        let (p, e) = (of(&p256), of(&ed25519));
        // Numbers that begin with zeros or with a high bit come up within so many.
        for _ in 0..600 {
            assert_eq!(judge(&p, &token("ES256", &good(), es256)), Ok(Role::Operate));
        }
        for name in ["EdDSA", "Ed25519"] {
            assert_eq!(judge(&e, &token(name, &good(), eddsa)), Ok(Role::Operate));
        }
        let public = p256.public_key_pem();
        let forged = |bytes: &[u8]| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, public.trim().as_bytes()), bytes).as_ref().to_vec()
        };
        for bad in [
            token("HS256", &good(), forged),
            token("none", &good(), |_| Vec::new()),
            token("ES256", &good(), eddsa),
            token("EdDSA", &good(), es256),
            token("ES256", &good(), es256).replace('.', ".."),
            "a.b".into(),
            String::new(),
        ] {
            assert_eq!(judge(&p, &bad), Err(Denied::Unknown), "{bad}");
        }
    }

    #[test]
    fn a_refusal_has_its_true_cause() {
        let set = format!(r#"{{"keys":[{{"kty":"oct","kid":"a","k":"{}"}}]}}"#, encode(OURS));
        let keys = Keys::read(set.as_bytes()).unwrap_or_else(|why| panic!("{why}"));
        let with = |more: &str| token(&format!("HS256\",{more},\"typ\":\"JWT"), &good(), hs256);
        let fine = token("HS256", &good(), hs256);
        for (token, cause) in [
            (with(r#""kid":"a""#), None),
            (format!("Bearer {fine}"), Some(Cause::Prefixed)),
            (format!("{fine}\n"), Some(Cause::Blanks)),
            ("opaque".into(), Some(Cause::Malformed)),
            (with(r#""crit":["b64"]"#), Some(Cause::Critical)),
            (token("HS256\",\"kid\":\"b", &good(), |_| vec![0; 32]), Some(Cause::UnknownKey)),
            (token("HS512", &good(), hs256), Some(Cause::Algorithm)),
            (token("HS256", &good(), |_| vec![0; 32]), Some(Cause::Signature)),
            (token("HS256", r#"{"exp":"soon"}"#, hs256), Some(Cause::Claims)),
        ] {
            assert_eq!(read::<Claims>(&keys, token.as_bytes()).err().map(|it| it.cause), cause, "{token}");
        }
    }

    /// An issuer changes its key: tokens of both count for as long as the file has both.
    #[test]
    fn two_keys_count_at_once_and_the_one_that_a_token_names_is_taken() {
        let [old, new, other] = [(); 3].map(|()| KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key"));
        let shown = |pair: &KeyPair, kid: &str| {
            let header = format!(r#"{{"alg":"EdDSA"{kid}}}"#);
            let signed = format!("{}.{}", encode(header), encode(good()));
            let signature = encode(pair.sign(signed.as_bytes()).expect("signed"));
            format!("{signed}.{signature}")
        };
        let jwk = |pair: &KeyPair, kid: &str| {
            let x = encode(pair.der_bytes());
            format!(r#"{{"kty":"OKP","crv":"Ed25519","use":"sig","kid":"{kid}","x":"{x}"}}"#)
        };
        let set = format!(r#"{{"keys":[{},{}]}}"#, jwk(&old, "old"), jwk(&new, "new"));
        let secret = format!("hs256:{}\n", String::from_utf8_lossy(OURS));
        let pem = format!("{secret}{}{}", old.public_key_pem(), new.public_key_pem());
        for file in [set, pem] {
            let both = keys(file.as_bytes(), &Wanted::default());
            for (pair, kid) in [(&old, r#","kid":"old""#), (&new, r#","kid":"new""#), (&new, "")] {
                assert_eq!(judge(&both, &shown(pair, kid)), Ok(Role::Operate), "{kid} {file}");
            }
            assert_eq!(judge(&both, &shown(&other, r#","kid":"new""#)), Err(Denied::Unknown));
            let is_named = file.starts_with('{');
            let wrong = judge(&both, &shown(&old, r#","kid":"new""#));
            assert_eq!(wrong.is_err(), is_named, "the key of that name has not signed it");
            let listed = judge(&both, &token("HS256", &good(), hs256));
            assert_eq!(listed.is_ok(), !is_named, "a secret beside public keys");
        }
    }
}
