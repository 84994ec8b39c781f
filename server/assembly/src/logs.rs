//! Where a node's log goes: to standard error, as text for people or as JSON for collectors, filtered by
//! `MILLET_LOG` in the syntax of `RUST_LOG`, or else by `node.log_filter`. And where spans of turns go, in builds with the feature `otlp`.
//! Programs with a subscriber of their own do not need this.

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io::IsTerminal as _,
    sync::OnceLock,
};

use millet_world::{World, config::Config};
#[cfg(feature = "otlp")]
use tracing_subscriber::filter::{LevelFilter, filter_fn};
use tracing_subscriber::{
    EnvFilter, Layer, Registry, fmt::MakeWriter, layer::SubscriberExt as _, reload,
    util::SubscriberInitExt as _,
};

/// What is logged unless `MILLET_LOG` says otherwise: openraft reports elections as warnings, and each request that
/// is under way when a member stops as an error. A member whose Raft fails says so itself.
const DEFAULT: &str = "info,openraft=error,openraft::raft::raft_inner=off,openraft::raft::stream_append=off";

/// Public paths and released packages that a filter may name, each with the log target of its code.
const TARGETS: &[(&str, &str)] = &[
    ("millet::adapters", "millet_assembly::adapters"),
    ("millet::adapters::access", "millet_ports::security::access"),
    ("millet::adapters::admin", "millet_admin::service"),
    ("millet::adapters::http", "millet_admin::http"),
    ("millet::adapters::listen", "millet_ports::listen"),
    ("millet::adapters::peer", "millet_ports::peer"),
    ("millet::config", "millet_world::config"),
    ("millet::launcher", "millet_assembly::launcher"),
    ("millet::logs", "millet_assembly::logs"),
    ("millet::metrics", "millet_admin::metrics"),
    ("millet::node", "millet_assembly::node"),
    ("millet::security", "millet_ports::security"),
    ("millet::world", "millet_world"),
    ("millet_config", "millet_world::config"),
    ("millet_counters", "millet_system_grains::counters"),
    ("millet_data", "millet_system_grains::data"),
    ("millet_edge_grains", "millet_system_grains::players"),
    ("millet_gateway", "millet_ports::api"),
    ("millet_gateway", "millet_ports::grpc"),
    ("millet_grpc", "millet_ports::grpc"),
    ("millet_hooks", "millet_runtime::hooks"),
    ("millet_inboxes", "millet_commit::sweeps"),
    ("millet_jobs", "millet_system_grains::jobs"),
    ("millet_listen", "millet_ports::listen"),
    ("millet_metrics", "millet_runtime::metrics"),
    ("millet_outbox", "millet_system_grains::outbox"),
    ("millet_peer", "millet_ports::peer"),
    ("millet_push", "millet_system_grains::push"),
    ("millet_reminders", "millet_system_grains::reminders"),
    ("millet_runtime::state", "millet_commit::fields"),
    ("millet_security", "millet_ports::security"),
    ("millet_state::engine", "millet_store::engine"),
    ("millet_state::state", "millet_store::state"),
    ("millet_table", "millet_commit::fields"),
    ("millet_topics", "millet_system_grains::topics"),
    ("millet_views", "millet_system_grains::views"),
    ("millet_webtransport", "millet_ports::webtransport"),
];

type Boxed = Box<dyn Layer<Registry> + Send + Sync>;
type FilterHandle = reload::Handle<EnvFilter, Registry>;

/// Changes the filter of the log that [`start`] has begun. It is a static because a process has one log.
static FILTER: OnceLock<FilterHandle> = OnceLock::new();

/// What logs and traces; see [`start`].
#[derive(Default)]
#[must_use = "spans are exported once this serves"]
pub struct Logging {
    #[cfg(feature = "otlp")]
    exporter: Option<crate::adapters::otlp::Exporter>,
}

/// Starts to log as `node.log` says, on standard error, with colours where that is a terminal. Spans go to `node.otlp_endpoint`, if there is one,
/// once [`Logging::serve`] runs. The first call in a process counts.
///
/// Panics become lines of this log. A program that wants a panic hook of its own sets it afterwards.
pub fn start(config: &Config) -> Logging {
    let filter = filter_of_variable().unwrap_or_else(|| filter_of_setting(&config.node.log_filter));
    let is_colourful =
        std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|v| v.is_empty());
    let (lines, handle) = filtered_lines(&config.node.log, std::io::stderr, is_colourful, filter);
    let (logging, spans) = spans(config);
    let layers: Vec<Boxed> = std::iter::once(lines).chain(spans).collect();
    // An error says that the program logs already.
    if tracing_subscriber::registry().with(layers).try_init().is_ok() {
        FILTER.get_or_init(|| handle);
        log_panics();
    }
    logging
}

