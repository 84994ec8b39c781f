//! Validates the values of single settings.

use std::path::Path;

use millet_core::{Address, labels, weight, zone};

use super::{
    Config, NodeSettings,
    parse::{Checked, InvalidValue},
    ports::PortId,
};
use crate::config::rights::Level;

impl NodeSettings {
    /// The labels of `node.labels` and `node.zone`. Settings that have not passed their check may give none.
    #[doc(hidden)]
    pub fn all_labels(&self) -> labels::Labels {
        let mut all = labels::parse(&self.labels).unwrap_or_default();
        all.extend((!self.zone.is_empty()).then(|| (zone::LABEL.into(), self.zone.clone())));
        all
    }

    /// The node's zone, if it has one.
    #[doc(hidden)]
    pub fn zone_name(&self) -> Option<String> {
        self.all_labels().remove(zone::LABEL).filter(|zone| !zone.is_empty())
    }
}

fn zones(config: &Config) -> Checked {
    let node = &config.node;
    for (key, name) in [("node.zone", &node.zone), ("cluster.leader_zone", &config.cluster.leader_zone)] {
        labels::check(zone::LABEL, Some(name))
            .map_err(|why| InvalidValue { key, why: format!("is wrong: {why}") })?;
    }
    let labelled = labels::parse(&node.labels).unwrap_or_default().remove(zone::LABEL);
    match labelled.filter(|label| !node.zone.is_empty() && *label != node.zone) {
        Some(label) => Err(InvalidValue {
            key: "node.zone",
            why: format!("is {:?}, but node.labels has zone={label}; remove one of the two", node.zone),
        }),
        None => Ok(()),
    }
}

/// Checks every setting whose type admits invalid values.
pub(super) fn check(config: &Config) -> Checked {
    let (n, s) = (&config.node, &config.security);
    for row in PortId::ALL.map(PortId::row) {
        row.address(n).map_or(Ok(()), |text| bound(row.listen.key, text))?;
        row.advertised(n).map_or(Ok(()), |(key, text)| dialled(key, text))?;
    }
    if !n.otlp_endpoint.is_empty() {
        dialled("node.otlp_endpoint", &n.otlp_endpoint)?;
    }
    if !n.client_webtransport_listen.is_empty() {
        bound("node.client_webtransport_listen", &n.client_webtransport_listen)?;
    }
    super::clients::check_values(n)?;
    n.members.iter().try_for_each(|member| dialled("node.members", member))?;
    one_of("node.state_engine", &n.state_engine, &["sled", "redb"])?;
    database(n)?;
    one_of("node.rebalance", &n.rebalance, &["off", "on", "dry-run"])?;
    if n.rebalance_moves_per_second == 0 {
        return Err(InvalidValue {
            key: "node.rebalance_moves_per_second",
            why: "is 0; set node.rebalance to \"off\" instead".into(),
        });
    }
    if !(1..=u64::from(weight::MAX)).contains(&n.weight) {
        return Err(InvalidValue {
            key: "node.weight",
            why: format!("is {}; use 1 to {}, or drain the node to empty it", n.weight, weight::MAX),
        });
    }
    labels::parse(&n.labels)
        .map_err(|why| InvalidValue { key: "node.labels", why: format!("is wrong: {why}") })?;
    zones(config)?;
    one_of("node.log", &n.log, &["text", "json"])?;
    log_filter(&n.log_filter)?;
    n.roles.iter().try_for_each(|role| one_of("node.roles", role, &["meta", "worker", "gateway"]))?;
    Level::parse(&n.admin_permission, None)
        .map_err(|why| InvalidValue { key: "node.admin_permission", why: format!("is wrong: {why}") })?;
    for (key, path) in [
        ("node.data_dir", &n.data_dir),
        ("security.ca_file", &s.ca_file),
        ("security.cert_file", &s.cert_file),
        ("security.key_file", &s.key_file),
        ("security.dev_ca_dir", &s.dev_ca_dir),
        ("security.tokens_file", &s.tokens_file),
        ("security.jwt_key_file", &s.jwt_key_file),
        ("security.client_jwt_key_file", &s.client_jwt_key_file),
        ("security.client_jwt_keys_ca_file", &s.client_jwt_keys_ca_file),
        ("security.client_cert_file", &s.client_cert_file),
        ("security.client_key_file", &s.client_key_file),
    ] {
        no_tilde(key, path)?;
    }
    Ok(())
}

/// Stricter than `RUST_LOG`, which takes a misspelled level for a target, and then logs nothing else.
fn log_filter(filter: &str) -> Checked {
    const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
    let is_target = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_:-".contains(c))
    };
    let is_valid = |part: &str| match part.split_once('=') {
        Some((target, level)) => is_target(target) && LEVELS.contains(&level),
        None => LEVELS.contains(&part),
    };
    match filter.split(',').find(|part| !filter.is_empty() && !is_valid(part)) {
        Some(part) => Err(InvalidValue {
            key: "node.log_filter",
            why: format!(
                "has {part:?}; write it like \"info,millet_edge=debug\", with the levels {LEVELS:?}"
            ),
        }),
        None => Ok(()),
    }
}

/// The store checks the rest of the URL when the node starts.
fn database(node: &NodeSettings) -> Checked {
    let url = &node.state_store;
    if !url.is_empty() && url.scheme().is_none() && !url.has_keywords() {
        let why = "is not a PostgreSQL URL; write postgres://USER@HOST/DATABASE, or leave it empty".into();
        return Err(InvalidValue { key: "node.state_store", why });
    }
    for (key, path) in [
        ("node.state_store_password_file", &node.state_store_password_file),
        ("node.state_store_ca_file", &node.state_store_ca_file),
    ] {
        if url.is_empty() && !path.is_empty() {
            let why = "is set, but node.state_store is empty; name the database".into();
            return Err(InvalidValue { key, why });
        }
        no_tilde(key, path)?;
    }
    Ok(())
}

fn bound(key: &'static str, text: &str) -> Checked {
    Address::to_bind(text).map(drop).map_err(|e| InvalidValue { key, why: format!("is wrong: {e}") })
}

fn dialled(key: &'static str, text: &str) -> Checked {
    Address::parse(text).map(drop).map_err(|e| InvalidValue { key, why: format!("is wrong: {e}") })
}

fn one_of(key: &'static str, text: &str, known: &[&str]) -> Checked {
    if known.contains(&text) {
        return Ok(());
    }
    let known: Vec<String> = known.iter().map(|word| format!("{word:?}")).collect();
    Err(InvalidValue { key, why: format!("names {text:?}; it is {}", known.join(" or ")) })
}

/// Refuses an unexpanded `~`, unless that literal path already exists.
fn no_tilde(key: &'static str, path: &str) -> Checked {
    if !(path == "~" || path.starts_with("~/")) || crate::exists(Path::new(path)) {
        return Ok(());
    }
    Err(InvalidValue {
        key,
        why: format!("is {path:?}, and only a shell knows what ~ means; write the whole path"),
    })
}
