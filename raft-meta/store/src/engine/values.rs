//! Keeps large values out of sled's leaves. sled reads and rewrites a leaf of up to 16 rows whole, whatever their size.
//! So it stores a *cell*: a small value itself, or the offset, length and checksum of a large one in a separate file.
//!
//! Freed space is overwritten at once. That is safe because an engine that was not closed is never used again (R19).

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::{Buf, Bytes};
use millet_core::world::{Disk, DiskFile};
use xxhash_rust::xxh3::xxh3_64;

use super::extents::Extents;

const FILE: &str = "values";
/// A value of this size goes to the file, which keeps a leaf's values below 16 KiB.
const LARGE_BYTES: usize = 1024;
/// Space is given out in multiples of this, so that values of similar sizes fit each other's gaps.
const UNIT_BYTES: u64 = 256;
/// The first byte of a cell.
const INLINE: u8 = 0;
const IN_FILE: u8 = 1;

/// The file of large values.
pub(super) struct Values {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Created with the first large value.
    file: Option<Box<dyn DiskFile>>,
    extents: Extents,
}

/// The content of a large value's cell.
struct Pointer {
    offset: u64,
    len: u32,
    checksum: u64,
}

impl Pointer {
    fn of(cell: &[u8]) -> Option<Self> {
        let mut rest = cell.strip_prefix(&[IN_FILE]).filter(|rest| rest.len() == 8 + 4 + 8)?;
        Some(Self { offset: rest.get_u64(), len: rest.get_u32(), checksum: rest.get_u64() })
    }
}

/// The offset and length of the space that a cell holds in the file, if any.
pub(super) fn extent(cell: &[u8]) -> Option<(u64, u64)> {
    Pointer::of(cell).map(|at| (at.offset, space(at.len)))
}

fn space(len: u32) -> u64 {
    u64::from(len).next_multiple_of(UNIT_BYTES)
}

impl Values {
    /// Opens the file in `dir`. `used` has the [`extent`] of every cell.
    pub(super) fn open(disk: Arc<dyn Disk>, dir: &Path, used: Vec<(u64, u64)>) -> io::Result<Self> {
        let path = dir.join(FILE);
        let file = match disk.open(&path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => None,
            file => Some(file?),
        };
        Ok(Self { disk, path, file, extents: Extents::around(used) })
    }

    /// Stores a value and returns its cell.
    pub(super) fn write(&mut self, value: &[u8]) -> io::Result<Vec<u8>> {
        if value.len() < LARGE_BYTES {
            return Ok([&[INLINE], value].concat());
        }
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(self.disk.create(&self.path, 0)?),
        };
        let len = u32::try_from(value.len()).map_err(|_| io::Error::other("a value of 4 GiB"))?;
        let offset = self.extents.take(space(len));
        file.write_at(offset, value)?;
        Ok([&[IN_FILE][..], &offset.to_be_bytes(), &len.to_be_bytes(), &xxh3_64(value).to_be_bytes()]
            .concat())
    }

    /// The value of a cell. `InvalidData`: it is damaged.
    pub(super) fn read(&self, cell: &[u8]) -> io::Result<Bytes> {
        if let [INLINE, value @ ..] = cell {
            return Ok(Bytes::copy_from_slice(value));
        }
        let damaged = || {
            let why = "a value is not what was written; start this member again, and it is rebuilt";
            io::Error::new(io::ErrorKind::InvalidData, why)
        };
        let (at, file) = Pointer::of(cell).zip(self.file.as_ref()).ok_or_else(damaged)?;
        let mut value = vec![0; at.len as usize];
        file.read_at(at.offset, &mut value)?;
        if xxh3_64(&value) == at.checksum { Ok(value.into()) } else { Err(damaged()) }
    }

    /// Frees the space of a cell that was replaced or removed.
    pub(super) fn free(&mut self, cell: &[u8]) {
        if let Some((offset, len)) = extent(cell) {
            self.extents.free(offset, len);
        }
    }

    /// Cuts the free space off the file's end, and syncs the file.
    pub(super) fn flush(&self) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        file.set_len(self.extents.end)?;
        file.sync_data()
    }
}
