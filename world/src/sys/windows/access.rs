//! Files and folders that only their owner may use, by access lists.

use std::{
    ffi::c_void,
    fs::{self, File},
    io,
    os::windows::io::AsRawHandle as _,
    path::Path,
    ptr::null_mut,
};

use windows_sys::Win32::{
    Foundation::{GENERIC_ALL, GENERIC_READ, GENERIC_WRITE, LocalFree},
    Security::{
        ACCESS_ALLOWED_ACE, ACE_HEADER, ACL,
        Authorization::{
            ConvertSidToStringSidW, ConvertStringSecurityDescriptorToSecurityDescriptorW, GetSecurityInfo,
            SDDL_REVISION_1, SE_FILE_OBJECT,
        },
        DACL_SECURITY_INFORMATION, GetAce, GetTokenInformation, OWNER_SECURITY_INFORMATION, PSID,
        SECURITY_ATTRIBUTES, TOKEN_QUERY, TOKEN_USER, TokenUser,
    },
    Storage::FileSystem::{
        CREATE_NEW, CreateDirectoryW, CreateFileW, FILE_APPEND_DATA, FILE_ATTRIBUTE_NORMAL, FILE_READ_DATA,
        FILE_SHARE_DELETE, FILE_SHARE_READ, FILE_SHARE_WRITE, FILE_WRITE_DATA, WRITE_DAC, WRITE_OWNER,
    },
    System::Threading::{GetCurrentProcess, OpenProcessToken},
};

use super::call::{check, owned, wide};

/// The system and the administrators can read any file, as root can.
const PRIVILEGED: [&str; 2] = ["S-1-5-18", "S-1-5-32-544"];
/// `ACCESS_ALLOWED_ACE_TYPE` and `ACCESS_DENIED_ACE_TYPE`.
const ALLOWS: u8 = 0;
const DENIES: u8 = 1;
/// Rights that give every other right.
const CONTROL: u32 = GENERIC_ALL | WRITE_DAC | WRITE_OWNER;
/// Unix's mode bits for other users, and the rights that correspond to them.
const RIGHTS: [(u32, u32); 2] = [
    (0o044, CONTROL | GENERIC_READ | FILE_READ_DATA),
    (0o022, CONTROL | GENERIC_WRITE | FILE_WRITE_DATA | FILE_APPEND_DATA),
];

pub fn create_private(path: &Path) -> io::Result<File> {
    let (name, descriptor) = (new_name(path)?, owner_only("")?);
    let (access, share) =
        (GENERIC_READ | GENERIC_WRITE, FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE);
    let attributes = attributes(&descriptor);
    // SAFETY: the name ends with a zero, the descriptor outlives the call, and the handle is new.
    let handle = unsafe {
        owned(CreateFileW(
            name.as_ptr(),
            access,
            share,
            &attributes,
            CREATE_NEW,
            FILE_ATTRIBUTE_NORMAL,
            null_mut(),
        ))
    };
    handle.map(File::from)
}

pub fn create_dir(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(Path::new(".").join(dir))?;
    let missing: Vec<_> = dir.ancestors().take_while(|folder| !folder.is_dir()).collect();
    // Files and folders inside inherit the entry.
    let descriptor = owner_only("OICI")?;
    for folder in missing.into_iter().rev() {
        let name = new_name(folder)?;
        // SAFETY: the name ends with a zero, and the descriptor outlives the call.
        let made = check(unsafe { CreateDirectoryW(name.as_ptr(), &attributes(&descriptor)) });
        if made.is_err() && !folder.is_dir() {
            return made;
        }
    }
    Ok(())
}

