//! The packet of type 15: whole packets as one LZ4 block, after their size in four bytes, lowest first.
//!
//! Only a client that has offered `lz4` gets it. A gateway never decompresses (E32).

use super::HEAD_BYTES;

pub(crate) const TYPE: u8 = 15;
/// Less is not compressed: the headers of TCP and IP outweigh the gain.
pub(crate) const LEAST_BYTES: usize = 256;

/// `None` unless the packet is smaller than `packets`.
pub(crate) fn compress(packets: &[u8]) -> Option<Box<[u8]>> {
    let body = (packets.len() >= LEAST_BYTES).then(|| lz4_flex::block::compress_prepend_size(packets))?;
    let [.., high, middle, low] = body.len().to_be_bytes();
    (HEAD_BYTES + body.len() < packets.len()).then(|| [&[TYPE, high, middle, low][..], &body].concat().into())
}

/// The packets in such a packet's body. `None` if it is damaged, or names a size of 16 MiB or more.
pub(crate) fn decompress(body: &[u8]) -> Option<Vec<u8>> {
    let [_, _, _, 0, ..] = body else { return None };
    lz4_flex::block::decompress_size_prepended(body).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_are_compressed_only_if_that_saves_bytes() {
        let distinct: Vec<u8> = (0..=255).collect();
        assert_eq!(compress(&distinct), None);
        let twice = distinct.repeat(2);
        assert_eq!(decompress(&compress(&twice).unwrap()[HEAD_BYTES..]), Some(twice));
    }
}
