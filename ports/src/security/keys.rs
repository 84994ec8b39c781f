//! The keys that verify tokens: PEM public keys or certificates, secrets after `hs256:`, or a key set (RFC 7517).
//! Several keys allow rotation without a refused call. The key determines the algorithm; the token never does.
//!
//! The certificate library also verifies these signatures, so that the build has one cryptography library.

use millet_core::text;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, pem::PemObject as _};
use serde::Deserialize;

use super::{
    SecurityError,
    causes::{Cause, Refused},
    jwk,
    key_kind::Kind,
    watched::Part,
};

/// Secrets need this prefix. A public key mistaken for a secret would let any of its readers sign tokens.
const SECRET: &[u8] = b"hs256:";
/// An unknown token is checked against every key. Issuers have two or three.
const MOST_KEYS: usize = 16;

/// The fields of a token's header that concern its signature.
#[derive(Deserialize)]
pub struct Header {
    alg: String,
    /// The id of the signing key.
    kid: Option<String>,
    /// Extensions that must be understood; we understand none.
    crit: Option<serde_json::Value>,
}

impl Header {
    pub(super) fn refused(&self, cause: Cause) -> Refused {
        Refused::new(cause, &self.alg, self.kid.as_deref())
    }
}

/// The keys of one file. The default is empty and accepts no token.
#[derive(Default)]
pub struct Keys {
    all: Vec<Key>,
    /// Descriptions of the file's unusable entries, for the log.
    pub unused: Vec<String>,
}

struct Key {
    /// The issuer's `kid`.
    id: Option<String>,
    kind: Kind,
}

impl Keys {
    /// Parses a key file.
    ///
    /// # Errors
    /// The file is invalid. The message never quotes a key.
    pub fn read(file: &[u8]) -> Result<Self, String> {
        let keys = Self::listed(file)?.unwrap_or_default();
        keys.check_count().map(|()| keys)
    }

    /// The keys of a file, however many. `None` if it is neither a key set nor PEM, and has no secret.
    pub(super) fn listed(file: &[u8]) -> Result<Option<Self>, String> {
        let file = text::unmarked(file);
        let mut keys = Self::default();
        let is_set = file.trim_ascii_start().starts_with(b"{");
        if is_set {
            keys.set(file)?;
        } else {
            let (public, secrets) = split(file);
            keys.pem(&public, !secrets.is_empty())?;
            secrets.into_iter().try_for_each(|bytes| keys.secret(bytes))?;
        }
        Ok((is_set || !keys.all.is_empty() || !keys.unused.is_empty()).then_some(keys))
    }

    /// Refuses an empty set, and one with too many keys.
    pub(super) fn check_count(&self) -> Result<(), String> {
        match self.all.len() {
            0 => {
                let found = self.unused.join(", ");
                let but = if found.is_empty() { String::new() } else { format!(" but {found}") };
                Err(format!(
                    "holds no public key of RSA, P-256 or Ed25519{but}; name a PEM file that begins with BEGIN PUBLIC KEY, \
                     or a JSON web key set, or write hs256: before a secret that signs with HS256"
                ))
            }
            1..=MOST_KEYS => Ok(()),
            n => Err(format!("has {n} keys, over the limit of {MOST_KEYS}; take old ones out")),
        }
    }

    /// Like [`Keys::read`], and logs the unusable entries.
    pub(super) fn of(part: &Part) -> Result<Self, SecurityError> {
        let keys = Self::read(&part.bytes).map_err(|why| part.refuse(why))?;
        for what in &keys.unused {
            tracing::warn!(file = part.path, "signs nothing here (security.{}): {what}", part.key);
        }
        Ok(keys)
    }

    /// Whether the two sets share a key, in any encoding.
    pub(super) fn overlap(&self, other: &Self) -> bool {
        self.all.iter().any(|own| other.all.iter().any(|key| own.kind.is_same(&key.kind)))
    }

    /// Drops the keys that `other` does not have.
    pub(super) fn keep_those_of(&mut self, other: &Self) {
        self.all.retain(|own| other.all.iter().any(|key| own.kind.is_same(&key.kind)));
        self.all.truncate(MOST_KEYS);
    }

    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// Whether a key verifies the signature. If any keys have the header's `kid`, only those are tried.
    pub fn have_signed(&self, header: &Header, signed: &[u8], signature: &[u8]) -> bool {
        header.crit.is_none()
            && self.fitting(header).any(|key| key.kind.has_signed(&header.alg, signed, signature))
    }

