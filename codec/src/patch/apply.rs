//! Follows a patch. Each byte of the old value and of the patch is copied at most once, and an edit goes no deeper
//! than the old value. The caller checks the result, and with it what the patch has brought.

use crate::patch::{
    error::Error,
    wire::{Kind, Reader, enclose},
};

/// Writes what the next change of `patch` makes of `old`.
pub(crate) fn change(old: &[u8], patch: &mut Reader<'_>, out: &mut Vec<u8>) -> Result<(), Error> {
    if Reader::open(patch.0)?.0 != Kind::Edit {
        out.extend(patch.value()?);
        return Ok(());
    }
    let (kind, mut old) = Reader::open(old)?;
    if !kind.has_entries() {
        return Err(Error::Malformed("it edits a value that is neither a list nor an object"));
    }
    let (start, (_, step_count)) = (out.len(), patch.head()?);
    for _ in 0..step_count {
        let before = *patch;
        let (step, count) = patch.head()?;
        if step == Kind::Keep {
            out.extend(old.entries(kind, count)?);
        } else if step == Kind::Remove {
            old.entries(kind, count)?;
        } else if step == Kind::Insert {
            out.extend(patch.entries(kind, count)?);
        } else {
            *patch = before;
            if kind == Kind::Object {
                out.extend(old.value()?);
            }
            change(old.value()?, patch, out)?;
        }
    }
    out.extend(old.0);
    enclose(out, start, kind);
    Ok(())
}
