//! pomelo's route dictionary: two bytes in place of a route or an event's name.

use std::collections::BTreeMap;

use millet_core::ErrorKind;
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{CODED, Data, Kind, ROUTE_BYTES, put_packet, take_id};
use crate::{Reason, limits};

/// Names with their codes. The codes begin at 1, since clients take 0 for none.
#[derive(Debug, Deserialize)]
#[serde(try_from = "Vec<String>")]
pub(crate) struct Dictionary {
    names: Vec<String>,
    codes: BTreeMap<String, u16>,
    /// The fields that it adds to `sys` in the handshake's answer, and their size as JSON.
    pub(crate) sys: Value,
    pub(crate) sys_bytes: usize,
}

impl TryFrom<Vec<String>> for Dictionary {
    type Error = ErrorKind;

    fn try_from(names: Vec<String>) -> Result<Self, ErrorKind> {
        if names.iter().map(String::len).sum::<usize>() > limits::DICTIONARY_BYTES {
            let what = "the names in the route dictionary".into();
            return Err(ErrorKind::TooLarge { what, limit: limits::DICTIONARY_BYTES });
        }
        let mut codes = BTreeMap::new();
        for (name, code) in names.iter().zip(1..) {
            if !(1..=ROUTE_BYTES).contains(&name.len()) || codes.insert(name.clone(), code).is_some() {
                let why =
                    format!("{name:?}: a name in the route dictionary has 1 to 255 bytes and is listed once");
                return Err(ErrorKind::BadArgument { why });
            }
        }
        // A list, not pomelo's object: pypomelo looks a code up as a number.
        let by_code: Value = [""].into_iter().chain(names.iter().map(String::as_str)).collect();
        let hash = Sha256::digest(by_code.to_string());
        let version = hash[..8].iter().fold(0, |all, byte| all << 8 | u64::from(*byte)).to_string();
        let sys = json!({
            "useDict": true, "dictVersion": version, "dict": codes, "routeToCode": codes, "codeToRoute": by_code,
        });
        Ok(Self { names, codes, sys_bytes: sys.to_string().len(), sys })
    }
}

impl Dictionary {
    /// As [`Data::read`], also for a call with a code. An unknown code is the empty route, which no method has.
    pub(crate) fn read<'a>(&'a self, packet: &'a [u8]) -> Result<(Data<'a>, &'a [u8]), Reason> {
        let Some((&flag @ (0x01 | 0x03), mut rest)) = packet.split_first() else { return Data::read(packet) };
        let id = (flag == 0x01).then(|| take_id(&mut rest).ok_or(Reason::BadPacket)).transpose()?;
        let (code, body) = rest.split_first_chunk().ok_or(Reason::BadPacket)?;
        let name = usize::from(u16::from_be_bytes(*code)).checked_sub(1).and_then(|at| self.names.get(at));
        let route = name.map_or(&[][..], String::as_bytes);
        Ok((id.map_or(Data::Notify(route), |id| Data::Request(id, route)), body))
    }

    /// Adds a push, with the event's code if it has one.
    pub(crate) fn put_push(&self, out: &mut Vec<u8>, name: &str, json: &str) {
        match self.codes.get(name) {
            Some(code) => {
                put_packet(out, Kind::Data, &[&[0x06 | CODED], &code.to_be_bytes(), json.as_bytes()])
            }
            None => Data::Push(name.as_bytes()).put(out, json),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_is_the_bytes_that_pomelo_writes() {
        let (dictionary, mut out) =
            (Dictionary::try_from(Vec::from_iter(('a'..='g').map(String::from))).unwrap(), Vec::new());
        dictionary.put_push(&mut out, "g", r#"{"n":1}"#);
        assert_eq!(out, b"\x04\0\0\x0a\x07\0\x07{\"n\":1}");
    }

    #[test]
    fn bad_names_and_too_many_are_refused() {
        let many = (0..5000).map(|n| n.to_string()).collect();
        for names in [vec![String::new()], vec!["a".repeat(256)], vec!["a".into(); 2], many] {
            assert!(Dictionary::try_from(names).is_err());
        }
    }
}
