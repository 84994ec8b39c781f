//! Turns a GET for server-sent events into the POST that asks for the same. Pure.
//!
//! A browser's `EventSource` sends neither a body nor headers of the page's choice, so arguments and token are in the
//! query. It also sends no `Origin` to its own origin, which is why this module has a rule for such requests.

use std::net::IpAddr;

use bytes::Bytes;
use http::{HeaderValue, Method, header, request::Parts, uri::Authority};
use percent_encoding::percent_decode_str;

use super::{answer::Failure, request::bad};

/// Moves the token from the query to its header, and returns the arguments.
pub(super) fn rewrite(head: &mut Parts) -> Result<Bytes, Failure> {
    let (mut args, mut token) = (None, None);
    for pair in head.uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
        let (slot, value) = match pair.split_once('=') {
            Some(("args", value)) if args.is_none() => (&mut args, value),
            Some(("access_token", value)) if token.is_none() => (&mut token, value),
            _ => return Err(bad("the query takes args=JSON and access_token=TOKEN, each once")),
        };
        // `URLSearchParams` writes a space as a plus sign.
        *slot = Some(percent_decode_str(&value.replace('+', " ")).collect::<Vec<u8>>());
    }
    if let Some(token) = token {
        let mut bearer = HeaderValue::from_bytes(&[b"Bearer ", &token[..]].concat())
            .map_err(|_| bad("access_token has a control character; give the token alone"))?;
        bearer.set_sensitive(true);
        if head.headers.insert(header::AUTHORIZATION, bearer).is_some() {
            return Err(bad(
                "there is a token in the query and one in the header authorization; leave one out",
            ));
        }
    }
    head.uri = head.uri.path().parse().map_err(|_| bad("the path names no method"))?;
    head.method = Method::POST;
    Ok(args.unwrap_or_default().into())
}

/// Whether a GET without an `Origin` may come from a page that is not listed. `lists` checks an origin.
///
/// Another site can send such a GET in the mode `no-cors`. It can also point its own name at this node (DNS
/// rebinding), and then read the answer. In that case the request's host is the site's name.
pub(super) fn may_be_unlisted(head: &Parts, lists: impl Fn(&[u8]) -> bool) -> bool {
    let site = head.headers.get("sec-fetch-site");
    if site.is_some_and(|site| site != "same-origin" && site != "none") {
        return true;
    }
    let in_header = || Authority::try_from(head.headers.get(header::HOST)?.as_bytes()).ok();
    let Some(authority) = head.uri.authority().cloned().or_else(in_header) else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    let is_fixed = host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok();
    !is_fixed && !["http", "https"].iter().any(|scheme| lists(format!("{scheme}://{authority}").as_bytes()))
}
