//! Loads a stored value and encodes it again, to find what its next save would lose (D3). Nothing is stored.
//!
//! The field must be of a grain that was created only for this, since its slot no longer logs or counts what it drops.

use bytes::Bytes;
use millet_codec::json::shrunk;
use millet_core::store::Version;

use crate::fields::{
    field::Field,
    rows::{Rows, in_row},
    slots::{Losses, Slot},
    stored::panic_as_error,
};

/// What a state would lose of this value.
///
/// # Errors
/// The value does not load, or cannot be saved again.
pub fn of_state(state: &mut dyn Field, stored: &[u8]) -> Result<Losses, String> {
    let slot = state.slot().clone();
    rehearse(&slot, stored, || state.load(Version(0), Some(stored)).and_then(|()| state.encode()))
}

/// What a table would lose of this row.
///
/// # Errors
/// As [`of_state`]. It names the row.
pub fn of_row(table: &Rows, key: &[u8], stored: &[u8]) -> Result<Losses, String> {
    let (slot, in_row) = (&table.slot, |why: String| in_row(&table.slot, key, &why));
    let Losses { missing, renamed } = rehearse(slot, stored, || {
        table.check_size(key, stored)?;
        table.parse(key, stored)?.encode(slot, key, Some(stored)).map_err(in_row)
    })?;
    Ok(Losses { missing: missing.map(in_row), renamed: renamed.map(in_row) })
}

fn rehearse(
    slot: &Slot,
    stored: &[u8],
    load_and_encode: impl FnOnce() -> Result<Bytes, String>,
) -> Result<Losses, String> {
    let noted = slot.builds.rehearsal.get_or_init(Default::default);
    *noted.lock() = Losses::default();
    let found = panic_as_error(|| {
        let again = load_and_encode()?;
        let (stored, again) = (slot.upgraded(stored)?.0, slot.upgraded(&again)?.0);
        Ok(shrunk(&String::from_utf8_lossy(&stored), &String::from_utf8_lossy(&again)))
    })?;
    let Losses { missing, renamed } = std::mem::take(&mut *noted.lock());
    let missing = missing.or_else(|| Some(slot.quote(found?)));
    Ok(Losses { missing: missing.map(|what| format!("its next save drops {what}")), renamed })
}
