//! The certificate authorities that outgoing requests trust.

use std::{path::Path, sync::Arc};

use millet_core::text;
use millet_world::World;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, pem::PemObject as _},
};

use super::{
    SecurityError,
    identity::WallClock,
    watched::{Part, Watched},
};

/// Where Debian and Alpine, Red Hat, and macOS keep the public authorities.
pub(super) const SYSTEM: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// Trusts the CAs in `ca_file`, or the system's if `ca_file` is empty.
pub(super) fn load(world: &World, ca_file: &str) -> Result<Arc<ClientConfig>, SecurityError> {
    let system = || {
        let found = SYSTEM.into_iter().find(|path| millet_world::exists(Path::new(path)));
        found.ok_or_else(|| SecurityError::File {
            key: "client_jwt_keys_ca_file",
            path: SYSTEM[0].into(),
            why: "is missing; name a file of certificate authorities".into(),
        })
    };
    let path = if ca_file.is_empty() { system()? } else { ca_file }.to_owned();
    let time = Arc::new(WallClock(world.clock.clone()));
    let make = move |parts: &[Part]| trusting(&parts[0], time.clone());
    let (_, config) = Watched::open(&*world.disk, &[("client_jwt_keys_ca_file", &path)], make)?;
    Ok(config.get())
}

fn trusting(file: &Part, time: Arc<WallClock>) -> Result<ClientConfig, SecurityError> {
    let (pem, mut roots) =
        (text::read_pem(&file.bytes).map_err(|e| file.refuse(e.to_string()))?, RootCertStore::empty());
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).flatten());
    if roots.is_empty() {
        return Err(file.refuse("holds no certificate of an authority"));
    }
    let builder = ClientConfig::builder_with_details(Arc::new(aws_lc_rs::default_provider()), time);
    let builder = builder.with_safe_default_protocol_versions().map_err(|e| file.refuse(e.to_string()))?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}
