//! The HTTP request at the beginning of a connection: it opens a WebSocket (RFC 6455, section 4), or is a load
//! balancer's health check.

use tokio_tungstenite::tungstenite::{
    handshake::{
        machine::TryParse as _,
        server::{Request, create_response, write_response},
    },
    http::{HeaderValue, header},
};

use crate::{Reason, limits};

/// Characters of an origin that its refusal repeats.
const SHOWN: usize = 200;

/// What the request of a WebSocket says of its client.
#[derive(Default, Debug)]
pub(crate) struct Upgrade {
    /// All lines of `X-Forwarded-For`, with commas between them.
    pub(crate) forwarded_for: String,
    /// The origin of a page that may not connect.
    pub(crate) foreign_origin: Option<String>,
}

impl Upgrade {
    /// Of a request that names no proxy.
    pub(crate) fn of(origin: Option<&str>, host: &str, origins: &[String]) -> Self {
        let foreign = origin.filter(|origin| !is_allowed(origin, host, origins));
        Self {
            forwarded_for: String::new(),
            foreign_origin: foreign.map(|origin| origin.chars().take(SHOWN).collect()),
        }
    }
}

/// What the first bytes are.
pub(super) enum Opening {
    Unfinished,
    /// A request of so many bytes, and its answer.
    WebSocket(usize, Vec<u8>, Upgrade),
    /// A health check.
    Probe {
        wants_body: bool,
    },
    /// `GET /gateways`, under any prefix.
    Gateways,
    /// The answer to anything else.
    Refused(Vec<u8>),
}

pub(super) fn read(raw: &[u8], origins: &[String]) -> Opening {
    let parsed = match Request::try_parse(raw) {
        Ok(None) if raw.len() <= limits::UPGRADE_BYTES => return Opening::Unfinished,
        Ok(None) => return refused("400 Bad Request", ""),
        Ok(Some(whole)) => Some(whole),
        Err(_) => None,
    };
    if is_probe(raw) {
        if parsed.is_some_and(|(_, request)| request.uri().path().ends_with("/gateways")) {
            return Opening::Gateways;
        }
        return Opening::Probe { wants_body: !raw.starts_with(b"HEAD ") };
    }
    let Some((length, mut request)) = parsed else { return refused("400 Bad Request", "") };
    if request.headers().get(header::SEC_WEBSOCKET_VERSION).is_some_and(|version| version != "13") {
        return refused("426 Upgrade Required", "sec-websocket-version: 13\r\n");
    }
    // tungstenite reads only the first line of this name.
    if let Ok(all) = HeaderValue::try_from(joined(&request, "connection").into_bytes()) {
        request.headers_mut().insert(header::CONNECTION, all);
    }
    let (Ok(mut response), mut answer) = (create_response(&request), Vec::new()) else {
        return refused("400 Bad Request", "");
    };
    // A client that offers subprotocols fails unless one is chosen. The packets are the same under any name.
    let offered = joined(&request, "sec-websocket-protocol");
    let first = offered.split(',').map(str::trim).find(|name| !name.is_empty());
    if let Some(first) = first.and_then(|name| HeaderValue::try_from(name.as_bytes()).ok()) {
        response.headers_mut().insert(header::SEC_WEBSOCKET_PROTOCOL, first);
    }
    if write_response(&mut answer, &response).is_err() {
        return refused("400 Bad Request", "");
    }
    let origin = request.headers().get(header::ORIGIN).map(|value| String::from_utf8_lossy(value.as_bytes()));
    let upgrade = Upgrade {
        forwarded_for: joined(&request, "x-forwarded-for"),
        ..Upgrade::of(origin.as_deref(), &joined(&request, "host"), origins)
    };
    Opening::WebSocket(length, answer, upgrade)
}

/// The answer to a health check.
pub(super) fn health(is_ready: bool, wants_body: bool) -> Vec<u8> {
    let (status, body) =
        if is_ready { ("200 OK", "ready\n") } else { ("503 Service Unavailable", "not ready\n") };
    let head = format!("connection: close\r\ncontent-type: text/plain\r\ncontent-length: {}", body.len());
    format!("HTTP/1.1 {status}\r\n{head}\r\n\r\n{}", if wants_body { body } else { "" }).into_bytes()
}

/// Tells where to connect. Any page may read it: the addresses are public.
pub(super) fn gateways(answer: &serde_json::Value) -> Vec<u8> {
    let body = answer.to_string();
    let head = "content-type: application/json\r\ncache-control: no-store\r\naccess-control-allow-origin: *";
    format!("HTTP/1.1 200 OK\r\nconnection: close\r\n{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
        .into_bytes()
}

/// A request for a WebSocket whose proxy has dropped `Upgrade` is no health check: it still has its key.
fn is_probe(raw: &[u8]) -> bool {
    let head = String::from_utf8_lossy(raw).to_ascii_lowercase();
    let is_http = head.lines().next().is_some_and(|line| line.contains(" http/1."));
    is_http
        && ["get ", "head ", "options "].iter().any(|verb| head.starts_with(verb))
        && !head.contains("websocket")
}

fn joined(request: &Request, name: &str) -> String {
    let lines = request.headers().get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes()));
    lines.collect::<Vec<_>>().join(",")
}

