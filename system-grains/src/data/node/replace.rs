//! `import --replace` on the node that hosts a grain: from the grain's lines to an image, and from there to one commit.

use std::collections::{BTreeMap, BTreeSet};

use millet_runtime::data::HostedGrain;
use serde::{Deserialize, Serialize};

use super::check::{Declarations, REQUESTS, check};
use crate::data::{
    difference::{Differences, describe},
    error::DataError,
    import::{
        self,
        piece::{Content, Entry, ImportOptions},
    },
    replace::{Image, Replacement, Wanted},
    stores::{DEFAULT, Held, Place, Stores},
    system,
};

/// All lines that a file has of one grain's states and tables.
#[derive(Serialize, Deserialize)]
pub struct GrainLines {
    /// Whole lines. Without any, the grain becomes empty.
    pub text: String,
    /// The number of the first one in its file, for errors.
    pub first_line: u64,
}

/// What a replacement has changed, or would change.
#[derive(Debug, Serialize, Deserialize)]
pub struct Replaced {
    /// Empty if nothing is written.
    pub differences: Differences,
    /// The states and tables that differ from the lines, and stay because they never go back.
    pub kept: Vec<String>,
}

/// Checks the lines, and makes an image of what they name.
pub(super) fn image_of(
    grain: &HostedGrain,
    stores: &Stores,
    lines: &GrainLines,
    options: ImportOptions,
) -> Result<Image, DataError> {
    if system::is_own(grain.id.ty.as_str()) {
        return Err(DataError::Invalid(format!("{} is Millet's own; import it without --replace", grain.id)));
    }
    let mut image = Image::new();
    for piece in import::pieces_of(&grain.id, &lines.text, lines.first_line)? {
        check(grain, stores, &piece, options.unread)?;
        for Entry { line, place, content } in piece.entries {
            let wanted = match (content, image.remove(&place)) {
                (Content::State(value), None) => Wanted::State(value),
                (Content::Table(rows), None) => rows.added_to(BTreeMap::new()),
                (Content::Table(rows), Some(Wanted::Table(earlier))) if rows.earlier_count > 0 => {
                    rows.added_to(earlier)
                }
                (_, Some(_)) => {
                    return Err(DataError::in_line(line, format!("{place} is there twice; remove one")));
                }
            };
            image.insert(place, wanted);
        }
    }
    Ok(image)
}

/// Writes only if the grain is `held`.
pub(super) async fn replace(
    grain: &HostedGrain,
    stores: &Stores,
    held: Option<Held<'_>>,
    mut image: Image,
    options: ImportOptions,
) -> Result<Replaced, DataError> {
    let declared = Declarations::of(grain, stores)?;
    let stored = stores.named(DEFAULT)?.slots(&grain.id.ty).await?;
    // A backup has only the default store, so a file's silence about another store says nothing.
    for place in stored.iter().map(|name| Place::in_default(name)).chain(declared.places().cloned()) {
        if place.store == DEFAULT {
            image.entry(place).or_insert(Wanted::Nothing);
        }
    }
    image.retain(|place, _| !system::is_own(&place.name) || place.name == REQUESTS);
    let token = held.map(|held| held.token);
    // After a rollback, the build that declares a state may never let it go back.
    let must_stay = |place: &&Place| declared.stays.contains(place) || !declared.has(place);
    let stays = BTreeSet::from_iter(image.keys().filter(|_| !options.rewind).filter(must_stay).cloned());
    let plan = Replacement::plan(stores, &grain.id, token, &image, &stays).await?;
    let differences = describe(&plan.changes, &|place| declared.is_secret(place));
    let kept = plan.kept.iter().map(Place::to_string).collect();
    if let Some(held) = held {
        plan.write(held).await?;
    }
    Ok(Replaced { differences, kept })
}