pub fn is_private(file: &File, others: u32) -> io::Result<bool> {
    let forbidden =
        RIGHTS.iter().filter(|(mode, _)| others & mode != 0).fold(0_u32, |all, (_, rights)| all | rights);
    let user = user_id()?;
    let is_trusted = |id: String| id == user || PRIVILEGED.contains(&id.as_str());
    let (mut owner, mut list, mut descriptor) = (null_mut::<c_void>(), null_mut::<ACL>(), Local(null_mut()));
    let wanted = OWNER_SECURITY_INFORMATION | DACL_SECURITY_INFORMATION;
    // SAFETY: `owner`, `list` and its entries point into `descriptor`, which lives to the end of the function. An entry
    // is read as the type that its header names.
    unsafe {
        let error = GetSecurityInfo(
            file.as_raw_handle(),
            SE_FILE_OBJECT,
            wanted,
            &mut owner,
            null_mut(),
            &mut list,
            null_mut(),
            &mut descriptor.0,
        );
        if error != 0 {
            return Err(io::Error::from_raw_os_error(error.cast_signed()));
        }
        // Without a list, everybody has every right.
        if owner.is_null() || list.is_null() || !is_trusted(id_text(owner)?) {
            return Ok(false);
        }
        for index in 0..(*list).AceCount {
            let mut entry = null_mut::<c_void>();
            check(GetAce(list, index.into(), &mut entry))?;
            let allowed = entry.cast::<ACCESS_ALLOWED_ACE>();
            let is_harmless = match (*entry.cast::<ACE_HEADER>()).AceType {
                ALLOWS => {
                    (*allowed).Mask & forbidden == 0
                        || is_trusted(id_text((&raw mut (*allowed).SidStart).cast())?)
                }
                kind => kind == DENIES,
            };
            if !is_harmless {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// The canonical name of something that does not exist yet. Only such a name may exceed 260 characters.
fn new_name(path: &Path) -> io::Result<Vec<u16>> {
    let path = std::path::absolute(path)?;
    match path.parent().zip(path.file_name()) {
        Some((folder, name)) => wide(fs::canonicalize(folder)?.join(name)),
        None => wide(&path),
    }
}

/// Memory that a call has allocated.
struct Local(*mut c_void);

impl Drop for Local {
    fn drop(&mut self) {
        // SAFETY: it is null, or comes from a call that asks for `LocalFree`.
        unsafe { LocalFree(self.0) };
    }
}

/// A security descriptor that gives this user every right, and inherits none for others.
fn owner_only(flags: &str) -> io::Result<Local> {
    let user = user_id()?;
    let text = wide(format!("O:{user}D:P(A;{flags};FA;;;{user})"))?;
    let mut descriptor = Local(null_mut());
    // SAFETY: the text ends with a zero, and the size is optional.
    check(unsafe {
        ConvertStringSecurityDescriptorToSecurityDescriptorW(
            text.as_ptr(),
            SDDL_REVISION_1,
            &mut descriptor.0,
            null_mut(),
        )
    })?;
    Ok(descriptor)
}

fn attributes(descriptor: &Local) -> SECURITY_ATTRIBUTES {
    SECURITY_ATTRIBUTES {
        nLength: size_of::<SECURITY_ATTRIBUTES>() as u32,
        lpSecurityDescriptor: descriptor.0,
        bInheritHandle: 0,
    }
}

/// The security identifier of this process's user.
fn user_id() -> io::Result<String> {
    // Room for a `TOKEN_USER` and the longest identifier, which has 68 bytes.
    let mut buffer = [0_u64; 16];
    let (mut token, mut bytes) = (null_mut(), size_of_val(&buffer) as u32);
    // SAFETY: the token is new. The buffer is aligned and has `bytes` bytes, and the identifier lies within it.
    unsafe {
        check(OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY, &mut token))?;
        let (token, user) = (owned(token)?, buffer.as_mut_ptr().cast::<TOKEN_USER>());
        check(GetTokenInformation(token.as_raw_handle(), TokenUser, user.cast(), bytes, &mut bytes))?;
        id_text((*user).User.Sid)
    }
}

/// # Safety
/// `id` points to a security identifier.
unsafe fn id_text(id: PSID) -> io::Result<String> {
    let mut text = null_mut::<u16>();
    // SAFETY: the call returns a text that ends with a zero. It is copied before it is freed.
    unsafe {
        check(ConvertSidToStringSidW(id, &mut text))?;
        let _freed = Local(text.cast());
        let units: Vec<u16> = (0..).map(|at| *text.add(at)).take_while(|unit| *unit != 0).collect();
        Ok(String::from_utf16_lossy(&units))
    }
}
