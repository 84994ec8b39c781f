//! Splits libpq's two forms of a connection string into names and values: the URL, and `host=db user=me`.

use crate::error::Error;

const FORM: &str =
    "write postgres://USER:PASSWORD@HOST:PORT/DATABASE, with special characters percent-encoded";

pub(super) struct Parameter {
    /// Counts from 1. It is 0 for what a URL has before its `?`.
    pub(super) position: usize,
    pub(super) name: String,
    pub(super) value: String,
}

/// A later parameter replaces an earlier one of its name.
pub(super) fn parameters(text: &str) -> Result<Vec<Parameter>, Error> {
    let text = text.trim_start_matches('\u{feff}').trim();
    let url = text.strip_prefix("postgres://").or_else(|| text.strip_prefix("postgresql://"));
    let all = url.map_or_else(|| of_keywords(text), of_url)?;
    match all.iter().any(|parameter| parameter.value.contains(char::is_control)) {
        true => Err(malformed("it has a control character")),
        false => Ok(all),
    }
}

pub(super) fn malformed(why: &str) -> Error {
    Error::Url(format!("{why}; {FORM}"))
}

fn of_url(rest: &str) -> Result<Vec<Parameter>, Error> {
    let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, database) = place.split_once('/').unwrap_or((place, ""));
    if database.contains(['@', '/']) {
        return Err(malformed("it has a `/` too many"));
    }
    let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) = hosts
        .split(',')
        .map(|host| host.rsplit_once(':').filter(|_| !host.ends_with(']')).unwrap_or((host, "")))
        .unzip();
    if hosts.iter().any(|host| host.contains(':') && !host.starts_with('[')) {
        return Err(malformed("a host has a `:` outside brackets"));
    }
    let (hosts, ports) = (hosts.join(","), ports.join(","));
    let fixed =
        [("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)];
    let named = query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let all = fixed.map(|pair| (0, pair)).into_iter().chain((1..).zip(named));
    all.map(|(position, (name, value))| {
        Ok(Parameter { position, name: decode(name)?, value: decode(value)? })
    })
    .collect()
}

fn decode(text: &str) -> Result<String, Error> {
    let text = percent_encoding::percent_decode_str(text).decode_utf8();
    text.map(String::from).map_err(|_| malformed("it is not UTF-8"))
}

fn of_keywords(mut rest: &str) -> Result<Vec<Parameter>, Error> {
    let mut all = Vec::new();
    while !rest.is_empty() {
        let pair = rest.split_once('=').filter(|(name, _)| !name.contains(':'));
        let (name, after) = pair.ok_or_else(|| malformed("it has another scheme, or a word without `=`"))?;
        let after = after.trim_ascii_start();
        let quoted = after.strip_prefix('\'');
        let (mut letters, mut value) = (quoted.unwrap_or(after).chars(), String::new());
        loop {
            match (letters.next(), quoted.is_some()) {
                (None, true) => return Err(malformed("a quote is not closed")),
                (Some('\''), true) | (None | Some(' ' | '\t' | '\r' | '\n'), false) => break,
                (Some('\\'), _) => value.extend(letters.next()),
                (Some(letter), _) => value.push(letter),
            }
        }
        all.push(Parameter { position: all.len() + 1, name: name.trim_end().into(), value });
        rest = letters.as_str().trim_ascii_start();
    }
    Ok(all)
}
