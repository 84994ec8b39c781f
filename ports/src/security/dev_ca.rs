//! A development CA. The first node creates it, and every node with the same directory issues its own certificate.
//! Never use it in production: the directory holds the CA's key, so read access is enough to join as a node.

use std::{io, path::Path};

use aws_lc_rs::digest;
use millet_core::world::Entropy;
use millet_world::{os, private};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PublicKeyData as _,
};

use super::{SecurityError, watched::Part};

/// The CA's key. The CA's certificate is derived from it.
const KEY: &str = "ca-key.pem";
/// The authority's certificate, for callers.
const CERTIFICATE: &str = "ca.pem";
/// Group and others must have no access to the key.
const KEY_FORBIDDEN_MODE: u32 = 0o077;
/// Group and others must not write the certificate.
const CERT_FORBIDDEN_MODE: u32 = 0o022;

/// A certificate for `hosts`, with its authority and its key.
///
/// # Errors
/// The folder cannot be used.
pub fn issue(dir: &Path, entropy: &dyn Entropy, hosts: &[String]) -> Result<Vec<Part>, SecurityError> {
    let part = |bytes: String| Part {
        key: "dev_ca_dir",
        path: dir.display().to_string(),
        bytes: bytes.into_bytes(),
    };
    let failed = |what: &dyn std::fmt::Display| part(String::new()).refuse(format!("cannot be used: {what}"));
    os::create_dir(dir).map_err(|e| failed(&e))?;
    let made = || KeyPair::generate().map(|key| key.serialize_pem().into_bytes()).map_err(io::Error::other);
    let key = read_or_make(entropy, &dir.join(KEY), KEY_FORBIDDEN_MODE, made).map_err(|e| failed(&e))?;
    // Drop the parser's error, which may quote the file.
    let key = String::from_utf8(key).ok().and_then(|pem| KeyPair::from_pem(&pem).ok());
    let key = key.ok_or_else(|| failed(&format!("{KEY} holds no key; {}", advice())))?;
    let params = authority(&key);
    let made = || params.self_signed(&key).map(|cert| cert.pem().into_bytes()).map_err(io::Error::other);
    let ca =
        read_or_make(entropy, &dir.join(CERTIFICATE), CERT_FORBIDDEN_MODE, made).map_err(|e| failed(&e))?;
    let issuer = Issuer::new(params, key);

    let mut names = hosts.to_vec();
    names.extend(["localhost", "127.0.0.1", "::1"].map(String::from));
    names.sort();
    names.dedup();
    let own = KeyPair::generate().map_err(|e| failed(&e))?;
    let mut params = CertificateParams::new(names).map_err(|e| failed(&e))?;
    params.distinguished_name = named("millet node");
    let cert = params.signed_by(&own, &issuer).map_err(|e| failed(&e))?;
    Ok(vec![part(String::from_utf8_lossy(&ca).into_owned()), part(cert.pem()), part(own.serialize_pem())])
}

/// The CA's parameters depend only on its key, so every node creates an equivalent CA certificate.
fn authority(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    let digest = digest::digest(&digest::SHA256, key.der_bytes());
    let short: String = digest.as_ref().iter().take(4).map(|byte| format!("{byte:02x}")).collect();
    params.distinguished_name = named(&format!("millet development authority {short}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn named(name: &str) -> DistinguishedName {
    let mut all = DistinguishedName::new();
    all.push(DnType::CommonName, name);
    all
}

/// The advice if either file is unusable. One is useless without the other.
fn advice() -> String {
    format!("remove {KEY} and {CERTIFICATE}, and nodes make new ones")
}

/// Reads a file, creating it if missing; one concurrent creator wins. Fails if any mode bit in `others` is set.
fn read_or_make(
    entropy: &dyn Entropy,
    path: &Path,
    others: u32,
    make: impl FnOnce() -> io::Result<Vec<u8>>,
) -> io::Result<Vec<u8>> {
    let read = match private::read(path, others) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            private::publish(path, entropy.next_u64(), &make()?)?;
            private::read(path, others)
        }
        read => read,
    };
    read?.ok_or_else(|| {
        let path = path.display();
        io::Error::other(format!("{path} is another user's, or others can get at it; {}", advice()))
    })
}

#[cfg(test)]
mod tests {
    use std::{
        fs::{self, Permissions},
        os::unix::fs::PermissionsExt as _,
        sync::Arc,
    };

    use millet_world::{OsClock, OsEntropy};

    use super::*;
    use crate::security::identity::Identity;

    #[test]
    fn nodes_that_start_at_once_share_one_authority_that_only_they_can_read() {
        let dir = tempfile::tempdir().expect("a folder");
        let folder = dir.path().join("ca");
        let issue = || issue(&folder, &OsEntropy::default(), &["node-1".to_owned()]).expect("issued");
        let all: Vec<Vec<Part>> = std::thread::scope(|scope| {
            let nodes: Vec<_> = (0..8).map(|_| scope.spawn(issue)).collect();
            nodes.into_iter().map(|node| node.join().expect("no panic")).collect()
        });
        assert!(all.iter().all(|parts| parts[0].bytes == all[0][0].bytes), "one authority");
        for host in ["node-1", "localhost", "127.0.0.1"] {
            assert!(Identity::new(&all[7], Some(host), "", Arc::new(OsClock)).is_ok(), "{host}");
        }
        let Err(e) = Identity::new(&all[7], Some("node-2"), "", Arc::new(OsClock)) else {
            panic!("another node's")
        };
        assert!(e.to_string().contains("node-2"), "{e}");
        let files: Vec<_> = fs::read_dir(&folder).expect("there").map(|f| f.expect("a file")).collect();
        assert_eq!(files.len(), 2, "nothing is left over: {files:?}");
        for file in files {
            let mode = file.metadata().expect("there").permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{:?}", file.path());
        }
        let mode = fs::metadata(&folder).expect("there").permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
    }

    #[test]
    fn a_key_that_others_can_read_is_refused() {
        let dir = tempfile::tempdir().expect("a folder");
        let issue = || issue(dir.path(), &OsEntropy::default(), &[]).map(drop).map_err(|e| e.to_string());
        let open = |file: &str, mode| {
            fs::set_permissions(dir.path().join(file), Permissions::from_mode(mode)).expect("ours");
        };
        issue().expect("made");
        open(CERTIFICATE, 0o644);
        issue().expect("callers may read the certificate");
        open(KEY, 0o640);
        let said = issue().expect_err("others can read the key");
        assert!(said.contains("remove ca-key.pem and ca.pem"), "{said}");
    }
}
