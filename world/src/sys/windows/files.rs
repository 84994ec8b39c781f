//! Files on Windows, with Unix's rules for names and locks.

use std::{
    fs::{self, File},
    hash::{BuildHasher as _, RandomState},
    io,
    os::windows::{
        fs::{FileExt as _, OpenOptionsExt as _},
        io::{AsRawHandle as _, AsRawSocket as _},
    },
    path::{Path, PathBuf},
    ptr::null_mut,
    time::{Duration, Instant},
};

use tokio::net::TcpStream;
use windows_sys::Win32::{
    Foundation::ERROR_LOCK_VIOLATION,
    Networking::WinSock::{FIONREAD, SOCKET, ioctlsocket},
    Storage::FileSystem::{FILE_FLAG_BACKUP_SEMANTICS, GetDiskFreeSpaceExW, LockFile, UnlockFile},
};

use super::call::{check, wide};

/// A lock forbids reads too, so it covers one byte far behind the content.
const LOCKED_BYTE: u32 = 1 << 30;
/// Windows releases the locks of a killed process after a while.
const LOCK_WAIT: Duration = Duration::from_secs(2);
const LOCK_PAUSE: Duration = Duration::from_millis(20);
/// The extension of a file that is removed, and may still be open.
const REMOVED: &str = "millet-removed";
/// The longest path that works without the prefix `\\?\`.
const PLAIN_PATH: usize = 259;

/// Unix's methods. Here they move the file's cursor.
pub trait FileExt {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    fn read_exact_at(&self, into: &mut [u8], offset: u64) -> io::Result<()>;
}

impl FileExt for File {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        in_parts(bytes.len(), io::ErrorKind::WriteZero, |done| {
            self.seek_write(&bytes[done..], offset + done as u64)
        })
    }

    fn read_exact_at(&self, into: &mut [u8], offset: u64) -> io::Result<()> {
        in_parts(into.len(), io::ErrorKind::UnexpectedEof, |done| {
            self.seek_read(&mut into[done..], offset + done as u64)
        })
    }
}

fn in_parts(
    bytes: usize,
    short: io::ErrorKind,
    mut part: impl FnMut(usize) -> io::Result<usize>,
) -> io::Result<()> {
    let mut done = 0;
    while done < bytes {
        match part(done)? {
            0 => return Err(short.into()),
            more => done += more,
        }
    }
    Ok(())
}

pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::options().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(dir)?.sync_all()
}

/// NTFS replaces an open file in one step. FAT and Wine refuse that, and need two.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(e) if e.kind() == io::ErrorKind::PermissionDenied && to.is_file() => {
            tracing::warn!(file = %to.display(), "cannot replace an open file atomically: replacing it in two steps");
            let old = move_aside(to)?;
            match fs::rename(from, to) {
                Ok(()) => delete(&old),
                failed => fs::rename(old, to).and(failed),
            }
        }
        done => done,
    }
}

/// Frees the name at once. On FAT and under Wine, a removed file keeps its name while it is open.
pub fn remove_file(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    delete(&move_aside(path)?)
}

/// Whether a listing must skip this file. Also deletes it, in case a crash has interrupted its removal.
pub fn is_removed(path: &Path) -> bool {
    let is_removed = path.extension().is_some_and(|extension| extension == REMOVED);
    if is_removed {
        let _still_open = fs::remove_file(path);
    }
    is_removed
}

fn move_aside(path: &Path) -> io::Result<PathBuf> {
    let aside = path.with_file_name(format!("{:016x}.{REMOVED}", RandomState::new().hash_one(path)));
    fs::rename(path, &aside)?;
    Ok(aside)
}

/// A listing may have deleted it first.
fn delete(aside: &Path) -> io::Result<()> {
    fs::remove_file(aside).or_else(|e| if aside.exists() { Err(e) } else { Ok(()) })
}

pub fn canonicalize(path: &Path) -> io::Result<PathBuf> {
    let full = fs::canonicalize(path)?;
    let Some(rest) = full.to_str().and_then(|text| text.strip_prefix(r"\\?\")) else { return Ok(full) };
    let plain = rest.strip_prefix(r"UNC\").map_or_else(|| rest.to_owned(), |share| format!(r"\\{share}"));
    let is_same = plain.len() <= PLAIN_PATH && fs::canonicalize(&plain).is_ok_and(|again| again == full);
    Ok(if is_same { plain.into() } else { full })
}

pub fn free_bytes(dir: &Path) -> Option<u64> {
    // The name of a network folder must end with a separator.
    let (name, mut free) = (wide(dir.join("")).ok()?, 0);
    // SAFETY: the name ends with a zero, and the other two results are optional.
    check(unsafe { GetDiskFreeSpaceExW(name.as_ptr(), &mut free, null_mut(), null_mut()) }).ok()?;
    Some(free)
}

pub fn lock_exclusive(file: &File) -> io::Result<()> {
    let began = Instant::now();
    loop {
        // SAFETY: the handle is open.
        match check(unsafe { LockFile(file.as_raw_handle(), LOCKED_BYTE, 0, 1, 0) }) {
            Err(e) if e.raw_os_error() == Some(ERROR_LOCK_VIOLATION.cast_signed()) => {}
            done => return done,
        }
        if began.elapsed() > LOCK_WAIT {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        std::thread::sleep(LOCK_PAUSE);
    }
}

pub fn unlock(file: &File) -> io::Result<()> {
    // SAFETY: the handle is open.
    check(unsafe { UnlockFile(file.as_raw_handle(), LOCKED_BYTE, 0, 1, 0) })
}

/// Whether a read would find bytes or an error.
pub fn has_input(socket: &TcpStream) -> bool {
    let mut bytes = 0;
    // SAFETY: the socket is open, and the call writes one `u32`.
    let error = unsafe { ioctlsocket(socket.as_raw_socket() as SOCKET, FIONREAD, &mut bytes) };
    error != 0 || bytes != 0
}