/// Puts a new `node.log_filter` in force. The error says why it has no effect.
pub(crate) fn set_filter(setting: &str) -> Result<(), String> {
    let handle = FILTER.get().ok_or("the program has not started its log with millet::logs::start")?;
    if filter_of_variable().is_some() {
        return Err("MILLET_LOG overrides it".into());
    }
    handle.reload(filter_of_setting(setting)).map_err(|e| e.to_string())
}

fn filter_of_variable() -> Option<EnvFilter> {
    std::env::var("MILLET_LOG").ok().and_then(|text| EnvFilter::try_new(with_targets(&text)).ok())
}

/// The setting adds to [`DEFAULT`], so that `debug` does not turn on openraft's many lines.
fn filter_of_setting(setting: &str) -> EnvFilter {
    match setting {
        "" => DEFAULT.into(),
        _ => format!("{DEFAULT},{}", with_targets(setting)).into(),
    }
}

/// Repeats each directive for the [`TARGETS`] that it covers. Of two for one target, the filter takes the later.
fn with_targets(filter: &str) -> String {
    let directives = filter.split(',').map(|text| text.split_at(text.find(['=', '[']).unwrap_or(text.len())));
    let mut named: Vec<_> = directives.filter(|(name, _)| name.len() > "millet_".len()).collect();
    named.sort_by_key(|(name, _)| name.len());
    let added = named.iter().flat_map(|(name, level)| {
        TARGETS.iter().filter_map(move |(path, target)| {
            let below = name.strip_prefix(path).or(path.starts_with(name).then_some(""))?;
            Some(format!("{target}{below}{level},"))
        })
    });
    added.collect::<String>() + filter
}

/// Rust's own hook prints the message as it is. It may hold a user's text, with line ends and terminal codes.
fn log_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let (text, at) =
            (panic.payload_as_str().unwrap_or_default(), panic.location().map(ToString::to_string));
        let (at, trace) = (at.unwrap_or_default(), Backtrace::capture());
        let trace = (trace.status() == BacktraceStatus::Captured).then(|| trace.to_string());
        if tracing::enabled!(tracing::Level::ERROR) {
            tracing::error!(panic = text, backtrace = trace, "a thread panicked at {at}");
        } else {
            eprintln!("a thread panicked at {at}: {text:?}");
        }
    }));
}

fn filtered_lines<W>(format: &str, to: W, is_colourful: bool, filter: EnvFilter) -> (Boxed, FilterHandle)
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let lines = tracing_subscriber::fmt::layer().with_writer(to).with_ansi(is_colourful);
    let (filter, handle) = reload::Layer::new(filter);
    match format {
        "json" => (lines.json().flatten_event(true).with_filter(filter).boxed(), handle),
        _ => (lines.with_filter(filter).boxed(), handle),
    }
}

#[cfg(feature = "otlp")]
fn spans(config: &Config) -> (Logging, Option<Boxed>) {
    if config.node.otlp_endpoint.is_empty() {
        return (Logging::default(), None);
    }
    // As every program that sends spans has it.
    let service = std::env::var("OTEL_SERVICE_NAME").ok().filter(|name| !name.is_empty());
    let cluster = Some(&config.cluster.id).filter(|id| !id.is_empty()).cloned();
    let service = service.or(cluster).unwrap_or_else(|| "millet".to_owned());
    let node = &config.node;
    let (layer, exporter) = crate::adapters::otlp::export(&node.otlp_endpoint, &node.name);
    let exporter = exporter.for_service(&service);
    // Without a filter of its own, this layer would turn on every span and event of the process.
    let turns = filter_fn(|metadata| metadata.target() == millet_runtime::TURN_TARGET);
    let layer = layer.with_filter(turns.with_max_level_hint(LevelFilter::INFO));
    (Logging { exporter: Some(exporter) }, Some(layer.boxed()))
}

#[cfg(not(feature = "otlp"))]
fn spans(_: &Config) -> (Logging, Option<Boxed>) {
    (Logging::default(), None)
}

impl Logging {
    /// Exports what is to be exported, on this world's tasks and connections.
    pub fn serve(self, world: &World) {
        #[cfg(feature = "otlp")]
        if let Some(exporter) = self.exporter {
            world.io.spawn("otlp export", Box::pin(exporter.run(world.net.clone())));
        }
        #[cfg(not(feature = "otlp"))]
        let _ = world;
    }
}

#[cfg(test)]
mod tests {
    use std::{io, sync::Arc};

    use parking_lot::Mutex;

    use super::*;

