//! Refuses the requests that a page of another site can make a browser send. Pure.

use std::net::IpAddr;

use http::{request::Parts, uri::Authority};

/// Says why a request to the bridge is refused.
pub(super) fn check(head: &Parts, has_tokens: bool) -> Result<(), &'static str> {
    let header = |name| head.headers.get(name).map(|value| value.to_str().unwrap_or_default());
    // Another site cannot send these without a preflight, and the port grants none. A sender of webhooks lacks the second.
    if header("content-type") != Some("application/json") || header("millet-console") != Some("1") {
        return Err("send the request as application/json, with the header millet-console: 1");
    }
    let host = head.uri.authority().map(Authority::as_str).or(header("host")).unwrap_or_default();
    // The browser's own verdict comes first, because it still holds where a proxy has changed the host.
    let is_own = match (header("sec-fetch-site"), header("origin")) {
        (Some(site), _) => site == "same-origin",
        (None, Some(origin)) => origin.split_once("://").is_some_and(|(_, origin)| origin == host),
        (None, None) => true,
    };
    if !is_own {
        return Err("only the console's own page may ask this; open /console/ on this port");
    }
    // DNS rebinding: a site that points its name at this port is its own origin. But it has no token.
    if !has_tokens && !needs_no_dns(host) {
        return Err("without tokens the console answers only at localhost or an IP address; \
                    use one, or set security.tokens_file");
    }
    // A proxy that was set up for probes must not publish the rights of local callers.
    let is_proxied = head.version < http::Version::HTTP_11
        || ["forwarded", "via", "x-forwarded-for", "x-real-ip"]
            .into_iter()
            .any(|name| header(name).is_some());
    if !has_tokens && is_proxied {
        return Err("behind a proxy the console needs tokens; set security.tokens_file");
    }
    Ok(())
}

fn needs_no_dns(host: &str) -> bool {
    host.parse::<Authority>().is_ok_and(|authority| {
        let name = authority.host();
        name == "localhost" || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
    })
}

#[cfg(test)]
mod tests {
    use http::{HeaderValue, Request};

    use super::*;

    fn passes(uri: &str, headers: &[(&'static str, &'static str)], has_tokens: bool) -> bool {
        let (mut head, ()) = Request::post(uri).header("millet-console", 1).body(()).unwrap().into_parts();
        for (name, value) in
            [("content-type", "application/json"), ("host", "localhost:1")].iter().chain(headers)
        {
            head.headers.insert(*name, HeaderValue::from_static(value));
        }
        check(&head, has_tokens).is_ok()
    }

    #[test]
    fn another_site_is_refused_with_and_without_tokens() {
        for has_tokens in [false, true] {
            assert!(passes("/", &[("origin", "http://localhost:1")], has_tokens));
            assert!(passes(
                "/",
                &[("origin", "https://proxy.example"), ("sec-fetch-site", "same-origin")],
                has_tokens
            ));
            for header in [
                ("origin", "http://localhost:11"),
                ("origin", "http://other.example"),
                ("origin", "null"),
                ("millet-console", ""),
                ("sec-fetch-site", "same-site"),
                ("sec-fetch-site", "cross-site"),
                ("content-type", "text/plain; application/json"),
                ("content-type", "application/x-www-form-urlencoded"),
            ] {
                assert!(!passes("/", &[header], has_tokens), "{header:?}");
            }
        }
    }

    #[test]
    fn a_dns_name_needs_tokens() {
        for host in ["localhost", "127.0.0.1:7402", "[::1]:7402"] {
            assert!(passes("/", &[("host", host)], false), "{host}");
        }
        for host in ["other.example:7402", "localhost.example", "127.0.0.1.example", ""] {
            let headers = [("host", host), ("sec-fetch-site", "same-origin")];
            assert!(!passes("/", &headers, false) && passes("/", &headers, true), "{host}");
        }
        assert!(!passes("https://other.example/", &[], false), "HTTP/2 has the host in its URI");
    }
}
