//! `MILLET_` variables that are not settings: typing errors, the tools' variables, and Kubernetes service links.

use super::{Config, names};

/// Valid variables without a section whose names equal a setting's key.
const OTHERS: [&str; 2] = ["ca_file", "log"];
/// The largest edit distance that counts as a typing error.
const TYPING_ERRORS: usize = 2;

/// Suggests the correct name for each variable that looks like a misspelled setting.
pub(super) fn find(names: impl Iterator<Item = String>) -> Vec<String> {
    let keys = Config::reference();
    let said = |name: String| {
        let rest = name.strip_prefix(names::PREFIX)?.to_ascii_lowercase();
        if names::section(&rest).is_some() || OTHERS.contains(&rest.as_str()) || name == names::POD_ZONE {
            return None;
        }
        let meant = keys.iter().find(|known| known.key == rest).or_else(|| {
            let far = |key: &&super::KeyDoc| names::distance(&rest, &format!("{}_{}", key.section, key.key));
            keys.iter().min_by_key(far).filter(|key| far(key) <= TYPING_ERRORS)
        })?;
        let (section, key) = (meant.section.to_uppercase(), meant.key.to_uppercase());
        Some(format!("{name} sets nothing; did you mean {}{section}_{key}?", names::PREFIX))
    };
    names.filter_map(said).collect()
}

/// Whether Kubernetes or Docker sets this variable for a service: `NAME_SERVICE_HOST`, `NAME_SERVICE_PORT[_PORTNAME]`,
/// `NAME_PORT` with a URL, `NAME_PORT_7400_TCP[_ADDR|_PORT|_PROTO]`. `name` is lower case, without prefix and section.
pub(super) fn is_service_link(name: &str, value: &str) -> bool {
    let name = format!("_{name}");
    let is_port = |rest: &str| {
        let mut words = rest.split('_');
        words.next().is_some_and(|port| port.parse::<u16>().is_ok())
            && words.next().is_some_and(|kind| matches!(kind, "tcp" | "udp" | "sctp"))
    };
    name.ends_with("_service_host")
        || name.ends_with("_service_port")
        || name.contains("_service_port_")
        || (name.ends_with("_port") && value.contains("://"))
        || name.match_indices("_port_").any(|(at, word)| is_port(&name[at + word.len()..]))
}
