//! Fetches the document with an issuer's keys.

use std::time::Duration;

use http::Uri;
use millet_world::World;

use super::{
    SecurityError,
    https::{Https, Request},
};

/// Longer than the default, because no call waits for a gateway's fetch.
const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Download {
    https: Https,
    request: Request,
    shown: String,
}

impl Download {
    /// For a gateway. Trusts the CAs in `ca_file`, or the system's if `ca_file` is empty.
    pub(super) fn new(world: &World, url: &str, ca_file: &str) -> Result<Self, SecurityError> {
        let wrong =
            |_| SecurityError::File { key: "client_jwt_keys_url", path: url.into(), why: "is no URL".into() };
        let is_plain = url.parse::<Uri>().map_err(wrong)?.scheme_str() == Some("http");
        let https = if is_plain { Https::new(world) } else { Https::trusting(world, ca_file)? };
        Ok(Self { request: Request::get(url).timeout(TIMEOUT), ..Self::through(https, url) })
    }

    pub(super) fn through(https: Https, url: &str) -> Self {
        let shown = url.parse::<Uri>().map(|url| format!("{}{}", url.host().unwrap_or_default(), url.path()));
        Self { https, request: Request::get(url), shown: shown.unwrap_or_default() }
    }

    /// The URL for the log. Omits the query, which may hold a secret.
    pub(super) fn shown(&self) -> &str {
        &self.shown
    }

    /// Fetches the body. Any status other than 200 is an error.
    pub(super) async fn get(&self) -> Result<Vec<u8>, String> {
        let answer = self.https.send(self.request.clone()).await.map_err(|error| error.why)?;
        match answer.status {
            200 => Ok(answer.body),
            status => Err(format!("answers {status}; name the URL of the keys themselves")),
        }
    }
}
