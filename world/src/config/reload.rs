//! Decides what a changed settings file changes in a running node. Pure: the assembly polls the files, and acts.
//!
//! A text is accepted whole or not at all. Of an accepted one, the keys in [`RELOADED`] take effect, and the others wait
//! for a restart. The environment overrides the files as it does at the start, and so does a value that the program has
//! set after `Config::load`.

use std::path::Path;

use super::{Config, NodeSettings, parse, settings::Setting, source::Source};

macro_rules! reloaded {
    ($($key:ident),+ $(,)?) => {
        /// The settings that change without a restart. A test compares them with the manual and the chart.
        pub const RELOADED: &[&str] = &[$(concat!("node.", stringify!($key))),+];

        /// Copies one of [`RELOADED`], and returns its value as TOML.
        fn copy(key: &str, from: &NodeSettings, to: &mut NodeSettings) -> String {
            $(if key == concat!("node.", stringify!($key)) {
                to.$key.clone_from(&from.$key);
                return Setting::to_toml(&to.$key);
            })+
            String::new()
        }
    };
}

reloaded!(
    labels,
    weight,
    max_activations,
    max_memory_bytes,
    max_mailbox_bytes,
    slow_turn_ms,
    turn_limit_ms,
    rebalance,
    rebalance_moves_per_second,
    state_quota_bytes,
    log_filter,
    client_connections,
    client_packets_per_second,
    client_pending_per_address,
    client_failures_per_second,
);

/// The settings of a running node that has read them from files.
pub struct Reload {
    source: Source,
    /// What the files and the environment said at the start.
    loaded: Config,
    /// The keys that the program has changed after that.
    programmed: Vec<&'static str>,
    in_force: Config,
}

