//! Lists the active grains of this node and reports on single ones, for operators.
//!
//! A list reads one catalog part at a time and yields between parts, so that it does not hold up calls. It is therefore
//! not a snapshot: see [`Runtime::page`].

use std::{cmp::Reverse, collections::BinaryHeap, fmt, str::FromStr, sync::Arc, time::Duration};

use millet_core::{GrainId, GrainType, Key, KeyKind};

use crate::{
    Runtime,
    activation::host::Host,
    activation::{
        catalog::PARTS,
        cold::Shown,
        report::{GrainFilter, GrainPhase, GrainReport, GrainRow},
    },
    metrics::busiest::Busiest,
};

/// Activations that a list looks at before it lets other tasks of its thread go first.
const YIELD_AFTER: usize = 4096;
/// The most activations that one page examines, matching or not. An empty page is better than a timeout.
const LOOKED_AT: usize = 131_072;

/// What comes first in a sorted list. Ties are sorted by name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GrainOrder {
    /// The most messages that wait.
    Mailbox,
    /// The grain whose current turn has run longest.
    Running,
    /// The grain that has been idle longest.
    Idle,
}

/// Where the next page begins. Page tokens contain its text form.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GrainCursor {
    ty: GrainType,
    part: usize,
    /// After this key.
    key: Option<Key>,
}

/// A page of a list.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GrainPage {
    /// Its rows: by type, within a type in the catalog's order.
    pub rows: Vec<GrainRow>,
    /// Where the next page begins; `None`: this was the last.
    pub next: Option<GrainCursor>,
}

impl Runtime {
    /// The turns that have run for `least` or longer, the longest first. It needs no thread of the runtime.
    pub fn long_turns(&self, least: Duration) -> Vec<GrainRow> {
        let filter = &GrainFilter { running: least, ..GrainFilter::default() };
        let parts =
            self.hosts.all().flat_map(|host| (0..PARTS).map(move |part| host.rows(part, None, filter)));
        let mut rows: Vec<_> = parts.flat_map(|part| part.found).collect();
        rows.sort_by_key(|row| std::cmp::Reverse(row.running.as_ref().map(|turn| turn.lasts)));
        rows
    }

    /// The hot and slow grains and some errors of each type since the last call, which only the admin service makes.
    #[doc(hidden)]
    pub fn take_busiest(&self) -> Vec<(GrainType, Busiest)> {
        self.hosts.by_name.iter().map(|(ty, host)| (ty.clone(), host.meter.take_busiest())).collect()
    }

    /// The next rows after `after` (`None`: from the beginning), at most `limit`.
    ///
    /// A grain that is active from the first page to the last is on exactly one of them; one that comes,
    /// goes or is activated again meanwhile may be on none or on one, never on two. A page may be empty and
    /// still not be the last.
    pub async fn page(&self, filter: &GrainFilter, after: Option<&GrainCursor>, limit: usize) -> GrainPage {
        self.search(filter, "", after, limit).await
    }

    /// As [`page`](Self::page), for the grains whose key contains `text`.
    #[doc(hidden)]
    pub async fn search(
        &self,
        filter: &GrainFilter,
        text: &str,
        after: Option<&GrainCursor>,
        limit: usize,
    ) -> GrainPage {
        let mut page = GrainPage::default();
        let mut looked = Looked::default();
        for (ty, host) in self.chosen(filter) {
            let (mut part, mut key) = match after {
                Some(after) if ty < after.ty => continue,
                Some(after) if ty == after.ty => (after.part, after.key.as_ref()),
                Some(_) | None => (0, None),
            };
            let parts = if filter.quarantined { 1 } else { PARTS };
            while part < parts {
                let room = limit - page.rows.len();
                let mut rows = host.rows(part, key, filter);
                rows.found.retain(|row| text.is_empty() || row.grain.key.to_string().contains(text));
                looked.at(rows.looked_at).await;
                if rows.found.len() > room {
                    rows.found.sort_unstable_by(|a, b| a.grain.key.cmp(&b.grain.key));
                    rows.found.truncate(room);
                    // With no room left, the cursor stays where it was.
                    let key = rows.found.last().map(|r| r.grain.key.clone()).or(key.cloned());
                    page.rows.append(&mut rows.found);
                    page.next = Some(GrainCursor { ty, part, key });
                    return page;
                }
                page.rows.append(&mut rows.found);
                (part, key) = (part + 1, None);
                if looked.all > LOOKED_AT {
                    page.next = Some(GrainCursor { ty, part, key: None });
                    return page;
                }
            }
        }
        page
    }

    /// The first `limit` grains in an order. Looks at every activation, keeps no more than `limit` rows.
    pub async fn top(&self, filter: &GrainFilter, order: GrainOrder, limit: usize) -> Vec<GrainRow> {
        let mut best: BinaryHeap<Reverse<Ranked>> = BinaryHeap::new();
        let mut looked = Looked::default();
        for (_, host) in self.chosen(filter) {
            for part in 0..if filter.quarantined { 1 } else { PARTS } {
                let rows = host.rows(part, None, filter);
                looked.at(rows.looked_at).await;
                for row in rows.found {
                    best.push(Reverse(Ranked::new(row, order)));
                    if best.len() > limit {
                        best.pop();
                    }
                }
            }
        }
        let mut best: Vec<_> = best.into_iter().map(|Reverse(ranked)| ranked).collect();
        best.sort_unstable_by(|a, b| b.cmp(a));
        best.into_iter().map(|ranked| ranked.row).collect()
    }

