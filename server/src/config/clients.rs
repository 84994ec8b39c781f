//! What the settings for clients may be, each by itself and together.

use super::{ConfigError, NodeSettings, SecuritySettings, parse::Wrong, refuse};

/// The longest heartbeat and the longest grace period: ten minutes.
const LONGEST_MS: u64 = 600_000;
/// Half of the buffers must hold the largest packet.
const LEAST_BUFFER_BYTES: u64 = 2 * millet_edge::limits::PACKET_BYTES as u64;

pub(super) fn check_values(n: &NodeSettings) -> Result<(), Wrong> {
    for (key, value, least, most) in [
        ("node.client_heartbeat_ms", n.client_heartbeat_ms, 1000, LONGEST_MS),
        ("node.client_grace_ms", n.client_grace_ms, 0, LONGEST_MS),
        ("node.client_packets_per_second", n.client_packets_per_second, 1, u32::MAX.into()),
        ("node.client_pending_per_address", n.client_pending_per_address, 1, u32::MAX.into()),
        ("node.client_failures_per_second", n.client_failures_per_second, 1, u32::MAX.into()),
        ("node.client_buffer_bytes", n.client_buffer_bytes, LEAST_BUFFER_BYTES, u64::MAX),
    ] {
        if value < least {
            return Err(Wrong { key, why: format!("is {value}; it is at least {least}") });
        }
        if value > most {
            return Err(Wrong { key, why: format!("is {value}; it is at most {most}") });
        }
    }
    if !n.client_heartbeat_ms.is_multiple_of(1000) {
        let why = format!(
            "is {}; clients are told whole seconds, so write a multiple of 1000",
            n.client_heartbeat_ms
        );
        return Err(Wrong { key: "node.client_heartbeat_ms", why });
    }
    check_origins("node.client_origins", &n.client_origins)?;
    check_origins("node.api_origins", &n.api_origins)
}

fn check_origins(key: &'static str, origins: &[String]) -> Result<(), Wrong> {
    match origins.iter().find(|origin| !is_origin(origin)) {
        Some(origin) => Err(Wrong {
            key,
            why: format!(
                "names {origin:?}, which no browser sends; write it like \"https://game.example\", without a path or \
                 the scheme's default port, or \"*\" for all"
            ),
        }),
        None => Ok(()),
    }
}

/// RFC 6454, section 6.2. A page from a file sends `null`.
fn is_origin(text: &str) -> bool {
    let Some((scheme, host)) = text.split_once("://") else { return matches!(text, "*" | "null") };
    let port = host.rsplit_once(':').map(|(_, port)| port);
    let is_plain = |part: &str| part.chars().all(|c| c.is_ascii_alphanumeric() || "+-._:[]".contains(c));
    let is_default = matches!((scheme, port), ("http", Some("80")) | ("https", Some("443")));
    !scheme.is_empty() && is_plain(scheme) && is_plain(host) && !is_default
}

pub(super) fn check_security(s: &SecuritySettings) -> Result<(), ConfigError> {
    let rule = if s.client_jwt_key_file.is_empty() != s.client_jwt_audience.is_empty() {
        "security.client_jwt_key_file and client_jwt_audience go together, so that tokens for another cluster do not \
         count here; set both or neither"
    } else if !s.client_jwt_key_file.is_empty() && s.client_jwt_key_file == s.jwt_key_file {
        "security.client_jwt_key_file is security.jwt_key_file: whoever signs players' tokens could sign an \
         operator's; give clients a key of their own"
    } else if s.client_cert_file.is_empty() != s.client_key_file.is_empty() {
        "security.client_cert_file and client_key_file go together; set both or neither"
    } else if s.client_plaintext && !s.client_cert_file.is_empty() {
        "security.client_plaintext is true, so security.client_cert_file would not be used; leave one of them out"
    } else {
        return Ok(());
    };
    refuse(rule.into())
}
