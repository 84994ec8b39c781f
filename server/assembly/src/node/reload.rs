//! Puts a changed settings file in force. `files` polls it, and `millet_world::config::reload` decides what changes.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures::FutureExt as _;
use millet_core::world::Threads;
use millet_edge::listen::Gateway;
use millet_runtime::Runtime;
use millet_world::{
    config::{
        Config, NodeSettings,
        reload::{Changes, Reload},
    },
    file_status::AwaitingRestart,
};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    clients,
    files::Polled,
    hosting::runtime_limits,
    offers::{self, Amendments, Selectors},
    parts::Assembly,
    stores::Member,
};

/// The parts of a node whose settings can change.
struct Reloader {
    reload: Reload,
    runtime: Weak<Runtime>,
    gateway: Option<Weak<Gateway>>,
    member: Option<Weak<Member>>,
    threads: Arc<dyn Threads>,
    /// The program's own, which counts while `node.turn_limit_ms` is 0.
    turn_limit: Duration,
    selectors: Selectors,
    relabel_count: u32,
    amendments: watch::Sender<Amendments>,
    in_force: watch::Sender<Config>,
}

/// Returns the settings files to poll, and the settings in force from now on.
pub(super) fn start(node: &Assembly<'_>, turn_limit: Duration) -> (Vec<Polled>, watch::Receiver<Config>) {
    let &Assembly { world, config, stores, parts, stop, .. } = node;
    let (in_force, settings) = watch::channel(config.clone());
    let Some(reload) = Reload::of(config) else { return (Vec::new(), settings) };
    let (amendments, wanted) = watch::channel(Amendments::new());
    let publishing = offers::publish(Arc::downgrade(&parts.directory), wanted, stores.labeller(world));
    world.io.spawn("offers", Box::pin(stop.clone().run_until_cancelled_owned(publishing).map(drop)));
    let files = Vec::from_iter(reload.files().map(|(n, path, text)| (n, path.to_owned(), text.to_owned())));
    let reloader = Arc::new(Mutex::new(Reloader {
        reload,
        runtime: Arc::downgrade(&parts.runtime),
        gateway: parts.clients.as_ref().map(|clients| Arc::downgrade(&clients.gateway)),
        member: stores.member().map(Arc::downgrade),
        threads: world.threads.clone(),
        turn_limit,
        selectors: parts.selectors.clone(),
        relabel_count: 0,
        amendments,
        in_force,
    }));
    let polled = files.into_iter().map(|(number, path, text)| {
        let reloader = reloader.clone();
        Polled::of_settings(path, &text, Box::new(move |text: &str| reloader.lock().accept(number, text)))
    });
    (polled.collect(), settings)
}

impl Reloader {
    fn accept(&mut self, number: usize, text: &str) -> Result<(), String> {
        let Some(runtime) = self.runtime.upgrade() else { return Ok(()) };
        let relabel = |next: &NodeSettings| {
            let labels = next.all_labels();
            self.selectors.check(runtime.labels(), &labels)?;
            runtime.set_labels(&labels)?;
            self.relabel_count += 1;
            Ok(())
        };
        let Changes { mut applied, waiting, overridden } = self.reload.accept(number, text, relabel)?;
        let config = self.reload.in_force();
        self.apply(&runtime, &config.node);
        if let Some(at) = applied.iter().position(|(key, _)| *key == "node.log_filter")
            && let Err(why) = set_log_filter(&config.node.log_filter)
        {
            tracing::warn!(key = applied.remove(at).0, why, "a changed setting has no effect");
        }
        for (key, value) in applied {
            tracing::info!(key, %value, "a changed setting is in force");
        }
        for key in overridden {
            let why = "the environment or the program overrides it";
            tracing::warn!(key, why, "a changed setting has no effect");
        }
        for (key, why) in &waiting {
            tracing::warn!(key, why, "a changed setting needs a restart, and keeps its old value until then");
        }
        if let Some(keys) = runtime.resource::<AwaitingRestart>() {
            keys.set(waiting.iter().map(|(key, _)| *key).collect());
        }
        self.in_force.send_replace(config.clone());
        Ok(())
    }

    fn apply(&self, runtime: &Arc<Runtime>, node: &NodeSettings) {
        runtime.set_limits(runtime_limits(node, &self.threads, self.turn_limit));
        if let Some(gateway) = self.gateway.as_ref().and_then(Weak::upgrade) {
            gateway.set_limits(&clients::settings(node));
        }
        if let Some(member) = self.member.as_ref().and_then(Weak::upgrade) {
            member.set_state_quota(node.state_quota_bytes);
        }
        self.amendments.send_replace(self.selectors.amendments(node, self.relabel_count));
    }
}

#[cfg(feature = "logs")]
fn set_log_filter(setting: &str) -> Result<(), String> {
    crate::logs::set_filter(setting)
}

#[cfg(not(feature = "logs"))]
fn set_log_filter(_: &str) -> Result<(), String> {
    Err("the program is built without the feature `logs`".into())
}
