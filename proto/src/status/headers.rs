//! How much the headers of an error may take. Clients refuse an answer whose headers are over 8 KiB as they were sent:
//! texts percent-encoded, which makes three bytes of each that is no ASCII, and binary values in base64.

use tonic::{
    Status,
    codegen::http::{HeaderMap, HeaderValue},
};

/// All headers of an answer.
pub(super) const CLIENTS_TAKE: usize = 8 * 1024;
/// What HTTP itself adds, and proxies on the way.
const OTHERS: usize = 1024;
/// What each header counts beside its name and value (RFC 9113, section 6.5.2).
const EACH: usize = 32;

const MESSAGE: &str = "grpc-message";
const DETAILS: &str = "grpc-status-details-bin";
/// An ellipsis (`…`), percent-encoded.
const MARK: &str = "%E2%80%A6";

fn bytes(headers: &HeaderMap) -> usize {
    headers.iter().map(|(name, value)| name.as_str().len() + value.len() + EACH).sum()
}

/// Whether clients take a status.
pub(super) fn fits(status: &Status) -> bool {
    let mut headers = HeaderMap::new();
    status.add_header(&mut headers).is_ok() && bytes(&headers) <= CLIENTS_TAKE - OTHERS
}

/// Shortens the status in these headers, if clients would not take them: first its details go, which repeat what it says,
/// then the end of its message. For statuses that were made elsewhere; [`tell`](super::tell) makes none that is too
/// large.
pub fn fit(headers: &mut HeaderMap) {
    if !headers.contains_key("grpc-status") || bytes(headers) <= CLIENTS_TAKE - OTHERS {
        return;
    }
    headers.remove(DETAILS);
    let surplus = bytes(headers).saturating_sub(CLIENTS_TAKE - OTHERS);
    if surplus == 0 {
        return;
    }
    if let Some(message) = headers.get_mut(MESSAGE) {
        let left = message.len().saturating_sub(surplus + MARK.len());
        let short = [cut(message.as_bytes(), left), MARK.as_bytes()].concat();
        *message = HeaderValue::from_bytes(&short).unwrap_or_else(|_| HeaderValue::from_static(MARK));
    }
}

/// The beginning of a percent-encoded text: at most so many bytes, and whole characters.
fn cut(encoded: &[u8], mut at: usize) -> &[u8] {
    let begins = |at: usize| match (encoded.get(at), encoded.get(at + 1)) {
        // The second and later bytes of a character begin with the bits 10.
        (Some(b'%'), Some(digit)) => !matches!(digit, b'8' | b'9' | b'A' | b'B' | b'a' | b'b'),
        _ => true,
    };
    let within = |at: usize| (1..=2).any(|back| at >= back && encoded.get(at - back) == Some(&b'%'));
    while at > 0 && (within(at) || !begins(at)) {
        at -= 1;
    }
    &encoded[..at]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_made_elsewhere_is_shortened_between_characters() {
        for text in ["x", "é", "語", "😀", "a語 b%"] {
            let long = text.repeat(20_000);
            let mut headers = HeaderMap::new();
            let status = Status::with_details(tonic::Code::Aborted, &long, vec![1; 10_000].into());
            status.add_header(&mut headers).expect("valid headers");
            fit(&mut headers);
            assert!(bytes(&headers) <= CLIENTS_TAKE - OTHERS, "{text:?}: {}", bytes(&headers));
            let read = Status::from_header_map(&headers).expect("a status");
            let said = read.message().strip_suffix('…').expect("marked");
            assert!(said.len() > 2_000 && long.starts_with(said), "{text:?}: {} bytes", said.len());
        }
    }

    #[test]
    fn what_clients_take_stays_as_it_is() {
        let mut headers = HeaderMap::new();
        let status = Status::with_details(tonic::Code::Aborted, "é".repeat(500), vec![1; 500].into());
        status.add_header(&mut headers).expect("valid headers");
        let before = headers.clone();
        fit(&mut headers);
        assert_eq!(headers, before);
    }
}
