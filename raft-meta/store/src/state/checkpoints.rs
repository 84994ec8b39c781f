//! Copies of a state whose engine has checkpoints: read from a pinned view, and written into a second engine (S3).
//! Both have the form of a snapshot's content (`copy`), and hold one page of it in memory.

use std::{
    io::{self, Cursor, Read, Write},
    sync::Arc,
};

use bytes::{Buf as _, Bytes, BytesMut};

use super::{
    copy::{Copied, END, FILL_BYTES, write_end, write_row},
    decode_mark, encode_mark,
};
use crate::{
    engine::{Checkpoints, Put, Staged, View},
    group::Applied,
};

/// No row is nearly so long.
const ROW_BYTES: usize = 64 << 20;

/// Works on the checkpoints of a running machine, from any thread. All methods but `bytes` wait for the disk.
#[derive(Clone)]
pub struct Checkpointer {
    pub(super) rows: Arc<Copied>,
    pub(super) checkpoints: Arc<dyn Checkpoints>,
}

impl Checkpointer {
    /// Makes a checkpoint of every entry that is applied so far.
    pub fn checkpoint(&self) -> io::Result<()> {
        self.rows.engine.guard()
    }

    /// About the size of a copy.
    pub fn bytes(&self) -> u64 {
        self.checkpoints.bytes()
    }

    /// The last entry of the newest checkpoint, and its content.
    pub fn pin(&self) -> io::Result<(Applied, Box<dyn Read + Send>)> {
        let view = self.checkpoints.pin()?;
        let applied = view.mark().map_or(Ok(Applied::default()), decode_mark)?;
        Ok((applied, Box::new(Content { view: Some(view), page: Cursor::default() })))
    }

    /// Begins a second engine.
    pub fn stage(&self) -> io::Result<Staging> {
        let (rows, staged) = (Arc::clone(&self.rows), Arc::clone(&self.checkpoints).stage()?);
        Ok(Staging { rows, staged, unread: BytesMut::new() })
    }
}

struct Content {
    /// `None` after its last page.
    view: Option<Box<dyn View>>,
    page: Cursor<Vec<u8>>,
}

impl Read for Content {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while let (false, Some(view)) = (self.page.has_remaining(), &mut self.view) {
            self.page.set_position(0);
            let page = self.page.get_mut();
            page.clear();
            if let Some(rows) = view.next_page()? {
                rows.iter().try_for_each(|(key, value)| write_row(page, key, value))?;
            } else {
                write_end(page)?;
                self.view = None;
            }
        }
        self.page.read(into)
    }
}

/// A second engine, which takes a copy's content in pieces of any size. Dropping it removes its files.
pub struct Staging {
    rows: Arc<Copied>,
    staged: Box<dyn Staged>,
    unread: BytesMut,
}

impl Staging {
    /// Stores the last rows. Fails unless the content has ended with them.
    pub fn finish(&mut self) -> io::Result<()> {
        self.flush()?;
        match self.unread.strip_prefix(&END.to_be_bytes()) {
            Some([]) => Ok(()),
            Some(_) => Err(invalid("the snapshot goes on behind its last row")),
            None => {
                Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the snapshot ends in the middle of a row"))
            }
        }
    }

    /// Replaces the machine's engine. The machine must apply nothing meanwhile, and then
    /// [`reopen`](crate::group::GroupMachine::reopen).
    pub fn switch(mut self, applied: &Applied) -> io::Result<()> {
        self.finish()?;
        self.rows.replace(|engine| {
            // Empties the write buffer, whose rows belong to the first engine.
            engine.guard()?;
            self.staged.switch(Some(&encode_mark(applied)))
        })
    }

    /// The next row, if all of it has come.
    fn take_row(&mut self) -> Option<Put> {
        let mut rest = &self.unread[..];
        let (key, value) = (rest.try_get_u32().ok()? as usize, rest.try_get_u32().ok()? as usize);
        rest.get(key..)?.get(..value)?;
        self.unread.advance(8);
        let mut take = |bytes| Bytes::from(self.unread.split_to(bytes));
        Some((take(key), Some(take(value))))
    }
}

impl Write for Staging {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.unread.extend_from_slice(bytes);
        if self.unread.len() >= FILL_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let puts = Vec::from_iter(std::iter::from_fn(|| self.take_row()));
        if self.unread.len() > ROW_BYTES {
            return Err(invalid("a row of the snapshot has no end"));
        }
        if puts.is_empty() { Ok(()) } else { self.staged.put(&puts) }
    }
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}
