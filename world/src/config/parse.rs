//! Parses the file and the environment into settings. Errors name the line or the variable.

use std::{collections::BTreeMap, net::IpAddr};

use toml::de::{DeTable, DeValue};

use super::{
    ClusterSettings, Config, SecuritySettings,
    names::{POD_IP, POD_ZONE, PREFIX, SECTIONS, distance, section},
    settings::Section,
    strays,
};

/// Why settings were refused.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read {file}: {why}")]
    Unreadable {
        /// The path of the settings file.
        file: String,
        /// The I/O error.
        why: String,
    },
    /// The file is not TOML.
    #[error("{at}: {why}")]
    Syntax {
        /// Where the error is, as `file:line`.
        at: String,
        /// The parser's message.
        why: String,
    },
    /// No such key.
    #[error("{at}: unknown key {key}; did you mean {nearest}?")]
    UnknownKey {
        /// `file:line`, or the environment variable.
        at: String,
        /// The unknown key, as it was written.
        key: String,
        /// The known key that looks most like it.
        nearest: String,
    },
    /// A value of the wrong kind.
    #[error("{at}: {key} {why}")]
    BadValue {
        /// `file:line`, or the environment variable.
        at: String,
        /// The key whose value is wrong.
        key: String,
        /// The expected and the actual value.
        why: String,
    },
    /// Settings contradict each other.
    #[error("{rule}")]
    Contradiction {
        /// The rule, with the numbers.
        rule: String,
    },
}

/// Where each setting was set last: `file:line`, or the environment variable.
pub(super) type Locations = BTreeMap<String, String>;

pub(super) fn file(
    config: &mut Config,
    name: &str,
    text: &str,
    locations: &mut Locations,
) -> Result<(), ConfigError> {
    let at = |byte: usize| {
        let line = 1 + text.as_bytes().iter().take(byte).filter(|b| **b == b'\n').count();
        format!("{name}:{line}")
    };
    let table = DeTable::parse(text).map_err(|e| {
        let start = e.span().map_or(0, |s| s.start);
        let why = match text.get(start..).and_then(|rest| rest.chars().next()) {
            Some('“' | '”' | '„' | '‘' | '’') => {
                "has curly quotes; write straight ones: \"".to_owned()
            }
            _ => e.message().to_owned(),
        };
        ConfigError::Syntax { at: at(start), why }
    })?;
    for (section, value) in table.get_ref() {
        let section_at = at(section.span().start);
        let section = section.get_ref().as_ref();
        if !SECTIONS.contains(&section) {
            let key = section.to_owned();
            let home = Config::reference().into_iter().find(|known| known.key == section);
            if let Some(home) = home.filter(|_| !matches!(value.get_ref(), DeValue::Table(_))) {
                let nearest = format!("{section} below [{}]", home.section);
                return Err(ConfigError::UnknownKey { at: section_at, key, nearest });
            }
            return Err(unknown(section_at, key, SECTIONS.into_iter().map(|s| format!("[{s}]"))));
        }
        let DeValue::Table(keys) = value.get_ref() else {
            let why = format!("must be a section; write [{section}]");
            return Err(ConfigError::BadValue { at: section_at, key: section.to_owned(), why });
        };
        for (key, value) in keys {
            let key_at = at(key.span().start);
            let key = key.get_ref().as_ref();
            locations.insert(format!("{section}.{key}"), key_at.clone());
            set(config, section, key, key_at, |s| s.set_toml(key, value.get_ref()))?;
        }
    }
    Ok(())
}

pub(super) fn environment(
    config: &mut Config,
    env: impl IntoIterator<Item = (String, String)>,
    locations: &mut Locations,
) -> Result<(), ConfigError> {
    let (mut pod_ip, mut pod_zone) = (None, None);
    for (variable, text) in env {
        if variable == POD_IP || variable == POD_ZONE {
            let of_pod = if variable == POD_IP { &mut pod_ip } else { &mut pod_zone };
            *of_pod = Some(text.trim().to_owned()).filter(|text| !text.is_empty());
            continue;
        }
        let Some(rest) = variable.strip_prefix(PREFIX).map(str::to_ascii_lowercase) else { continue };
        // Other variables of ours (MILLET_LOG, …) are not settings.
        let Some((section, key)) = section(&rest) else { continue };
        if strays::is_service_link(key, &text) {
            continue;
        }
        locations.insert(format!("{section}.{key}"), variable.clone());
        set(config, section, key, variable.clone(), |s| s.set_env(key, &text))?;
    }
    if let Some(ip) = pod_ip.filter(|_| config.node.peer_address.trim().is_empty()) {
        if ip.parse::<IpAddr>().is_err() {
            let why = format!("wants an IP address, not {ip:?}; leave {POD_IP} out if there is none");
            return Err(ConfigError::BadValue { at: POD_IP.into(), key: "node.peer_address".into(), why });
        }
        config.node.peer_address = ip;
    }
    if let Some(zone) = pod_zone.filter(|_| config.node.zone_name().is_none()) {
        locations.insert("node.zone".into(), POD_ZONE.into());
        config.node.zone = zone;
    }
    Ok(())
}

/// Whether a variable may be a setting.
pub(super) fn is_setting(variable: &str) -> bool {
    [POD_IP, POD_ZONE].contains(&variable)
        || variable.strip_prefix(PREFIX).is_some_and(|rest| section(&rest.to_ascii_lowercase()).is_some())
}

fn set(
    config: &mut Config,
    section: &str,
    key: &str,
    at: String,
    apply: impl FnOnce(&mut dyn Section) -> Result<(), String>,
) -> Result<(), ConfigError> {
    let of: &mut dyn Section = match section {
        ClusterSettings::SECTION => &mut config.cluster,
        SecuritySettings::SECTION => &mut config.security,
        _ => &mut config.node,
    };
    let (names, full) = (of.names(), format!("{section}.{key}"));
    if !names.contains(&key) {
        return Err(unknown(at, full, names.iter().map(|n| format!("{section}.{n}"))));
    }
    apply(of).map_err(|why| ConfigError::BadValue { at, key: full, why })
}

fn unknown(at: String, key: String, known: impl Iterator<Item = String>) -> ConfigError {
    let nearest = known.min_by_key(|k| distance(&key, k)).unwrap_or_default();
    ConfigError::UnknownKey { at, key, nearest }
}

/// A setting with an invalid value.
pub(super) struct InvalidValue {
    /// The full key, such as `node.members`.
    pub(super) key: &'static str,
    /// The rest of a sentence that begins with the key.
    pub(super) why: String,
}

pub(super) type Checked = Result<(), InvalidValue>;