    /// How many grains of each type pass the filter; types without any are left out.
    pub async fn count(&self, filter: &GrainFilter) -> Vec<(GrainType, u64)> {
        let mut counts = Vec::new();
        let mut looked = Looked::default();
        for (ty, host) in self.chosen(filter) {
            let mut n = 0;
            if filter.quarantined {
                n = host.in_quarantine();
            } else if filter.is_open() {
                n = host.len();
            } else {
                for part in 0..PARTS {
                    let rows = host.rows(part, None, filter);
                    looked.at(rows.looked_at).await;
                    n += rows.found.len();
                }
            }
            if n > 0 {
                counts.push((ty, n as u64));
            }
        }
        counts
    }

    /// What this node knows of one grain. `states` asks for its states too, and limits the wait for a gap between turns.
    /// If the grain stays busy, a note says so.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn report(&self, grain: &GrainId, states: Option<Duration>) -> GrainReport {
        let Some(host) = self.hosts.by_name.get(&grain.ty) else {
            let notes = vec![format!("grains of type {} are not hosted here", grain.ty)];
            return GrainReport { notes, ..GrainReport::default() };
        };
        let mut report = host.report(&grain.key);
        let (Some(limit), Some(row)) = (states, &report.row) else { return report };
        let shown = match host.look(&grain.key) {
            _ if row.phase == GrainPhase::Quarantined => None,
            None => Some(Shown::note("states are not shown: it is ending, or too many look at it")),
            Some(shown) => Some(match tokio::time::timeout(limit, shown).await {
                Ok(Ok(shown)) => shown,
                Ok(Err(_)) => Shown::note("states are not shown: it ended meanwhile; ask again"),
                Err(_) => Shown::note(&format!("states are not shown: it was busy for {limit:?}")),
            }),
        };
        let Shown { states, notes } = shown.unwrap_or_default();
        report.states = states.into_iter().map(|(name, json)| (name.to_owned(), json)).collect();
        report.notes.extend(notes);
        report
    }

    /// The types that a filter lets through, by name.
    fn chosen(&self, filter: &GrainFilter) -> Vec<(GrainType, Arc<Host>)> {
        let wanted = |ty: &GrainType| filter.ty.as_ref().is_none_or(|t| t == ty);
        let mut chosen: Vec<_> = self
            .hosts
            .by_name
            .iter()
            .filter(|(ty, _)| wanted(ty))
            .map(|(ty, host)| (ty.clone(), host.clone()))
            .collect();
        chosen.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        chosen
    }
}

/// How much a list has looked at.
#[derive(Default)]
struct Looked {
    all: usize,
    since_yield: usize,
}

impl Looked {
    async fn at(&mut self, activations: usize) {
        self.all += activations;
        self.since_yield += activations;
        if self.since_yield >= YIELD_AFTER {
            self.since_yield = 0;
            tokio::task::yield_now().await;
        }
    }
}

/// A row with its place in an order: the greatest comes first.
struct Ranked {
    rank: u128,
    row: GrainRow,
}

impl Ranked {
    fn new(row: GrainRow, order: GrainOrder) -> Self {
        let rank = match order {
            GrainOrder::Mailbox => row.mailbox as u128,
            GrainOrder::Running => row.running.as_ref().map_or(0, |r| r.lasts.as_nanos()),
            GrainOrder::Idle => row.idle.as_nanos(),
        };
        Self { rank, row }
    }
}

impl Ord for Ranked {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.rank.cmp(&other.rank).then_with(|| other.row.grain.cmp(&self.row.grain))
    }
}
impl PartialOrd for Ranked {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl PartialEq for Ranked {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}
impl Eq for Ranked {}

impl fmt::Display for GrainCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.ty, self.part)?;
        match &self.key {
            Some(Key::Int(n)) => write!(f, "/i{n}"),
            Some(Key::Text(text)) => write!(f, "/t{text}"),
            None => Ok(()),
        }
    }
}

/// The text is not a cursor that a list returned.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("this is no place in a list of grains; begin again without a token")]
pub struct BadCursor;

impl FromStr for GrainCursor {
    type Err = BadCursor;
    fn from_str(s: &str) -> Result<Self, BadCursor> {
        let mut pieces = s.splitn(3, '/');
        let ty = GrainType::new(pieces.next().unwrap_or_default()).map_err(|_| BadCursor)?;
        let part = pieces.next().and_then(|p| p.parse().ok()).filter(|p| *p <= PARTS).ok_or(BadCursor)?;
        let key = pieces.next().map(|key| match key.split_at_checked(1) {
            Some(("i", n)) => Key::parse(KeyKind::Int, n).map_err(|_| BadCursor),
            Some(("t", text)) => Key::parse(KeyKind::Text, text).map_err(|_| BadCursor),
            _ => Err(BadCursor),
        });
        Ok(Self { ty, part, key: key.transpose()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Cursors survive their text form; other texts are refused.
    #[test]
    fn a_cursor_is_read_back_from_its_text() {
        let ty = GrainType::new("realm.Player").expect("a good name");
        for key in [None, Some(Key::Int(42)), Some(Key::text("a/b:ü").expect("a good key"))] {
            let cursor = GrainCursor { ty: ty.clone(), part: 17, key };
            assert_eq!(cursor.to_string().parse(), Ok(cursor));
        }
        for bad in ["", "x", "x/", "x/y", "x/999", "x/1/", "x/1/q", "x/1/i", "x/1/i07", "x/1/t", " /1"] {
            assert_eq!(bad.parse::<GrainCursor>(), Err(BadCursor), "{bad:?}");
        }
    }
}