    /// Which lines are on is kept once for all subscribers of a process, and is wrong for either of two while they
    /// begin or end at the same time.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

    fn lines<W>(format: &str, to: W, is_colourful: bool, filter: EnvFilter) -> Boxed
    where
        W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
    {
        filtered_lines(format, to, is_colourful, filter).0
    }

    fn with(layers: Vec<Boxed>, work: impl FnOnce()) {
        let _alone = ONE_AT_A_TIME.lock();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layers), work);
    }

    /// What was logged.
    #[derive(Clone, Default)]
    struct Page(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Page {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().extend_from_slice(bytes);
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn logged(format: &str, filter: &str) -> String {
        let page = Page::default();
        let to = page.clone();
        let layer = lines(format, move || to.clone(), false, filter.into());
        with(vec![layer], || {
            let _turn = tracing::info_span!("turn", grain = "t.T/7").entered();
            tracing::warn!(node = 12, "said \"so\"\n");
            tracing::debug!("not asked for");
        });
        let bytes = page.0.lock().clone();
        String::from_utf8(bytes).expect("text")
    }

    #[test]
    fn a_filter_may_name_code_by_its_public_path() {
        let filter = with_targets("warn,millet::adapters::peer=debug,millet::adapters=off").into();
        with(vec![lines("text", io::sink, false, filter)], || {
            assert!(tracing::enabled!(target: "millet_ports::peer::lane", tracing::Level::DEBUG));
            assert!(!tracing::enabled!(target: "millet_ports::listen", tracing::Level::WARN));
            assert!(tracing::enabled!(target: "millet_world", tracing::Level::WARN));
        });
    }

    #[test]
    fn a_filter_may_name_code_by_its_released_package() {
        let filter = with_targets("warn,millet_reminders::page=debug,millet_state=off").into();
        with(vec![lines("text", io::sink, false, filter)], || {
            assert!(
                tracing::enabled!(target: "millet_system_grains::reminders::page", tracing::Level::DEBUG)
            );
            assert!(!tracing::enabled!(target: "millet_system_grains::topics", tracing::Level::DEBUG));
            assert!(!tracing::enabled!(target: "millet_store::engine::redb", tracing::Level::WARN));
        });
    }

    #[test]
    fn a_log_is_lines_for_people_or_an_object_a_line_for_collectors() {
        let text = logged("text", "info");
        assert!(!text.contains('\u{1b}'), "colours are for terminals: {text:?}");
        assert!(text.contains("WARN") && text.contains("t.T/7") && text.contains("said \"so\""), "{text}");
        let json = logged("json", "info");
        assert_eq!(json.lines().count(), 1, "{json}");
        let line: serde_json::Value = serde_json::from_str(&json).expect("one object");
        assert_eq!((&line["level"], &line["node"]), (&"WARN".into(), &12.into()), "{json}");
        assert_eq!(line["message"], "said \"so\"\n", "{json}");
        assert_eq!(line["span"]["grain"], "t.T/7", "{json}");
        assert_eq!(logged("json", "error"), "", "filtered");
    }

    #[test]
    fn a_panic_with_a_users_text_is_one_line_of_the_log() {
        if millet_testkit::ran_in_own_process() {
            return;
        }
        let logged = ["text", "json"].map(|format| {
            let page = Page::default();
            let to = page.clone();
            log_panics();
            with(vec![lines(format, move || to.clone(), false, "info".into())], || {
                let _panicked = std::panic::catch_unwind(|| panic!("no item {}", "x\nERROR forged\u{1b}[2J"));
            });
            drop(std::panic::take_hook());
            String::from_utf8(page.0.lock().clone()).expect("text")
        });
        for text in logged {
            assert!(text.contains("forged") && text.contains("logs.rs"), "{text}");
            assert!(text.lines().count() == 1 && !text.contains('\u{1b}'), "{text}");
        }
    }

    #[cfg(feature = "otlp")]
    #[test]
    fn exporting_spans_of_turns_turns_nothing_else_on() {
        let mut config = Config::default();
        config.node.otlp_endpoint = "127.0.0.1:1".into();
        let (_logging, spans) = spans(&config);
        let lines = lines("text", io::sink, false, "warn".into());
        let layers: Vec<Boxed> = std::iter::once(lines).chain(spans).collect();
        with(layers, || {
            assert!(tracing::enabled!(target: millet_runtime::TURN_TARGET, tracing::Level::INFO));
            assert!(tracing::enabled!(target: "other", tracing::Level::WARN), "logged");
            assert!(!tracing::enabled!(target: "other", tracing::Level::INFO));
            assert!(!tracing::enabled!(target: "other", tracing::Level::TRACE));
        });
    }
}