/// What an accepted text has changed.
#[derive(PartialEq, Eq, Debug, Default)]
pub struct Changes {
    /// The keys that have a new value now, with that value.
    pub applied: Vec<(&'static str, String)>,
    /// All keys that a restart would change, each with the reason why it waits.
    pub waiting: Vec<(&'static str, String)>,
    /// The keys that have changed in the file, but which the environment or the program sets.
    pub overridden: Vec<&'static str>,
}

impl Reload {
    /// `None` if these settings come from no file that can be read again.
    pub fn of(config: &Config) -> Option<Self> {
        let source = config.node.source.clone();
        source.files.iter().find(|file| file.path.is_some())?;
        let loaded = Config::layered(source.texts(), source.env.clone()).ok()?;
        Some(Self { programmed: differences(&loaded, config), source, loaded, in_force: config.clone() })
    }

    /// The files to poll: each one's number, its path, and the text that was last accepted.
    pub fn files(&self) -> impl Iterator<Item = (usize, &Path, &str)> {
        let files = self.source.files.iter().enumerate();
        files.filter_map(|(number, file)| Some((number, file.path.as_deref()?, &*file.text)))
    }

    /// The settings in force.
    pub fn in_force(&self) -> &Config {
        &self.in_force
    }

    /// Takes a file's new text. `relabel` gets the settings if their labels are new; it puts those in force, or says why
    /// that needs a restart.
    ///
    /// # Errors
    /// Why the text is refused. Nothing has changed then.
    pub fn accept(
        &mut self,
        number: usize,
        text: &str,
        relabel: impl FnOnce(&NodeSettings) -> Result<(), String>,
    ) -> Result<Changes, String> {
        let mut source = self.source.clone();
        check_whole(&std::mem::replace(&mut source.files[number].text, text.to_owned()), text)?;
        let next = Config::layered(source.texts(), source.env.clone()).map_err(|e| e.to_string())?;
        let (written_before, written) = (written(&self.source), written(&source));
        self.source = source;

        let set_elsewhere = [differences(&written, &next), self.programmed.clone()].concat();
        let mut changes =
            Changes { overridden: differences(&written_before, &written), ..Changes::default() };
        changes.overridden.retain(|key| set_elsewhere.contains(key));
        let mut keys = differences(&self.in_force, &next);
        keys.retain(|key| !self.programmed.contains(key));
        let mut labelled = keys.contains(&"node.labels").then(|| self.relabel(&next.node, relabel));
        for key in keys {
            let verdict = match key {
                "node.labels" => labelled.take().unwrap_or(Ok(())),
                _ if RELOADED.contains(&key) => Ok(()),
                _ => Err("it is read only at the start".to_owned()),
            };
            match verdict {
                Ok(()) => changes.applied.push((key, copy(key, &next.node, &mut self.in_force.node))),
                Err(why) => changes.waiting.push((key, why)),
            }
        }
        Ok(changes)
    }

    fn relabel(
        &self,
        next: &NodeSettings,
        relabel: impl FnOnce(&NodeSettings) -> Result<(), String>,
    ) -> Result<(), String> {
        if next.zone_name() != self.loaded.node.zone_name() {
            return Err("the node's zone would change".into());
        }
        relabel(&NodeSettings { labels: next.labels.clone(), ..self.in_force.node.clone() })
    }
}

/// Refuses a text whose writer seems to have stopped early. Such a text is often valid: `weight = 200` begins with
/// `weight = 2`, and an empty file would reset every setting.
fn check_whole(before: &str, text: &str) -> Result<(), String> {
    if text.trim().is_empty() && !before.trim().is_empty() {
        return Err("it is empty, so it may be half written; write `[node]` to get the defaults".into());
    }
    if before.ends_with('\n') && !text.ends_with('\n') {
        return Err("its last line has no line end, so it may be half written; end that line".into());
    }
    Ok(())
}

/// What the files alone say.
fn written(source: &Source) -> Config {
    let mut config = Config::default();
    for (name, text) in source.texts() {
        let _parsed_before = parse::file(&mut config, name, text, &mut parse::Locations::new());
    }
    config
}

fn differences(a: &Config, b: &Config) -> Vec<&'static str> {
    [a.cluster.differences(&b.cluster), a.node.differences(&b.node), a.security.differences(&b.security)]
        .concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::source::SettingsFile;

    fn reload(text: &str, env: &[(&str, &str)], program: fn(&mut NodeSettings)) -> Reload {
        let file = SettingsFile { name: "m.toml".into(), path: Some("m.toml".into()), text: text.into() };
        let env = env.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        let mut config = Config::of_source(Source { files: vec![file], env }).expect("valid");
        program(&mut config.node);
        Reload::of(&config).expect("a file")
    }

    fn keys(all: &[(&'static str, String)]) -> Vec<&'static str> {
        all.iter().map(|(key, _)| *key).collect()
    }

    #[test]
    fn a_reload_applies_some_keys_and_the_others_wait_until_they_are_taken_back() {
        let mut reload = reload("[node]\nweight = 5\n", &[], |_| {});
        let changes = reload.accept(0, "[node]\nname = 'b'\nslow_turn_ms = 7\n", |_| Ok(())).unwrap();
        assert_eq!(
            changes.applied,
            [("node.weight", "100".to_owned()), ("node.slow_turn_ms", "7".to_owned())]
        );
        assert_eq!((keys(&changes.waiting), &*reload.in_force().node.name), (vec!["node.name"], ""));
        assert_eq!(reload.accept(0, "[node]\nslow_turn_ms = 7\n", |_| Ok(())), Ok(Changes::default()));
    }

    #[test]
    fn the_environment_and_the_program_override_a_reload() {
        let mut reload = reload("[node]\n", &[("MILLET_NODE_WEIGHT", "7")], |node| node.slow_turn_ms = 3);
        let changes = reload.accept(0, "[node]\nweight = 9\nslow_turn_ms = 4\n", |_| Ok(())).unwrap();
        assert_eq!(
            changes,
            Changes { overridden: vec!["node.weight", "node.slow_turn_ms"], ..Changes::default() }
        );
        assert_eq!((reload.in_force().node.weight, reload.in_force().node.slow_turn_ms), (7, 3));
    }

    #[test]
    fn a_bad_or_cut_text_reloads_nothing() {
        let mut reload = reload("[node]\nweight = 200\n", &[], |_| {});
        let before = reload.in_force().clone();
        for (text, why) in [
            ("", "is empty"),
            ("[node]\nweight = 2", "no line end"),
            ("[node]\nslow_turn_ms = 1\nweight = 0\n", "m.toml:3: node.weight"),
            ("[node]\nlog_filter = 'inof'\n", "node.log_filter"),
            ("[node]\nlog_filter = 'info,a b=warn'\n", "node.log_filter"),
        ] {
            let said = reload.accept(0, text, |_| Ok(())).unwrap_err();
            assert!(said.contains(why) && *reload.in_force() == before, "{said}");
        }
    }

    #[test]
    fn labels_that_cannot_reload_wait_alone() {
        let mut reload = reload("[node]\nlabels = ['zone=a']\n", &[], |_| {});
        for (labels, verdict) in [("'zone=b'", Ok(())), ("'zone=a', 'gpu='", Err("no".to_owned()))] {
            let changes =
                reload.accept(0, &format!("[node]\nlabels = [{labels}]\nweight = 5\n"), |_| verdict);
            assert_eq!(keys(&changes.unwrap().waiting), ["node.labels"]);
            assert_eq!(reload.in_force().node.labels, ["zone=a"]);
        }
        assert_eq!(reload.in_force().node.weight, 5);
    }
}
