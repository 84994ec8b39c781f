//! The rules for names, and the index that finds them by prefix. Orgs and accounts keep it current by sends, so none of
//! their transactions waits for it. Clients cannot call it.

use std::{collections::BTreeSet, ops::Bound};

use millet::all::*;
use serde::{Deserialize, Serialize};
use unicode_normalization::{
    UnicodeNormalization as _,
    char::{canonical_combining_class, is_combining_mark},
};

use crate::error::{Code, KitError, check_size};

/// The key of the index of orgs.
pub(crate) const ORGS: u64 = 0;
/// The key of the index of users.
pub(crate) const USERS: u64 = 1;
const NAME_CHARS: usize = 32;
/// A name as it is typed. Decomposed, a Hangul syllable has nine bytes.
const TYPED_BYTES: usize = 9 * NAME_CHARS;
/// A name's key. Normalization expands some ligatures into whole phrases.
const KEY_BYTES: usize = 6 * NAME_CHARS;
/// An imported login name. It is Nakama's limit.
const IMPORTED_BYTES: usize = 128;
/// Marks on one letter. Burmese and Tibetan need several; a tall stack would cover other lines.
const MAX_MARKS: usize = 6;
/// The zero-width non-joiner and joiner, which Persian and Sinhala need.
const JOINERS: [char; 2] = ['\u{200c}', '\u{200d}'];
/// What stands between Tibetan syllables, and between the parts of a foreign name in Japanese or Chinese.
const DOTS: [char; 3] = ['\u{f0b}', '\u{30fb}', '\u{b7}'];
/// Results of one search.
const PAGE_NAMES: usize = 50;

/// A result of a search.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Named {
    /// The name as its owner wrote it.
    pub name: String,
    /// The user's id, or the org's key.
    pub id: String,
}

/// The keys under which a name can be stored.
pub(crate) struct NameKeys {
    /// The key of a new name. All its spellings share it.
    pub normal: String,
    /// The key that 0.1.1 gave this spelling, if that differs. It comes first where it is in use, so two stored names
    /// with one normal form both keep their owners.
    pub legacy: Option<String>,
}

impl NameKeys {
    /// Refuses only what no release has taken as a name.
    pub fn of(name: &str) -> Result<Self, KitError> {
        let is_plain = |word: &str| !word.is_empty() && word.chars().all(is_letter);
        let was_valid = (2..=NAME_CHARS).contains(&name.chars().count()) && name.split(' ').all(is_plain);
        let legacy = was_valid.then(|| lowercase(name));
        let normal = match new_name(name) {
            Ok(name) => normal_form(&name),
            Err(error) => legacy.clone().ok_or(error)?,
        };
        Ok(Self { legacy: legacy.filter(|legacy| *legacy != normal), normal })
    }

    /// As [`of`](Self::of), and also takes a login name that only an import can have given.
    pub fn of_login(name: &str) -> Result<Self, KitError> {
        Self::of(name).or_else(|error| {
            let name = imported_login_name(name).map_err(|_| error)?;
            Ok(Self { normal: normal_form(&name), legacy: None })
        })
    }

    /// The key for a name that is free. A node of 0.1.1 would not see the normal one, and give the name out again.
    pub fn into_new(self, ctx: &Ctx<impl Grain>) -> String {
        self.legacy.filter(|_| ctx.detached().has_old_nodes()).unwrap_or(self.normal)
    }
}

/// Whether a text that is no name could be the key of one: normalization makes `1⁄2` of `½`.
pub(crate) fn may_be_key(text: &str) -> bool {
    text.len() <= KEY_BYTES && Key::text(text).is_ok() && normal_form(text) == text
}

/// Checks a new name, and returns it composed (NFC), as it is stored and shown.
pub(crate) fn new_name(typed: &str) -> Result<String, KitError> {
    Code::Invalid.unless(typed.len() <= TYPED_BYTES, "this name is too long")?;
    let name: String = typed.nfc().collect();
    check_size("the characters of a name", name.chars().count(), 2..=NAME_CHARS)?;
    Code::Invalid.unless(!name.chars().any(is_invisible), "a name has no invisible characters")?;
    Code::Invalid.unless(
        name.split(' ').all(is_word),
        "a name has letters, digits, _, - and single spaces between words",
    )?;
    Code::Invalid.unless(normal_form(&name).len() <= KEY_BYTES, "this name is too long")?;
    Ok(name)
}

/// Checks another system's login name, which its user must still be able to type. Returns it composed.
pub(crate) fn imported_login_name(typed: &str) -> Result<String, KitError> {
    new_name(typed).or_else(|_| {
        let name = typed.trim();
        check_size("the bytes of a login name", name.len(), 1..=IMPORTED_BYTES)?;
        Code::Invalid.unless(!name.contains('@'), "give an e-mail address as email, not as login_name")?;
        let is_refused = |c| is_hidden(c) || "<>".contains(c) || (c.is_whitespace() && c != ' ');
        Code::Invalid
            .unless(!name.contains(is_refused), "a login name has no <, > or invisible characters")?;
        Ok(name.nfc().collect())
    })
}

