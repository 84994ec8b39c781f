//! Checks a piece of an import against what its grain declares.

use std::collections::{BTreeMap, BTreeSet};

use millet_core::store::{INBOX_SLOT, Version};
use millet_runtime::{
    RowKey as _,
    commit::fields::{field::Field, stored::panic_as_error},
    data::HostedGrain,
};
use serde::Deserialize;

use crate::data::{
    error::DataError,
    expiry::{self, Expiry},
    import::piece::{Content, Entry, Piece},
    stores::{DEFAULT, HISTORY, Place, RECEIPTS, Stores},
};

/// The table in which `millet-commit` keeps the answers of `#[once]` methods. No grain declares it.
pub(super) const REQUESTS: &str = "millet.requests";

/// One of its rows.
#[derive(Deserialize)]
#[expect(dead_code, reason = "only its form is checked")]
struct Answered {
    until_ms: u64,
    digest: u64,
    answer: String,
}

/// The states and tables that the grain declares.
pub(super) fn declared(grain: &HostedGrain, stores: &Stores) -> Result<Vec<Place>, DataError> {
    let mut places = Vec::new();
    grain.visit(&mut |state| places.push(place_of(state, stores))).map_err(DataError::Refused)?;
    Ok(places)
}

/// What a grain declares about its states and tables.
pub(super) struct Declarations {
    /// Those that never go back (H4).
    pub(super) stays: BTreeSet<Place>,
    are_secret: BTreeMap<Place, bool>,
}

impl Declarations {
    pub(super) fn of(grain: &HostedGrain, stores: &Stores) -> Result<Self, DataError> {
        let (mut stays, mut are_secret) = (BTreeSet::from([Place::in_default(REQUESTS)]), BTreeMap::new());
        let mut see = |state: &mut dyn Field| {
            stays.extend(state.slot().is_never_restored().then(|| place_of(state, stores)));
            are_secret.insert(place_of(state, stores), state.slot().is_secret());
        };
        grain.visit(&mut see).map_err(DataError::Refused)?;
        Ok(Self { stays, are_secret })
    }

    pub(super) fn places(&self) -> impl Iterator<Item = &Place> {
        self.are_secret.keys()
    }

    pub(super) fn has(&self, place: &Place) -> bool {
        self.are_secret.contains_key(place)
    }

    /// Also true of what this build does not declare, because another build may keep it secret.
    pub(super) fn is_secret(&self, place: &Place) -> bool {
        self.are_secret.get(place) != Some(&false)
    }
}

/// Whether the grain could load the piece. With `unread`, only Millet's own states are checked.
pub(super) fn check(
    grain: &HostedGrain,
    stores: &Stores,
    piece: &Piece,
    unread: bool,
) -> Result<(), DataError> {
    for entry in &piece.entries {
        if check_own(entry)? || unread {
            continue;
        }
        let (mut verdict, mut others) = (None, Vec::new());
        let mut see = |state: &mut dyn Field| match place_of(state, stores) {
            place if place == entry.place => verdict = Some(fits(state, entry)),
            place => others.push(place.to_string()),
        };
        grain.visit(&mut see).map_err(DataError::Refused)?;
        let undeclared =
            || format!("{} declares no {}, only [{}]", grain.id.ty, entry.place, others.join(", "));
        verdict.unwrap_or_else(|| Err((entry.line, undeclared()))).map_err(|(line, why)| {
            DataError::in_line(line, format!("{why}; correct the line, or store it as it is with --unread"))
        })?;
    }
    Ok(())
}

/// Checks an entry that is one of Millet's own states. False for any other.
fn check_own(entry: &Entry) -> Result<bool, DataError> {
    let changed = |line| {
        DataError::in_line(
            line,
            format!("{REQUESTS} is Millet's table of answered requests; import it as it was exported"),
        )
    };
    match (entry.place.name.as_str(), &entry.content) {
        _ if entry.place.store != DEFAULT => Ok(false),
        (expiry::NAME, _) => expiry_of(entry).map(|_| true),
        (INBOX_SLOT | RECEIPTS | HISTORY, _) => Err(DataError::in_line(
            entry.line,
            format!("{} cannot be imported; remove the line", entry.place),
        )),
        (REQUESTS, Content::State(_)) => Err(changed(entry.line)),
        (REQUESTS, Content::Table(rows)) => {
            let wrong = rows.items.iter().find(|(_, key, value)| {
                <(u32, String)>::from_stored(key).is_none()
                    || serde_json::from_slice::<Answered>(value).is_err()
            });
            wrong.map_or(Ok(true), |(line, ..)| Err(changed(*line)))
        }
        _ => Ok(false),
    }
}

/// The time in an entry that is the grain's expiry.
pub(super) fn expiry_of(entry: &Entry) -> Result<Option<Expiry>, DataError> {
    let value = match &entry.content {
        _ if !is_expiry(entry) => return Ok(None),
        Content::State(value) => &value[..],
        Content::Table(_) => &[],
    };
    Expiry::decode(value).map_err(|why| DataError::in_line(entry.line, why))
}

fn is_expiry(entry: &Entry) -> bool {
    entry.place.name == expiry::NAME && entry.place.store == DEFAULT
}

fn place_of(state: &dyn Field, stores: &Stores) -> Place {
    Place { store: stores.name_of(&state.slot().store).into(), name: state.slot().name.into() }
}

/// An error has the number of its line.
fn fits(state: &mut dyn Field, entry: &Entry) -> Result<(), (u64, String)> {
    let fits = match (&entry.content, state.table()) {
        (Content::State(value), None) => panic_as_error(|| state.load(Version(0), Some(value))),
        (Content::Table(rows), Some(table)) => {
            for (line, key, value) in &rows.items {
                table.fits(key, value).map_err(|why| (*line, why))?;
            }
            table.fits_size(rows.count(), rows.bytes)
        }
        (Content::State(_), Some(_)) => Err(format!("{} is a table, not a state", entry.place)),
        (Content::Table(_), None) => Err(format!("{} is a state, not a table", entry.place)),
    };
    fits.map_err(|why| (entry.line, why))
}