    /// Why no key verified a token with this header.
    pub(super) fn why_not(&self, header: &Header) -> Cause {
        let have_other_names = self.all.iter().all(|key| key.id.is_some() && key.id != header.kid);
        match () {
            () if header.crit.is_some() => Cause::Critical,
            () if header.kid.is_some() && have_other_names => Cause::UnknownKey,
            () if self.fitting(header).any(|key| key.kind.signs_with(&header.alg)) => Cause::Signature,
            () => Cause::Algorithm,
        }
    }

    pub(super) fn have_secret(&self) -> bool {
        self.all.iter().any(|key| matches!(key.kind, Kind::Hs256(_)))
    }

    fn fitting(&self, header: &Header) -> impl Iterator<Item = &Key> {
        let is_named = |key: &Key| header.kid.is_some() && key.id == header.kid;
        let has_name = self.all.iter().any(is_named);
        self.all.iter().filter(move |key| !has_name || is_named(key))
    }

    /// Adds the PEM public keys, and lists other sections as unused. Certificates are used only if the file has no key
    /// or secret, because a certificate next to a key may be unrelated.
    fn pem(&mut self, bytes: &[u8], has_secrets: bool) -> Result<(), String> {
        let pem = text::read_pem(bytes).map_err(|e| e.to_string())?;
        for spki in SubjectPublicKeyInfoDer::pem_slice_iter(&pem) {
            // Drop the parser's error: it may quote the file, which may be a secret named by mistake.
            let spki = spki.map_err(|_| "holds a public key that is none, or a part of one".to_owned())?;
            self.add(Kind::public(&spki));
        }
        let mut used = vec!["PUBLIC KEY"];
        if self.all.is_empty() && !has_secrets {
            used.push("CERTIFICATE");
            for certificate in CertificateDer::pem_slice_iter(&pem) {
                let certificate = certificate.map_err(|_| "holds a part of a certificate".to_owned())?;
                self.add(Kind::certified(&certificate));
            }
        }
        let labels = String::from_utf8_lossy(&pem);
        let labels =
            labels.lines().filter_map(|line| line.strip_prefix("-----BEGIN ")?.strip_suffix("-----"));
        self.unused.extend(labels.filter(|label| !used.contains(label)).map(|label| {
            let advice = if label.contains("PRIVATE") { ", which belongs to the issuer alone" } else { "" };
            format!("a section {label:?}{advice}")
        }));
        Ok(())
    }

    fn add(&mut self, kind: Result<Kind, String>) {
        match kind {
            Ok(kind) => self.all.push(Key { id: None, kind }),
            Err(why) => self.unused.push(why),
        }
    }

    fn secret(&mut self, bytes: &[u8]) -> Result<(), String> {
        if std::str::from_utf8(bytes).is_ok_and(|text| text.lines().skip(1).any(|line| line.starts_with('#')))
        {
            return Err("has a note behind hs256: that would be a part of the secret; put it above".into());
        }
        self.all.push(Key { id: None, kind: Kind::secret(bytes)? });
        Ok(())
    }

    /// Adds the keys of a JSON web key set.
    fn set(&mut self, json: &[u8]) -> Result<(), String> {
        for jwk::Entry { kid: id, kind, is_private } in jwk::read(json)? {
            let name = id.as_ref().map_or_else(|| "without a kid".to_owned(), |id| format!("{id:?}"));
            if is_private {
                self.unused
                    .push(format!("the private part of the key {name}, which belongs to the issuer alone"));
            }
            match kind {
                Ok(kind) => self.all.push(Key { id, kind }),
                Err(why) => self.unused.push(format!("the key {name}: {why}")),
            }
        }
        Ok(())
    }
}

