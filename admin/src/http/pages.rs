//! The HTTP pages of the admin listener. Responses are built synchronously and never wait for the cluster.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use millet_core::Clock;
use millet_ports::listen::Signs;
use parking_lot::Mutex;

use super::scrape_cache::ScrapeCache;
use crate::{
    metrics::{CONTENT_TYPE, ClientSources, Exposition, Sources},
    service::{Guard, Level},
};

/// Writes the metrics of a part that this crate does not know.
type Show = Box<dyn Fn(&mut Exposition) + Send + Sync>;

/// Serves the probes and the metrics.
pub struct Pages {
    signs: Arc<Signs>,
    clock: Arc<dyn Clock>,
    sources: Sources,
    clients: Option<ClientSources>,
    others: Vec<Show>,
    guard: Guard,
    /// Whether everybody gets the metrics, if no tokens are configured.
    are_metrics_open: bool,
    scrapes: Mutex<ScrapeCache>,
}

/// A page's response, before HTTP encoding.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Answer {
    /// 200, 401, 403, 404, 405 or 503.
    pub status: StatusCode,
    /// Its content type.
    pub content: &'static str,
    /// The body of the response.
    pub text: Bytes,
}

/// The content type of all pages except the metrics.
const PLAIN: &str = "text/plain; charset=utf-8";

impl Pages {
    /// `guard` protects the metrics only. The probes are open, because kubelets and load balancers have no tokens.
    pub fn new(signs: Arc<Signs>, clock: Arc<dyn Clock>, sources: Sources, guard: Guard) -> Self {
        let are_metrics_open = guard.level >= Level::View;
        Self {
            signs,
            clock,
            sources,
            clients: None,
            others: Vec::new(),
            guard,
            are_metrics_open,
            scrapes: Mutex::default(),
        }
    }

    /// Opens the metrics to callers below the level `view`, if no tokens are configured.
    #[doc(hidden)]
    pub fn with_open_metrics(self) -> Self {
        Self { are_metrics_open: true, ..self }
    }

    /// Adds the metrics of the client edge.
    #[doc(hidden)]
    pub fn with_clients(self, clients: ClientSources) -> Self {
        Self { clients: Some(clients), ..self }
    }

    /// Adds the metrics of a part that this crate does not know, such as the node's database.
    #[doc(hidden)]
    pub fn with_others(mut self, show: impl Fn(&mut Exposition) + Send + Sync + 'static) -> Self {
        self.others.push(Box::new(show));
        self
    }

    /// The response to a request for `path`.
    pub fn answer(&self, path: &str, headers: &HeaderMap) -> Answer {
        match path {
            "/metrics" => match self.guard.access.may_scrape(headers) {
                Err(why) => say(StatusCode::UNAUTHORIZED, format!("{why}\n")),
                Ok(Some(false)) => {
                    say(StatusCode::FORBIDDEN, "metrics need a token with the role metrics\n".into())
                }
                Ok(None) if !self.are_metrics_open => {
                    say(StatusCode::FORBIDDEN, "node.admin_permission lets nobody see metrics here\n".into())
                }
                Ok(_) => self.metrics(),
            },
            "/livez" => match self.signs.stands_still(self.clock.monotonic()) {
                None => say(StatusCode::OK, "alive\n".into()),
                Some(still) => {
                    let why = format!(
                        "the threads that run grains have not moved for {} s: a turn blocks them\n",
                        still.as_secs()
                    );
                    say(StatusCode::SERVICE_UNAVAILABLE, why)
                }
            },
            "/readyz" if self.signs.is_ready() => say(StatusCode::OK, "ready\n".into()),
            "/readyz" => unavailable(&format!("not ready: {}\n", self.signs.waits_for())),
            "/startupz" if self.signs.has_started() => say(StatusCode::OK, "started\n".into()),
            "/startupz" => unavailable(&format!("not started: {}\n", self.signs.waits_for())),
            _ => {
                let text = "no such page; there are /metrics, /livez, /readyz and /startupz\n".into();
                say(StatusCode::NOT_FOUND, text)
            }
        }
    }

    fn metrics(&self) -> Answer {
        // The lock is held while rendering, so that concurrent requests share the result.
        let mut scrapes = self.scrapes.lock();
        let text = scrapes.get(self.clock.monotonic(), || {
            let mut out = Exposition::default();
            self.clients.iter().for_each(|clients| clients.show(&mut out));
            self.others.iter().for_each(|show| show(&mut out));
            self.sources.scrape_onto(out, self.signs.is_ready())
        });
        match text {
            Some(text) => Answer { status: StatusCode::OK, content: CONTENT_TYPE, text },
            None => {
                unavailable("too many clients have asked for metrics and not taken them; look for them\n")
            }
        }
    }
}

impl Answer {
    /// The response of a node that has not opened its stores yet.
    pub(super) fn while_opening(path: &str) -> Self {
        match path {
            "/livez" => say(StatusCode::OK, "alive\n".into()),
            _ => unavailable(
                "not started: this node opens its data, or fetches a copy; its log has the progress\n",
            ),
        }
    }

    /// The response to an HTTP/1.1 request other than GET or HEAD.
    pub fn only_gets() -> Self {
        say(
            StatusCode::METHOD_NOT_ALLOWED,
            "pages are asked for with GET or HEAD; gRPC needs HTTP/2\n".into(),
        )
    }
}

fn say(status: StatusCode, text: String) -> Answer {
    Answer { status, content: PLAIN, text: text.into() }
}

fn unavailable(why: &str) -> Answer {
    say(StatusCode::SERVICE_UNAVAILABLE, why.to_owned())
}
