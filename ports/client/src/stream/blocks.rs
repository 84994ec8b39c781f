//! The compressed form of a gateway's copy. The first member that needs a block makes it; the others get the same bytes.

use std::collections::BTreeMap;

use super::{Message, Position, Tail};
use crate::wire::{Data, block};

/// A block ends with the message that brings it to this size.
const BLOCK_BYTES: usize = 16 * 1024;
/// The memory of a block beside its packet.
const OVERHEAD: usize = 96;

/// The blocks of one copy. It has none until a member asks for one.
#[derive(Default)]
pub(crate) struct Blocks(Option<Box<Kept>>);

#[derive(Default)]
struct Kept {
    /// By the position before the first message, and by whether binary bodies stay binary.
    blocks: BTreeMap<(Position, bool), Block>,
    bytes: usize,
}

struct Block {
    count: u64,
    /// `None` if compression saves nothing.
    packet: Option<Box<[u8]>>,
}

impl Blocks {
    /// How many messages after `at` go together, and their compressed packet if that is smaller.
    ///
    /// A member may get the packet if it may get the first message: one that some members skip is a block of its own.
    pub(crate) fn after(&mut self, copy: &Tail, at: Position, is_binary: bool) -> (u64, Option<&[u8]>) {
        if self.0.as_ref().is_none_or(|kept| !kept.blocks.contains_key(&(at, is_binary))) {
            let messages = || self.messages(copy, at, is_binary);
            let count = messages().count() as u64;
            if messages().map(Message::size).sum::<usize>() < block::LEAST_BYTES {
                return (count, None);
            }
            let mut packets = Vec::new();
            messages().for_each(|message| put_event(&mut packets, message, is_binary));
            let block = Block { count, packet: block::compress(&packets) };
            self.trim(copy);
            let kept = self.0.get_or_insert_default();
            kept.bytes += block.bytes();
            kept.blocks.insert((at, is_binary), block);
        }
        let block = &self.0.get_or_insert_default().blocks[&(at, is_binary)];
        (block.count, block.packet.as_deref())
    }

    /// The memory that they take.
    pub(crate) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |kept| kept.bytes)
    }

    /// Drops the blocks that begin before the copy, and the oldest while they take more memory than the copy.
    pub(crate) fn trim(&mut self, copy: &Tail) {
        let Some(kept) = &mut self.0 else { return };
        while let Some(oldest) = kept.blocks.first_entry() {
            if oldest.key().0 >= copy.base() && kept.bytes <= copy.bytes() {
                return;
            }
            kept.bytes -= oldest.remove().bytes();
        }
        self.0 = None;
    }

    /// Those of a new block. It ends where another begins, so a member that is out of step makes only one.
    fn messages<'a>(
        &self,
        copy: &'a Tail,
        at: Position,
        is_binary: bool,
    ) -> impl Iterator<Item = &'a Message> + use<'a> {
        let mut later =
            self.0.iter().flat_map(|kept| kept.blocks.range((at, is_binary)..)).map(|(key, _)| key);
        let end = later.find(|(next, form)| next.stream == at.stream && *form == is_binary);
        let offsets = at.offset..end.map_or(u64::MAX, |(next, _)| next.offset);
        let mut bytes = 0;
        offsets.zip(copy.after(at.offset)).map_while(move |(offset, message)| {
            let fits = offset == at.offset || bytes < BLOCK_BYTES && message.is_for_all();
            bytes += if message.is_for_all() { message.size() } else { BLOCK_BYTES };
            fits.then_some(message)
        })
    }
}

impl Block {
    fn bytes(&self) -> usize {
        OVERHEAD + self.packet.as_deref().map_or(0, <[u8]>::len)
    }
}

/// Adds a message's packet for a client with our extension.
pub(crate) fn put_event(out: &mut Vec<u8>, message: &Message, is_binary: bool) {
    let push = Data::Push(message.name().as_bytes());
    match message.binary_body() {
        None => push.put(out, message.json()),
        Some(body) if is_binary => push.put_binary(out, body),
        Some(_) => push.put(out, &message.as_json()),
    }
}

#[cfg(test)]
mod tests {
    use millet_core::BootTime;

    use super::*;

    #[test]
    fn a_block_is_made_once_and_goes_with_its_messages() {
        let (mut copy, mut blocks) = (Tail::new(Position::default()), Blocks::default());
        let at = |offset| Position { offset, ..Position::default() };
        let message = Message::new("e", &"1".repeat(200)).unwrap();
        (0..6).for_each(|_| copy.push(message.clone(), BootTime(0)));
        assert_eq!(blocks.after(&copy, at(5), true), (1, None), "too small");
        let first = blocks.after(&copy, at(2), true).1.unwrap().as_ptr();
        copy.push(message, BootTime(0));
        let (count, again) = blocks.after(&copy, at(2), true);
        assert_eq!((count, again.unwrap().as_ptr()), (4, first));
        assert_eq!(blocks.after(&copy, at(0), true).0, 2, "it ends where the next begins");
        (0..3).for_each(|_| copy.drop_oldest());
        assert_ne!(blocks.bytes(), 0);
        blocks.trim(&copy);
        assert_eq!(blocks.bytes(), 0);
    }
}
