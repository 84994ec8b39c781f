//! `host:port`, as people write it: in settings, variables, flags and contexts. Checked where it is read, so that nobody
//! dials a typing error for ever.

use std::{
    fmt,
    net::{IpAddr, Ipv6Addr},
};

/// Whether this host, a name or an address, is the machine itself: nobody can listen on the way there.
pub fn is_loopback(host: &str) -> bool {
    let host = host.trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Where something listens.
///
/// ```
/// use millet_core::Address;
/// let node = Address::parse("[::1]:7400").unwrap();
/// assert_eq!((node.host, node.port), ("::1", 7400));
/// let e = Address::parse("a:7400; b:7400").unwrap_err();
/// assert_eq!(e.to_string(), r#""a:7400; b:7400" is several addresses; write each by itself, with commas between them"#);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Address<'a> {
    /// A name, or an IP address without brackets.
    pub host: &'a str,
    /// Never 0 where it is to be dialled.
    pub port: u16,
}

/// Why a text is no address, and what to write instead.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{} {why}", Shown(text))]
pub struct BadAddress {
    text: String,
    why: Why,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
enum Why {
    #[error("is no address; write host:port")]
    Empty,
    #[error("is several addresses; write each by itself, with commas between them")]
    Several,
    #[error("has quotes, brackets or blanks around it; leave them out")]
    Wrapped,
    #[error("is a URL; write only its host:port")]
    Url,
    #[error("has no port; write {0}:PORT")]
    NoPort(String),
    #[error("has a port that is none; it is a number from 1 to 65535")]
    BadPort,
    #[error("has port 0, which nobody can dial; name the port")]
    AnyPort,
    #[error("is an IPv6 address; write it in brackets: [{0}]:{1}")]
    Bare(String, String),
    #[error("has a host that is none; write host:port")]
    BadHost,
}

/// Quoted, and without what may be a password in a URL.
struct Shown<'a>(&'a str);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.0.rsplit_once('@').map_or(self.0, |(_, rest)| rest);
        let short: String = text.chars().take(200).collect();
        write!(f, "{short:?}")
    }
}

impl BadAddress {
    /// The same without the text, to be read after it.
    pub fn why(&self) -> String {
        self.why.to_string()
    }
}

impl<'a> Address<'a> {
    /// Reads an address that others dial.
    ///
    /// # Errors
    /// What is wrong with it, and what to write.
    pub fn parse(text: &'a str) -> Result<Self, BadAddress> {
        let address = Self::split(text)?;
        match address.port {
            0 => Err(bad(text, Why::AnyPort)),
            _ => Ok(address),
        }
    }

    /// Reads an address to listen on: port 0 takes a free one.
    ///
    /// # Errors
    /// As [`Address::parse`].
    pub fn to_bind(text: &'a str) -> Result<Self, BadAddress> {
        // The system takes it without brackets as well.
        let bare = text.rsplit_once(':').filter(|(host, _)| is_ipv6(host));
        match bare.and_then(|(host, port)| Some((host, port.parse().ok()?))) {
            Some((host, port)) => Ok(Self { host, port }),
            None => Self::split(text),
        }
    }

    fn split(text: &'a str) -> Result<Self, BadAddress> {
        let fail = |why| Err(bad(text, why));
        if let Some(why) = misread(text) {
            return fail(why);
        }
        if is_ipv6(text) {
            return fail(Why::Bare(text.to_owned(), "PORT".to_owned()));
        }
        let (host, port) = match text.rsplit_once(':') {
            Some(parts) if !text.ends_with(']') => parts,
            _ => (text, ""),
        };
        if is_ipv6(host) {
            return fail(Why::Bare(host.to_owned(), port.to_owned()));
        }
        let inner = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let name = match inner {
            Some(inner) if !is_ipv6(inner) => return fail(Why::Wrapped),
            Some(inner) => inner,
            None if host.is_empty() || host.contains([':', '[', ']', '@']) => return fail(Why::BadHost),
            None => host,
        };
        match port.parse() {
            Ok(port) if !text.contains(":+") => Ok(Self { host: name, port }),
            _ if port.is_empty() => fail(Why::NoPort(host.to_owned())),
            _ => fail(Why::BadPort),
        }
    }
}

