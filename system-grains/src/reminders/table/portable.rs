//! A reminder apart from its page and its cluster. Pure.
//!
//! Grains, stored answers and outside systems remember a reminder's series (R14). So an imported reminder keeps its
//! series, and the importing cluster numbers new ones in a later era, above all that the exporting one has used.

use millet_core::{Epoch, GrainId};
use serde::{Deserialize, Serialize};

use super::{Call, Change, Changed, Id, Row, Table, Terms};
use crate::reminders::{nested::SERIES_BITS, repeat::Timing};

/// The era stands above the level in a series.
const ERA_SHIFT: u32 = SERIES_BITS + 4;
/// The highest era that a series has room for.
pub const LAST_ERA: u64 = u64::MAX >> ERA_SHIFT;

/// A reminder as an export has it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Portable {
    pub(crate) call: Call,
    pub(crate) timing: Timing,
    /// The series that its grain sees.
    pub series: u64,
    version: Option<u32>,
    repeats_errors: bool,
    ids_by_callee: bool,
    pub(crate) parked: bool,
}

impl Portable {
    /// Its method, its arguments in base64, and the version of the interface that it needs. `None` if it is parked.
    pub fn waiting_call(&self) -> Option<(&str, &str, Option<u32>)> {
        (!self.parked).then_some((&self.call.method, &self.call.args, self.version))
    }

    pub(crate) fn with_parked(self, parked: bool) -> Self {
        Self { parked, ..self }
    }
}

impl Table {
    /// `None` until the page has begun a series or was given an era.
    pub fn era(&self) -> Option<u64> {
        (self.series > 0).then_some(self.series >> ERA_SHIFT)
    }

    /// `era` is above the page's own.
    pub fn begin_era(&mut self, era: u64) {
        self.series = era << ERA_SHIFT | self.series & ((1 << ERA_SHIFT) - 1);
    }

    /// Removes the reminders of these grains.
    pub fn remove_of(&mut self, is_gone: impl Fn(&GrainId) -> bool) {
        self.rows.retain(|row| !is_gone(&row.id.grain));
        self.terms.retain(|(series, ..)| self.rows.iter().any(|row| row.series == *series));
        self.prune();
    }

    /// The series that an imported row had in the cluster that set it.
    pub fn original_series(&self, row: &Row) -> Option<u64> {
        self.imported.iter().find(|(own, _)| *own == row.series).map(|(_, original)| *original)
    }

    pub fn export(&self, row: &Row) -> Portable {
        let Terms { version, repeats_errors, .. } = self.terms(row.series);
        Portable {
            call: row.call.clone(),
            timing: row.timing.clone(),
            series: self.original_series(row).unwrap_or(row.series),
            version,
            repeats_errors,
            ids_by_callee: self.by_callee.contains(row.time()),
            parked: self.suspects.is_parked(row.series),
        }
    }

    /// Sets or replaces a reminder on the page `key`. Any activation may change it afterwards.
    pub fn import(&mut self, key: u64, id: &Id, reminder: Portable, is_paused: bool, now_ms: u64) -> Changed {
        let Portable { call, timing, series: original, version, repeats_errors, ids_by_callee, parked } =
            reminder;
        self.rows.retain(|row| row.id != *id);
        self.prune();
        let terms = Terms { version, repeats_errors, is_relative: false };
        let changed =
            self.change_on(key, id.clone(), Epoch::default(), Change::Set(call, timing), terms, now_ms);
        if let Some(time @ (series, _)) = self.row(id).map(Row::time) {
            self.imported.push((series, original));
            if ids_by_callee {
                self.by_callee.insert(time);
            }
            if parked || is_paused {
                self.suspects.park(id, series, !parked);
            }
        }
        changed
    }
}
