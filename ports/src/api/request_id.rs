//! The request id of a call from outside (docs/requests.md). Pure.
//!
//! Grains store answers under these ids, so every later build must compute the same.

use http::{HeaderMap, request::Parts};
use millet_core::{
    ErrorKind, MethodId, RequestId,
    marks::{Marks, OnceMark},
};
use sha2::{Digest as _, Sha256};

use crate::{
    api::headers::{IDEMPOTENCY_KEY, REQUEST},
    grpc::Authenticated,
};

/// The longest `Idempotency-Key`, without its quotes.
const KEY_BYTES: usize = 255;

/// What a caller's id means to a method.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Ids {
    /// No method of the program keeps answers by request id.
    Plain,
    /// It may call such a method, under an id that follows from its own (R14).
    Scoped,
    /// It keeps answers by request id.
    Once,
}

/// The methods that keep answers by request id, with their interfaces.
#[derive(Debug, Default)]
pub(crate) struct OnceMethods(Vec<(&'static str, MethodId)>);

impl OnceMethods {
    pub(crate) fn add(&mut self, interface: &'static str, marks: &[(MethodId, Marks)]) {
        let once = marks.iter().filter(|(_, marks)| marks.once == Some(OnceMark::ByRequest));
        self.0.extend(once.map(|(method, _)| (interface, *method)));
    }

    /// The id that the caller of `method` has chosen, if any.
    pub(crate) fn request_id(&self, method: MethodId, head: &Parts) -> Result<Option<RequestId>, ErrorKind> {
        let interface = || head.uri.path().trim_start_matches('/').split('/').next();
        let ids = match self.0.iter().any(|&(name, id)| id == method && Some(name) == interface()) {
            true => Ids::Once,
            false if self.0.is_empty() => Ids::Plain,
            false => Ids::Scoped,
        };
        ids.read(head)
    }
}

impl Ids {
    fn read(self, head: &Parts) -> Result<Option<RequestId>, ErrorKind> {
        let principal = head.extensions.get::<Authenticated>().map(|caller| &caller.principal);
        let scoped = |header: &str, id: &[u8]| {
            let principal = principal.map_or(&[][..], |principal| &principal.0);
            hash([header.as_bytes(), principal, head.uri.path().trim_start_matches('/').as_bytes(), id])
        };
        if self == Self::Once
            && let Some(key) = key(&head.headers)?
        {
            return Ok(Some(scoped(IDEMPOTENCY_KEY, &key)));
        }
        Ok(number(&head.headers)?.map(|id| match self {
            // Also without a principal: anybody can compute the id of a player's request.
            Self::Scoped | Self::Once => scoped(REQUEST, &id.to_be_bytes()),
            Self::Plain => RequestId(id),
        }))
    }
}

fn number(headers: &HeaderMap) -> Result<Option<u128>, ErrorKind> {
    let Some(value) = headers.get(REQUEST) else { return Ok(None) };
    let text = value.to_str().unwrap_or("");
    match u128::from_str_radix(text, 16) {
        Ok(number) if text.len() == 32 => Ok(Some(number)),
        _ => Err(ErrorKind::BadArgument { why: format!("{REQUEST} is 32 hexadecimal digits") }),
    }
}

fn key(headers: &HeaderMap) -> Result<Option<Vec<u8>>, ErrorKind> {
    let bad = |why| ErrorKind::BadArgument { why };
    if headers.get_all(IDEMPOTENCY_KEY).iter().chain(headers.get_all(REQUEST)).count() > 1 {
        return Err(bad(format!("the call has several ids; send one {IDEMPOTENCY_KEY} or one {REQUEST}")));
    }
    let Some(value) = headers.get(IDEMPOTENCY_KEY) else { return Ok(None) };
    match unquote(value.as_bytes().trim_ascii()) {
        Some(key) if (1..=KEY_BYTES).contains(&key.len()) => Ok(Some(key)),
        Some(key) => Err(bad(format!("{IDEMPOTENCY_KEY} has 1 to {KEY_BYTES} bytes, not {}", key.len()))),
        None => Err(bad(format!(
            r#"{IDEMPOTENCY_KEY} begins with a quote, so end it with one, and write \" and \\ inside"#
        ))),
    }
}

/// Reads a quoted string (RFC 8941, section 3.3.3). Other text stays as it is.
fn unquote(text: &[u8]) -> Option<Vec<u8>> {
    let Some(quoted) = text.strip_prefix(b"\"") else { return Some(text.into()) };
    let (mut rest, mut key) = (quoted.iter().copied(), Vec::new());
    loop {
        match rest.next()? {
            b'"' => return rest.next().is_none().then_some(key),
            b'\\' => key.push(rest.next().filter(|byte| b"\"\\".contains(byte))?),
            byte => key.push(byte),
        }
    }
}

fn hash(parts: [&[u8]; 4]) -> RequestId {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    RequestId(hash.finalize()[..16].iter().fold(0, |id, byte| id << 8 | u128::from(*byte)))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const SEVEN: (&str, &str) = (REQUEST, "00000000000000000000000000000007");

    fn read(ids: Ids, caller: u8, headers: &[(&str, &str)]) -> Result<Option<RequestId>, ErrorKind> {
        let principal = crate::grpc::Principal([caller; 32]);
        let caller = Authenticated { principal, name: String::new(), role: "call" };
        let request = http::Request::post("/shop.Till/pay").extension(caller);
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, value.as_bytes()));
        ids.read(&request.body(()).unwrap().into_parts().0)
    }

    #[test]
    fn a_key_is_any_text_and_a_malformed_one_is_refused() {
        let key = |text: &str| read(Ids::Once, 1, &[(IDEMPOTENCY_KEY, text)]);
        assert_eq!(key("order 1"), Ok(Some(RequestId(0x6d29_9546_aa6d_2540_b4da_4670_1c29_ab68))));
        assert_eq!(key(r#""é \"a\" \\""#).unwrap(), key(r#"é "a" \"#).unwrap());
        for bad in ["", r#""""#, "\"", r#""a"b"#, r#""a\n""#, r#""a\""#, &"x".repeat(256)] {
            assert_matches!(key(bad), Err(ErrorKind::BadArgument { .. }), "{bad}");
        }
        assert!(read(Ids::Once, 1, &[(IDEMPOTENCY_KEY, "a"), SEVEN]).is_err());
    }

    #[test]
    fn a_caller_without_a_token_cannot_choose_the_id_of_a_stored_answer() {
        let request = http::Request::post("/shop.Till/pay").header(SEVEN.0, SEVEN.1);
        let head = request.body(()).unwrap().into_parts().0;
        let id = |ids: Ids| ids.read(&head).unwrap().unwrap();
        assert_eq!(id(Ids::Plain), RequestId(7));
        assert_ne!(id(Ids::Scoped), RequestId(7));
        assert_ne!(id(Ids::Once), RequestId(7));
    }

    #[test]
    fn ids_belong_to_their_caller_unless_the_program_keeps_no_answers() {
        assert_eq!(read(Ids::Plain, 1, &[SEVEN, (IDEMPOTENCY_KEY, "")]), Ok(Some(RequestId(7))));
        assert_eq!(read(Ids::Plain, 1, &[(IDEMPOTENCY_KEY, "a")]), Ok(None));
        for ids in [Ids::Scoped, Ids::Once] {
            assert_eq!(
                read(ids, 1, &[SEVEN]),
                Ok(Some(RequestId(0xa098_928e_17ba_c859_f899_8354_4535_62b2)))
            );
            assert_ne!(read(ids, 1, &[SEVEN]), read(ids, 2, &[SEVEN]));
        }
    }
}
