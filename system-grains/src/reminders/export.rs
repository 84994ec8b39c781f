//! Reads reminders from stored pages, and sets them in another cluster. Only `system-grains/src/data` uses it.
//!
//! The async functions fail as any call, and may be cancelled and retried.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use millet_core::{Epoch, ErrorKind, GrainId, Method as _, PlatformError};
use millet_runtime::Detached;

pub use crate::reminders::{
    page::STATE,
    table::{Id, LAST_ERA, Portable, ROOTS},
};
use crate::reminders::{
    page::{
        self,
        page::{
            ChangeSent, ChangeSentArgs, Export, ExportArgs, Import, ImportArgs, RaiseEra, RaiseEraArgs,
            Retry, RetryArgs,
        },
    },
    reminder::{ARGUMENT_BYTES, NAME_BYTES, ask},
    repeat::Repeat,
    table::{Changed, Table, Wanted},
};

/// What is wanted of a stored page.
pub struct StoredPage {
    /// Only a root that was ever used has one.
    pub era: Option<u64>,
    pub reminders: Vec<(Id, Portable)>,
    /// The pages below that may have more.
    pub children: Vec<u64>,
}

impl StoredPage {
    /// Reads the [`STATE`] of the page `key`.
    pub fn decode(key: u64, state: &[u8], wanted: &Wanted) -> Result<Self, String> {
        let table: Table = serde_json::from_slice(state).map_err(|e| e.to_string())?;
        let rows = table.rows.iter().filter(|row| wanted.matches(&row.id));
        let reminders = rows.map(|row| {
            let mut reminder = table.export(row);
            reminder.parked &= !table.suspects.is_paused(&row.id);
            (row.id.clone(), reminder)
        });
        Ok(Self {
            era: table.era().filter(|_| ROOTS.contains(&key)),
            reminders: reminders.collect(),
            children: table
                .children
                .iter()
                .map(|child| child.key)
                .filter(|key| wanted.may_lie_below(*key))
                .collect(),
        })
    }
}

/// The [`STATE`] of a page as a restore leaves it: without the reminders of erased grains, and in this era (A4).
pub fn restored(
    state: Option<&[u8]>,
    era: u64,
    is_erased: impl Fn(&GrainId) -> bool,
) -> Result<Bytes, String> {
    let mut table: Table =
        state.map_or(Ok(Table::default()), serde_json::from_slice).map_err(|e| e.to_string())?;
    table.remove_of(is_erased);
    if era > table.era().unwrap_or(0) {
        table.begin_era(era);
    }
    Ok(serde_json::to_vec(&table).expect("plain data always encodes").into())
}

/// A change of a reminder that waits in a page's inbox, as its grain would send it in another cluster. That one has other
/// pages and other epochs.
pub struct SentChange {
    pub from: GrainId,
    pub root: GrainId,
    pub args: Bytes,
    pub is_wanted: bool,
}

impl SentChange {
    /// `None` if these are not the arguments of such a message.
    pub fn decode(args: Bytes, wanted: &Wanted) -> Option<Self> {
        let sent = ChangeSentArgs { by: Epoch::default(), ..ChangeSent::decode_args(args).ok()? };
        Some(Self {
            root: page::id(sent.id.path().next()?),
            args: ChangeSent::encode_args(&sent).ok()?,
            is_wanted: wanted.matches(&sent.id),
            from: sent.id.grain,
        })
    }
}

impl Portable {
    /// When it is called next. `None` if it is parked.
    pub fn due_ms(&self) -> Option<u64> {
        (!self.parked).then_some(self.timing.due_ms)
    }

    /// Whether both wait to make the same call.
    pub fn is_same(&self, other: &Self) -> bool {
        (self.series, &self.call, &self.timing) == (other.series, &other.call, &other.timing)
    }

    /// Refuses what no grain could have set on this node.
    pub fn check(&self, name: &str) -> Result<(), String> {
        let args = BASE64_STANDARD
            .decode(&self.call.args)
            .map_err(|e| format!("its arguments are not base64 ({e})"))?;
        if name.len() > NAME_BYTES || args.len().max(self.call.method.len()) > ARGUMENT_BYTES {
            return Err("its name or its call is too long".into());
        }
        if !(1..u64::MAX / 2).contains(&self.timing.count) || self.timing.repeat == Repeat::EveryMs(0) {
            return Err("its count or its period is out of range".into());
        }
        self.timing.next().map(drop)
    }
}

/// The grain of a page.
pub fn page(key: u64) -> GrainId {
    page::id(key)
}

/// The roots below which wanted reminders may lie, the first one last.
pub fn roots(wanted: &Wanted) -> Vec<u64> {
    wanted.roots()
}

/// The reminder that is set under this name.
pub async fn find(out: &Detached, id: &Id) -> Result<Option<Portable>, PlatformError> {
    Ok(locate(out, id).await?.map(|(_, (reminder, _))| reminder))
}

/// Sets or replaces a reminder. One that `is_paused` is parked until [`start`].
pub async fn import(
    out: &Detached,
    id: Id,
    reminder: Portable,
    is_paused: bool,
) -> Result<(), PlatformError> {
    let args = ImportArgs { id, reminder, is_paused };
    for key in args.id.path() {
        if ask::<Import>(out, key, &args).await? == Changed::Done {
            return Ok(());
        }
    }
    Err(ErrorKind::Unavailable { what: "the table of reminders is full".into() }.into())
}

/// Lets a paused reminder run, unless it was replaced.
pub async fn start(out: &Detached, id: &Id, reminder: &Portable) -> Result<(), PlatformError> {
    match locate(out, id).await? {
        Some((key, (found, series))) if found.parked && found.is_same(reminder) => {
            ask::<Retry>(out, key, &RetryArgs { series, any_version: false }).await.map(drop)
        }
        Some(_) | None => Ok(()),
    }
}

/// Raises the era of one page. Returns its children, whose eras the caller raises next.
pub async fn raise_era(out: &Detached, key: u64, era: u64) -> Result<Vec<u64>, PlatformError> {
    ask::<RaiseEra>(out, key, &RaiseEraArgs { era }).await
}

/// A reminder's page, and that page's answer.
async fn locate(out: &Detached, id: &Id) -> Result<Option<(u64, (Portable, u64))>, PlatformError> {
    for key in id.path() {
        if let (found, false) = ask::<Export>(out, key, &ExportArgs { id: id.clone() }).await? {
            return Ok(found.map(|found| (key, found)));
        }
    }
    Ok(None)
}