/// Splits a file into public text and secrets. A secret runs from `hs256:` at the start of a line to the next key.
fn split(file: &[u8]) -> (Vec<u8>, Vec<&[u8]>) {
    let (mut public, mut secrets, mut at) = (Vec::new(), Vec::<(usize, usize)>::new(), 0);
    let mut in_secret = false;
    for line in file.split_inclusive(|byte| *byte == b'\n') {
        let text = line.trim_ascii_start();
        let end = at + line.len();
        if text.starts_with(SECRET) {
            in_secret = true;
            secrets.push((end - text.len() + SECRET.len(), end));
        } else if in_secret && !text.starts_with(b"-----BEGIN ") {
            secrets.last_mut().iter_mut().for_each(|secret| secret.1 = end);
        } else {
            in_secret = false;
            public.extend_from_slice(line);
        }
        at = end;
    }
    (public, secrets.into_iter().map(|(from, to)| &file[from..to]).collect())
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::hmac;
    use rcgen::{KeyPair, PublicKeyData as _};
    use webpki::RawPublicKeyEntity;

    use super::*;

    const SECRET_TEXT: &str = "0123456789abcdef0123456789abcdef";

    fn refused(file: &[u8]) -> String {
        match Keys::read(file) {
            Err(said) => said,
            Ok(_) => panic!("taken: {}", file.escape_ascii()),
        }
    }

    #[test]
    fn a_key_that_nodes_must_not_have_is_refused_and_not_quoted() {
        let private = KeyPair::generate().expect("a key").serialize_pem();
        let said = refused(private.as_bytes());
        assert!(said.contains("BEGIN PUBLIC KEY") && !said.contains(&private[40..60]), "{said}");
        assert!(refused(b"hs256:short").contains("fewer than 32 bytes"));
        let large = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).expect("a key").public_key_pem();
        assert!(refused(large.as_bytes()).contains("but a key of another kind"));
        let half = KeyPair::generate().expect("a key").public_key_pem().replace("END", "TORN");
        let said = refused(half.as_bytes());
        assert!(!said.contains(&half[40..60]), "{said}");
    }

    #[test]
    fn what_everybody_may_know_is_never_taken_for_a_secret() {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
        for public in [
            b"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJz5kRz0PqgU0hCwqWw1QGgQyFn7BbVqvA9D ann".to_vec(),
            pair.subject_public_key_info(),
            SECRET_TEXT.as_bytes().to_vec(),
        ] {
            let said = refused(&public);
            assert!(said.contains("BEGIN PUBLIC KEY") && said.contains("hs256:"), "{said}");
        }
        assert!(refused(b"{\"keys\": 1}").contains("JSON web key set"));
        let pem = pair.public_key_pem();
        let set =
            r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
        for file in [
            format!("# the issuer's\n{pem}"),
            format!("\u{feff}{pem}"),
            pem.replace('\n', "\r\n  "),
            set.into(),
        ] {
            let keys = Keys::read(file.as_bytes()).unwrap_or_else(|why| panic!("{why}"));
            assert!(matches!(keys.all[..], [Key { kind: Kind::Public { .. }, .. }]), "{file}");
            assert_eq!(keys.unused, Vec::<String>::new());
        }
    }

    /// RFC 7517, appendix A.1 and A.3: an issuer's keys of all kinds.
    #[test]
    fn a_key_set_gives_the_same_key_as_its_pem() {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let (x, y) = pair.der_bytes()[1..].split_at(32);
        let [x, y] =
            [x, y].map(|part| base64::Engine::encode(&base64::prelude::BASE64_URL_SAFE_NO_PAD, part));
        let n = "w".repeat(342);
        let set = format!(
            r#"{{"keys":[{{"kty":"EC","crv":"P-256","x":"{x}","y":"{y}"}}, {{"kty":"RSA","n":"{n}","e":"AQAB"}},
                {{"kty":"oct","k":"{n}"}}, {{"kty":"RSA","n":"{n}","e":"AQAB","use":"enc","kid":"a"}},
                {{"kty":"EC","crv":"P-521","kid":"b"}}, {{"kty":"RSA","n":"{n}","e":"AQAB","alg":"RSA-OAEP"}}]}}"#
        );
        let keys = Keys::read(set.as_bytes()).unwrap_or_else(|why| panic!("{why}"));
        let [
            Key { kind: Kind::Public { spki, .. }, .. },
            Key { kind: Kind::Public { name, spki: rsa, .. }, .. },
            _,
        ] = &keys.all[..]
        else {
            panic!("three keys");
        };
        assert_eq!(*spki, pair.subject_public_key_info());
        assert_eq!((*name, RawPublicKeyEntity::try_from(&rsa[..].into()).is_ok()), ("RS256", true));
        assert_eq!(keys.unused.len(), 3, "{:?}", keys.unused);
        assert!(keys.unused[0].contains("\"a\": it is not for signatures"), "{:?}", keys.unused);
    }

    #[test]
    fn an_odd_entry_spoils_no_set_and_a_useless_key_is_told() {
        let encode = |bytes: &[u8]| base64::Engine::encode(&base64::prelude::BASE64_URL_SAFE_NO_PAD, bytes);
        let set = serde_json::json!({ "keys": [
            { "kid": "no kty" }, 7, { "kty": "RSA", "kid": 7 }, { "kty": "AKP", "x": [1] },
            { "kty": "RSA", "n": encode(&[0xc3; 128]), "e": "AQAB" },
            { "kty": "OKP", "crv": "Ed25519", "x": encode(&[1; 31]) },
            { "kty": "EC", "crv": "P-256", "x": encode(&[1; 31]), "y": encode(&[2; 32]), "d": "AA" },
        ] });
        let keys = Keys::read(set.to_string().as_bytes()).unwrap_or_else(|why| panic!("{why}"));
        let [Key { kind: Kind::Public { spki, .. }, .. }] = &keys.all[..] else {
            panic!("{:?}", keys.unused)
        };
        assert!(spki.ends_with(&[&[4, 0][..], &[1; 31], &[2; 32]].concat()), "the zero is put back");
        assert_eq!(keys.unused.len(), 7, "{:?}", keys.unused);
        assert!(keys.unused[4].contains("2048") && keys.unused[6].contains("private"), "{:?}", keys.unused);
        assert!(refused(b"{\"keys\": [\n{},\n]}").contains("line 3"));
        assert!(refused(br#"{"jwks_uri": "https://issuer.example/keys"}"#).contains("jwks_uri"));
    }

    #[test]
    fn a_certificate_counts_alone_and_by_name_but_not_beside_a_key() {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let pem = rcgen::CertificateParams::default().self_signed(&pair).expect("signed").pem();
        let read = |file: &str| Keys::read(file.as_bytes()).unwrap_or_else(|why| panic!("{why}"));
        let own = read(&pair.public_key_pem());
        assert!(
            read(&pem).overlap(&own) && read(&serde_json::json!({ "kid": pem }).to_string()).overlap(&own)
        );
        let beside = read(&format!(
            "{pem}{}",
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key").public_key_pem()
        ));
        assert!(!beside.overlap(&own) && beside.unused == ["a section \"CERTIFICATE\""]);
    }

    #[test]
    fn what_is_not_used_is_told() {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
        let file = format!("{}{}", pair.public_key_pem(), pair.serialize_pem());
        let keys = Keys::read(file.as_bytes()).unwrap_or_else(|why| panic!("{why}"));
        assert_eq!(keys.unused, ["a section \"PRIVATE KEY\", which belongs to the issuer alone"]);
        assert!(refused(format!("hs256:{SECRET_TEXT}\n# old\n").as_bytes()).contains("put it above"));
    }

    #[test]
    fn a_secret_loses_line_ends_only_and_may_be_any_bytes() {
        let signs = |file: &[u8], secret: &[u8]| {
            let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), b"claims");
            let header = Header { alg: "HS256".into(), kid: None, crit: None };
            Keys::read(file).unwrap_or_else(|why| panic!("{why}")).have_signed(
                &header,
                b"claims",
                tag.as_ref(),
            )
        };
        let random = [&b" \xff\x00\n#"[..], &[0x81; 26], b"\n"].concat();
        assert_eq!(random.len(), 32);
        assert!(signs(&[b"hs256:", &random[..]].concat(), &random));
        assert!(signs(&[b"# ours\nhs256:", &random[..], b"\n"].concat(), &random));
        let text = SECRET_TEXT.as_bytes();
        for file in [format!("hs256:{SECRET_TEXT}\r\n"), format!("\u{feff}hs256: {SECRET_TEXT} \n")] {
            assert!(signs(file.as_bytes(), text), "{file:?}");
        }
        let blanks = format!(" {SECRET_TEXT} ");
        assert!(signs(format!("hs256:{blanks}\n").as_bytes(), blanks.as_bytes()));
        let two = format!("hs256:{SECRET_TEXT}\nhs256:{}\n", "b".repeat(32));
        assert!(signs(two.as_bytes(), text) && signs(two.as_bytes(), &[b'b'; 32]));
    }
}
