//! pomelo's route dictionary: two bytes in place of a route or an event's name.

use millet_core::gateway::Dictionary;

use super::{CODED, Data, Kind, put_packet, take_id};
use crate::Reason;

/// As [`Data::read`], also for a call with a code. An unknown code is the empty route, which no method has.
pub(crate) fn read_coded<'a>(
    dictionary: &'a Dictionary,
    packet: &'a [u8],
) -> Result<(Data<'a>, &'a [u8]), Reason> {
    let Some((&flag @ (0x01 | 0x03), mut rest)) = packet.split_first() else { return Data::read(packet) };
    let id = (flag == 0x01).then(|| take_id(&mut rest).ok_or(Reason::BadPacket)).transpose()?;
    let (code, body) = rest.split_first_chunk().ok_or(Reason::BadPacket)?;
    let name = usize::from(u16::from_be_bytes(*code)).checked_sub(1).and_then(|at| dictionary.names.get(at));
    let route = name.map_or(&[][..], String::as_bytes);
    Ok((id.map_or(Data::Notify(route), |id| Data::Request(id, route)), body))
}

/// Adds a push, with the event's code if it has one.
pub(crate) fn put_coded_push(dictionary: &Dictionary, out: &mut Vec<u8>, name: &str, json: &str) {
    match dictionary.codes.get(name) {
        Some(code) => put_packet(out, Kind::Data, &[&[0x06 | CODED], &code.to_be_bytes(), json.as_bytes()]),
        None => Data::Push(name.as_bytes()).put(out, json),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_is_the_bytes_that_pomelo_writes() {
        let (dictionary, mut out) =
            (Dictionary::try_from(Vec::from_iter(('a'..='g').map(String::from))).unwrap(), Vec::new());
        put_coded_push(&dictionary, &mut out, "g", r#"{"n":1}"#);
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