/// What a URL names, for whoever takes `http://host:port` as well.
pub fn without_scheme(text: &str) -> &str {
    match text.strip_prefix("http://").or_else(|| text.strip_prefix("https://")) {
        Some(rest) => rest.strip_suffix('/').unwrap_or(rest),
        None => text,
    }
}

fn bad(text: &str, why: Why) -> BadAddress {
    BadAddress { text: text.to_owned(), why }
}

/// What people write in the place of one plain address.
fn misread(text: &str) -> Option<Why> {
    let is_gap = |c: char| c.is_whitespace() || matches!(c, ',' | ';');
    let parts = text.split(is_gap).filter(|part| !part.is_empty()).count();
    match parts {
        0 => Some(Why::Empty),
        1 if text.contains("://") || text.contains('/') => Some(Why::Url),
        1 if text.contains(|c: char| is_gap(c) || matches!(c, '"' | '\'' | '`' | '“' | '”' | '‘' | '’')) => {
            Some(Why::Wrapped)
        }
        1 => None,
        _ => Some(Why::Several),
    }
}

fn is_ipv6(host: &str) -> bool {
    let (ip, zone) = host.split_once('%').unwrap_or((host, ""));
    ip.parse::<Ipv6Addr>().is_ok() && !zone.contains(':')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_worked_is_taken() {
        for (text, host, port) in [
            ("localhost:7400", "localhost", 7400),
            ("127.0.0.1:7400", "127.0.0.1", 7400),
            ("[::1]:7400", "::1", 7400),
            ("[fe80::1%2]:7400", "fe80::1%2", 7400),
            (
                "game-0.game_peers.play.svc.cluster.local.:7400",
                "game-0.game_peers.play.svc.cluster.local.",
                7400,
            ),
        ] {
            assert_eq!(Address::parse(text), Ok(Address { host, port }), "{text}");
            assert_eq!(Address::to_bind(text), Ok(Address { host, port }), "{text}");
        }
        assert_eq!(Address::to_bind("0.0.0.0:0"), Ok(Address { host: "0.0.0.0", port: 0 }));
        assert_eq!(Address::to_bind("::1:7400"), Ok(Address { host: "::1", port: 7400 }));
    }

    #[test]
    fn what_people_type_is_refused_with_what_to_write() {
        for (text, advice) in [
            ("a:1; b:2", "write each by itself"),
            ("a:1 b:2", "write each by itself"),
            ("a:1,b:2", "write each by itself"),
            ("[\"a:1\", \"b:2\"]", "write each by itself"),
            ("\"a:1\"", "leave them out"),
            ("'a:1'", "leave them out"),
            ("“a:1”", "leave them out"),
            (" a:1", "leave them out"),
            ("a:1;", "leave them out"),
            ("[a:1]", "leave them out"),
            ("http://a:1", "write only its host:port"),
            ("a:1/", "write only its host:port"),
            ("a", "has no port; write a:PORT"),
            ("a:", "has no port; write a:PORT"),
            ("127.0.0.1", "has no port; write 127.0.0.1:PORT"),
            ("[::1]", "has no port; write [::1]:PORT"),
            ("::1", "write it in brackets: [::1]:PORT"),
            ("fd00::7", "write it in brackets: [fd00::7]:PORT"),
            ("fe80::1%eth0:7400", "write it in brackets: [fe80::1%eth0]:7400"),
            ("a:http", "a number from 1 to 65535"),
            ("a:+1", "a number from 1 to 65535"),
            ("a:65536", "a number from 1 to 65535"),
            ("a:0", "port 0, which nobody can dial"),
            (":7400", "has a host that is none"),
            ("a:b:1", "has a host that is none"),
            ("", "write host:port"),
            (" ", "write host:port"),
        ] {
            let said = Address::parse(text).expect_err(text).to_string();
            assert!(said.contains(advice), "{said}");
        }
    }

    #[test]
    fn a_url_leads_to_its_address() {
        for text in ["http://a:1", "https://a:1/", "a:1"] {
            assert_eq!(without_scheme(text), "a:1");
        }
        assert!(Address::parse(without_scheme("http://a:1/realm.Player")).is_err());
    }

    #[test]
    fn a_password_in_a_url_is_not_shown() {
        let said = Address::parse("https://ann:sesame@a:1").expect_err("a URL").to_string();
        assert!(!said.contains("sesame") && said.contains("a:1"), "{said}");
    }
}