/// Programs send no origin, or the address that they have dialled. Other pages must be listed.
fn is_allowed(origin: &str, host: &str, origins: &[String]) -> bool {
    let (origin, host) = (Origin::of(origin), Origin::of(host));
    let is_any = |origin: &Origin| origin.port.is_none();
    origin.host == host.host
        && (origin.port == host.port || is_any(&host) || is_any(&origin) && origin.scheme.is_empty())
        || origins.iter().any(|listed| listed == "*" || Origin::of(listed) == origin)
}

/// An origin or a host, in the form in which they are compared (RFC 6454, section 4).
#[derive(PartialEq, Eq)]
struct Origin {
    scheme: String,
    host: String,
    /// The scheme's default where none is written.
    port: Option<u16>,
}

impl Origin {
    fn of(text: &str) -> Self {
        let text = text.to_ascii_lowercase();
        let (scheme, authority) = text.split_once("://").unwrap_or(("", &text));
        let written =
            authority.rsplit_once(':').and_then(|(host, port)| Some((host, Some(port.parse().ok()?))));
        let (host, port) = written.unwrap_or(match scheme {
            "http" | "ws" => (authority, Some(80)),
            "https" | "wss" => (authority, Some(443)),
            _ => (authority, None),
        });
        Self { scheme: scheme.to_owned(), host: host.to_owned(), port }
    }
}

fn refused(status: &str, headers: &str) -> Opening {
    let body = Reason::BadHandshake.json().to_string();
    let head =
        format!("connection: close\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
    Opening::Refused(format!("HTTP/1.1 {status}\r\n{headers}{head}\r\n\r\n{body}").into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_compared_as_scheme_host_and_port() {
        let listed = ["https://game.example".to_owned()];
        for (origin, host, is_taken) in [
            ("http://play.example:7403", "play.example", true),
            ("wss://play.example", "play.example:443", true),
            ("https://PLAY.example:443", "play.example", true),
            ("http://[::1]", "[::1]:80", true),
            ("play.example", "play.example:7403", true),
            ("https://game.example:443", "play.example", true),
            ("http://play.example:8080", "play.example:7403", false),
            ("https://play.example", "play.example:7403", false),
            ("http://game.example", "play.example", false),
            ("https://game.example:444", "play.example", false),
            ("https://play.example.net", "play.example", false),
            ("null", "play.example", false),
        ] {
            assert_eq!(is_allowed(origin, host, &listed), is_taken, "{origin} at {host}");
        }
    }

    fn answer(request: &str) -> String {
        let answer = match read(request.as_bytes(), &[]) {
            Opening::WebSocket(_, answer, _) | Opening::Refused(answer) => answer,
            Opening::Probe { wants_body } => health(true, wants_body),
            Opening::Gateways => gateways(&serde_json::json!({ "urls": [] })),
            Opening::Unfinished => Vec::new(),
        };
        String::from_utf8(answer).unwrap().to_ascii_lowercase()
    }

    #[test]
    fn each_request_gets_the_answer_that_its_client_needs() {
        let with = |lines: &str| {
            format!("GET / HTTP/1.1\r\nHost: a\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n{lines}\r\n")
        };
        let upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version";
        for (request, status, line) in [
            (
                with(&format!("{upgrade}: 13\r\nSec-WebSocket-Protocol: a, b\r\n")),
                101,
                "sec-websocket-protocol: a\r",
            ),
            (with(&format!("Connection: keep-alive\r\n{upgrade}: 13\r\n")), 101, "upgrade: websocket"),
            (with(&format!("{upgrade}: 8\r\n")), 426, "sec-websocket-version: 13"),
            (with("Sec-WebSocket-Version: 13\r\n"), 400, "bad_handshake"),
            ("POST / HTTP/1.1\r\n\r\n".into(), 400, "bad_handshake"),
            ("GET / HTTP/1.1\r\nHost: a\r\n\r\n".into(), 200, "ready"),
            ("HEAD /healthz HTTP/1.1\r\n\r\n".into(), 200, "content-length: 6"),
            ("OPTIONS / HTTP/1.0\r\n\r\n".into(), 200, "ready"),
        ] {
            let answer = answer(&request);
            assert!(
                answer.starts_with(&format!("http/1.1 {status}")) && answer.contains(line),
                "{request}{answer}"
            );
        }
    }
}
