//! The rules for names, and the index that finds them by prefix. Orgs and accounts keep it current by sends, so none of
//! their transactions waits for it. Clients cannot call it.

use std::ops::Bound;

use millet::{PagedTable, prelude::*};
use serde::{Deserialize, Serialize};

use crate::error::{Code, KitError, check_size};

/// The key of the index of orgs.
pub(crate) const ORGS: u64 = 0;
/// The key of the index of users.
pub(crate) const USERS: u64 = 1;
const NAME_CHARS: usize = 32;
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

/// Checks a name, and returns the form in which names are compared.
pub(crate) fn folded(name: &str) -> Result<String, KitError> {
    check_size("the characters of a name", name.chars().count(), 2..=NAME_CHARS)?;
    let is_word =
        |word: &str| !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || "_-".contains(c));
    Code::Invalid.unless(
        name.split(' ').all(is_word),
        "a name has letters, digits, _, - and single spaces between words",
    )?;
    Ok(lowercase(name))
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

pub struct Names {
    rows: PagedTable<(String, String, String), ()>,
}

impl Grain for Names {
    type Service = NamesService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { rows: c.paged_table("names") }
    }
    millet::states!(rows);
}

#[millet::grain(name = "kit.Names", key = int)]
impl Names {
    async fn insert(&mut self, _: &Ctx<Self>, named: Named) -> Result<(), PlatformError> {
        self.rows.insert(named.into_row_key(), ()).await.map(drop)
    }

    async fn remove(&mut self, _: &Ctx<Self>, named: Named) -> Result<(), PlatformError> {
        self.rows.remove(&named.into_row_key()).await.map(drop)
    }

    async fn search(
        &self,
        _: &Ctx<Self>,
        prefix: String,
        after: Option<Named>,
    ) -> Result<Vec<Named>, CallError<KitError>> {
        check_size("the characters of a prefix", prefix.chars().count(), 0..=NAME_CHARS)?;
        let prefix = lowercase(&prefix);
        let start = match after {
            Some(last) => Bound::Excluded(last.into_row_key()),
            None => Bound::Included((prefix.clone(), String::new(), String::new())),
        };
        let keys =
            self.rows.range((start, Bound::Unbounded), PAGE_NAMES).await?.into_iter().map(|(key, ())| key);
        Ok(keys
            .take_while(|(folded, ..)| folded.starts_with(&prefix))
            .map(|(_, id, name)| Named { name, id })
            .collect())
    }
}
