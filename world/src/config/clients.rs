//! Validates the settings of the client port, singly and in combination.

use millet_core::gateway::{Proxies, Rules};

use super::{ConfigError, NodeSettings, SecuritySettings, parse::InvalidValue, refuse};

/// The longest heartbeat and the longest grace period: ten minutes.
const LONGEST_MS: u64 = 600_000;
/// Half of the buffers must hold the largest packet.
const LEAST_BUFFER_BYTES: u64 = 2 * millet_core::gateway::PACKET_BYTES as u64;

/// Parses the text of `node.client_rules_file`. The error names the line.
pub fn client_rules(text: &str) -> Result<Rules, String> {
    toml::from_str(text).map_err(|e| {
        let before = text.bytes().take(e.span().map_or(0, |span| span.start));
        format!("line {}: {}", 1 + before.filter(|byte| *byte == b'\n').count(), e.message())
    })
}

pub(super) fn check_values(n: &NodeSettings) -> Result<(), InvalidValue> {
    for (key, value, least, most) in [
        ("node.client_heartbeat_ms", n.client_heartbeat_ms, 1000, LONGEST_MS),
        ("node.client_grace_ms", n.client_grace_ms, 0, LONGEST_MS),
        ("node.client_packets_per_second", n.client_packets_per_second, 1, u32::MAX.into()),
        ("node.client_pending_per_address", n.client_pending_per_address, 1, u32::MAX.into()),
        ("node.client_failures_per_second", n.client_failures_per_second, 1, u32::MAX.into()),
        ("node.client_buffer_bytes", n.client_buffer_bytes, LEAST_BUFFER_BYTES, u64::MAX),
    ] {
        if value < least {
            return Err(InvalidValue { key, why: format!("is {value}; it is at least {least}") });
        }
        if value > most {
            return Err(InvalidValue { key, why: format!("is {value}; it is at most {most}") });
        }
    }
    if !n.client_heartbeat_ms.is_multiple_of(1000) {
        let why = format!(
            "is {}; clients are told whole seconds, so write a multiple of 1000",
            n.client_heartbeat_ms
        );
        return Err(InvalidValue { key: "node.client_heartbeat_ms", why });
    }
    if let Err(entry) = Proxies::parse(&n.client_proxies) {
        let why = format!("names {entry:?}; write an IP address, or a network like \"10.0.0.0/8\"");
        return Err(InvalidValue { key: "node.client_proxies", why });
    }
    if n.client_proxy_protocol && n.client_proxies.is_empty() {
        let why = "is true, and node.client_proxies is empty; list the proxies that may name a client".into();
        return Err(InvalidValue { key: "node.client_proxy_protocol", why });
    }
    let url = &n.client_advertise;
    if !url.is_empty()
        && (url.len() > 255
            || !url.parse::<http::Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("ws" | "wss"))))
    {
        let why = format!("is {url:?}; write a URL like \"wss://g1.game.example\", of 255 bytes at most");
        return Err(InvalidValue { key: "node.client_advertise", why });
    }
    check_webtransport_url(n)?;
    check_origins("node.client_origins", &n.client_origins)?;
    check_origins("node.api_origins", &n.api_origins)
}

fn check_webtransport_url(n: &NodeSettings) -> Result<(), InvalidValue> {
    let url = &n.client_webtransport_advertise;
    let is_https = url.parse::<http::Uri>().is_ok_and(|url| url.scheme_str() == Some("https"));
    let why = if url.is_empty() {
        return Ok(());
    } else if !is_https || url.len() > 255 || url.contains(['#', '@']) {
        format!("is {url:?}; write a URL like \"https://game.example:7403\", of 255 bytes at most")
    } else if n.client_webtransport_listen.is_empty() {
        "would not be used; set node.client_webtransport_listen, or leave it out".into()
    } else {
        return Ok(());
    };
    Err(InvalidValue { key: "node.client_webtransport_advertise", why })
}

fn check_origins(key: &'static str, origins: &[String]) -> Result<(), InvalidValue> {
    match origins.iter().find(|origin| !is_origin(origin)) {
        Some(origin) => Err(InvalidValue {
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

pub(super) fn check_security(s: &SecuritySettings, n: &NodeSettings) -> Result<(), ConfigError> {
    let (has_file, has_url) = (!s.client_jwt_key_file.is_empty(), !s.client_jwt_keys_url.is_empty());
    let rule = if has_file && has_url {
        "security.client_jwt_key_file and client_jwt_keys_url both name the clients' keys; set one of them"
    } else if (has_file || has_url) == s.client_jwt_audience.is_empty() {
        "security.client_jwt_key_file (or client_jwt_keys_url) and client_jwt_audience go together, so that tokens for \
         another cluster do not count here; set both or neither"
    } else if has_url && !is_safe_url(&s.client_jwt_keys_url) {
        "security.client_jwt_keys_url must be an https URL without a user's name; http works for this machine only"
    } else if !has_url && !s.client_jwt_keys_ca_file.is_empty() {
        "security.client_jwt_keys_ca_file would not be used; set client_jwt_keys_url, or leave it out"
    } else if !has_file && !has_url && !s.client_jwt_issuer.is_empty() {
        "security.client_jwt_issuer would not be used; set client_jwt_key_file or client_jwt_keys_url, or leave it out"
    } else if !s.client_jwt_key_file.is_empty() && s.client_jwt_key_file == s.jwt_key_file {
        "security.client_jwt_key_file is security.jwt_key_file: whoever signs players' tokens could sign an \
         operator's; give clients a key of their own"
    } else if s.client_cert_file.is_empty() != s.client_key_file.is_empty() {
        "security.client_cert_file and client_key_file go together; set both or neither"
    } else if s.client_plaintext && !s.client_cert_file.is_empty() && n.client_webtransport_listen.is_empty()
    {
        "security.client_plaintext is true, so security.client_cert_file would not be used; leave one of them out"
    } else {
        return Ok(());
    };
    refuse(rule.into())
}

/// Requires `https` or loopback: an attacker who changes the keys in transit can log in as any user.
fn is_safe_url(text: &str) -> bool {
    let Ok(url) = text.parse::<http::Uri>() else { return false };
    let Some(authority) = url.authority().filter(|it| !it.as_str().contains('@')) else { return false };
    let is_here = millet_core::address::is_loopback(authority.host());
    url.scheme_str() == Some("https") || url.scheme_str() == Some("http") && is_here
}