/// Another system's display name, without what would hide it or disturb a list. `None` if nothing is left.
pub(crate) fn imported_display_name(typed: &str) -> Option<String> {
    let mut mark_count = 0;
    let is_kept = |c: &char| {
        mark_count = if is_combining_mark(*c) { mark_count + 1 } else { 0 };
        mark_count <= MAX_MARKS
    };
    // No other name holds a tag, and a game's page may rely on that.
    let typed = typed.replace('<', "‹").replace('>', "›");
    let visible = typed.chars().filter(|c| c.is_whitespace() || !is_hidden(*c));
    let plain: String = visible.nfc().filter(is_kept).collect();
    let name: String = Vec::from_iter(plain.split_whitespace()).join(" ").chars().take(NAME_CHARS).collect();
    let has_base = name.contains(|c| c != ' ' && !is_combining_mark(c) && !JOINERS.contains(&c));
    has_base.then(|| name.trim_end().to_owned())
}

/// The form in which texts are compared: NFKC, in lower case, without joiners. It is part of stored keys.
pub(crate) fn normal_form(text: &str) -> String {
    let plain: String = text.chars().filter(|c| !JOINERS.contains(c)).nfkc().collect();
    lowercase(&plain).nfkc().collect()
}

fn is_word(word: &str) -> bool {
    const VIRAMA: u8 = 9;
    let is_arabic = |c| ('\u{620}'..='\u{6ff}').contains(&c);
    let may_follow = |(before, c)| {
        if JOINERS.contains(&c) {
            canonical_combining_class(before) == VIRAMA || is_arabic(before)
        } else if DOTS.contains(&c) {
            !DOTS.contains(&before)
        } else {
            is_letter(c) || is_combining_mark(c)
        }
    };
    let is_base = |c| is_letter(c) && !is_combining_mark(c);
    word.starts_with(is_base)
        && word.chars().zip(word.chars().skip(1)).all(may_follow)
        && word.split(is_base).all(|marks| marks.chars().count() <= MAX_MARKS)
}

fn is_letter(c: char) -> bool {
    c.is_alphanumeric() || "_-".contains(c)
}

/// The letters and marks among Unicode's `Default_Ignorable_Code_Point`: fillers and variation selectors.
fn is_invisible(c: char) -> bool {
    matches!(
        u32::from(c),
        0x34f | 0x115f | 0x1160 | 0x17b4 | 0x17b5 | 0x180b..=0x180f | 0x3164 | 0xfe00..=0xfe0f | 0xffa0 | 0xe0100..=0xe01ef
    )
}

/// Controls and invisible characters, except the joiners and the selector that emoji need.
fn is_hidden(c: char) -> bool {
    let is_format = matches!(
        u32::from(c),
        0xad | 0x61c | 0x200b | 0x200e | 0x200f | 0x202a..=0x202e | 0x2060..=0x206f | 0xfeff | 0xfff9..=0xfffb | 0xe0000..=0xe007f
    );
    c.is_control() || is_format || (is_invisible(c) && c != '\u{fe0f}')
}

/// One character for each, so a prefix stays a prefix and a name stays valid. `str::to_lowercase` promises neither.
fn lowercase(text: &str) -> String {
    // Some capitals have two small forms, as Σ has σ and ς.
    let capital = |c: char| if c.to_uppercase().len() == 1 { c.to_uppercase().next() } else { Some(c) };
    text.chars().filter_map(|c| capital(c)?.to_lowercase().next()).collect()
}

impl Named {
    fn into_row_key(self) -> (String, String, String) {
        (lowercase(&self.name), self.id, self.name)
    }
}

#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::default()))]
pub struct Names {
    // The index of users has their login names.
    #[state("names", secret)]
    rows: PagedTable<(String, String, String), ()>,
}

#[millet::grain(name = "kit.Names", key = int)]
impl Names {
    async fn insert(&mut self, ctx: &Ctx<Self>, named: Named) -> Result<(), PlatformError> {
        // All names pass this one grain, which would otherwise wait for a read of each.
        if let Some(scan) = self.rows.filter_keys() {
            ctx.spawn_unawaited(scan);
        }
        self.rows.insert(named.into_row_key(), ()).await.map(drop)
    }

    async fn remove(&mut self, named: Named) -> Result<(), PlatformError> {
        self.rows.remove(&named.into_row_key()).await.map(drop)
    }

    async fn search(&self, prefix: String, after: Option<Named>) -> CallResult<Vec<Named>, KitError> {
        let composed: String = prefix.nfc().collect();
        check_size("the characters of a prefix", composed.chars().count(), 0..=NAME_CHARS)?;
        let (after, mut found) = (after.map(Named::into_row_key), BTreeSet::new());
        // 0.1.1 stored names as they were typed.
        for prefix in BTreeSet::from([lowercase(&composed), lowercase(&prefix)]) {
            let first = (prefix.clone(), String::new(), String::new());
            let start =
                after.clone().filter(|last| *last >= first).map_or(Bound::Included(first), Bound::Excluded);
            let rows = self.rows.range((start, Bound::Unbounded), PAGE_NAMES).await?;
            found.extend(rows.into_iter().map(|(key, ())| key).take_while(|key| key.0.starts_with(&prefix)));
        }
        Ok(found.into_iter().take(PAGE_NAMES).map(|(_, id, name)| Named { name, id }).collect())
    }
}
