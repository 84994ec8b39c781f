//! The packet of type 7: `id of the watch | part | payload`. Only a client that watches a view gets it.

use bytes::{Buf as _, BytesMut};

pub(crate) const TYPE: u8 = 7;

/// What the payload is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Part {
    Snapshot = 0,
    Patch = 1,
    Failure = 2,
}

pub(crate) fn put(out: &mut Vec<u8>, id: u16, part: Part, payload: &[u8]) {
    let ([.., high, middle, low], [id_high, id_low]) = ((3 + payload.len()).to_be_bytes(), id.to_be_bytes());
    // With room for the head of a WebSocket frame.
    out.reserve(4 + 7 + payload.len());
    out.extend([TYPE, high, middle, low, id_high, id_low, part as u8]);
    out.extend_from_slice(payload);
}

/// Takes the body of the first packet, if that is whole.
pub(crate) fn take(input: &mut BytesMut) -> Option<BytesMut> {
    let &[_, high, middle, low] = input.first_chunk()?;
    let length = u32::from_be_bytes([0, high, middle, low]) as usize;
    (input.len() >= 4 + length).then(|| {
        input.advance(4);
        input.split_to(length)
    })
}

pub(crate) fn read(body: &[u8]) -> Option<(u16, Part, &[u8])> {
    let (&[high, low, part], payload) = body.split_first_chunk()?;
    let part = *[Part::Snapshot, Part::Patch, Part::Failure].get(usize::from(part))?;
    Some((u16::from_be_bytes([high, low]), part, payload))
}
