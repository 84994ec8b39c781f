//! Which moments the objects of one cluster can restore (A3), and which objects no kept moment needs (A5). Pure: it
//! knows only their names.

use millet_proto::wire::LogPosition;

use crate::{
    error::Time,
    names::{Base, Piece, covers},
};

/// The objects of one cluster.
#[derive(Clone, Default, Debug)]
pub struct Catalog {
    /// The oldest first.
    pub(crate) bases: Vec<Base>,
    /// By where they begin.
    pub(crate) pieces: Vec<Piece>,
}

/// A stretch of time, in milliseconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize)]
pub struct Span {
    /// Its first moment.
    pub from_ms: u64,
    /// Its last moment.
    pub until_ms: u64,
    /// If not, it is a gap, without those two moments.
    pub is_restorable: bool,
}

/// A base, and the pieces that follow it without a hole.
#[derive(Debug)]
pub(crate) struct Chain {
    pub(crate) base: Base,
    pub(crate) pieces: Vec<Piece>,
    last: LogPosition,
    until_ms: u64,
}

impl Catalog {
    pub(crate) fn new(mut bases: Vec<Base>, mut pieces: Vec<Piece>) -> Self {
        bases.sort_by_key(|base| (base.at_ms, base.id));
        pieces.sort_by_key(|piece| (piece.after.state, piece.after.meta, piece.until_ms));
        Self { bases, pieces }
    }

    /// The newest moment that any object is of.
    pub fn newest_ms(&self) -> u64 {
        let times =
            self.bases.iter().map(|base| base.at_ms).chain(self.pieces.iter().map(|piece| piece.until_ms));
        times.max().unwrap_or(0)
    }

    /// How many bases there are.
    pub fn base_count(&self) -> usize {
        self.bases.len()
    }

    /// From the first base to the newest moment.
    pub fn spans(&self) -> Vec<Span> {
        let mut spans = Vec::<Span>::new();
        let gap = |from_ms, until_ms| Span { from_ms, until_ms, is_restorable: false };
        for base in &self.bases {
            let (from_ms, until_ms) = (base.at_ms, self.chain(*base, u64::MAX).until_ms);
            match spans.last_mut() {
                Some(last) if from_ms <= last.until_ms => last.until_ms = last.until_ms.max(until_ms),
                last => {
                    let between = last.map(|last| gap(last.until_ms, from_ms));
                    spans.extend(between.into_iter().chain([Span {
                        from_ms,
                        until_ms,
                        is_restorable: true,
                    }]));
                }
            }
        }
        let end_ms = spans.last().map(|last| last.until_ms).filter(|end_ms| *end_ms < self.newest_ms());
        spans.extend(end_ms.map(|end_ms| gap(end_ms, self.newest_ms())));
        spans
    }

    /// The last entry of `state` that any object has.
    pub(crate) fn last_entry(&self) -> u64 {
        let ends = self.bases.iter().map(|base| base.last).chain(self.pieces.iter().map(|piece| piece.last));
        ends.map(|end| end.state).max().unwrap_or(0)
    }

    /// The chain from the newest base that has all before `at_ms`, and the entry `entry` of `state`.
    pub(crate) fn plan(&self, at_ms: u64, entry: u64) -> Option<Chain> {
        let bases = self.bases.iter().rev().filter(|base| base.at_ms <= at_ms);
        let mut chains = bases.map(|base| self.chain(*base, if entry == 0 { at_ms } else { u64::MAX }));
        chains.find(|chain| chain.until_ms >= at_ms && chain.last.state >= entry)
    }

    /// Says why there is no plan for this time, and which moment has one.
    pub(crate) fn refusal(&self, at_ms: u64) -> String {
        let (spans, at) = (self.spans(), Time(at_ms));
        let good = || spans.iter().filter(|span| span.is_restorable);
        let next = good().find(|span| span.from_ms > at_ms).map(|span| Time(span.from_ms));
        let Some(last) =
            good().rfind(|span| span.from_ms <= at_ms).map(|span| Time(span.until_ms.min(at_ms)))
        else {
            return match next {
                Some(next) => {
                    format!("{at} is before the first good moment, which is {next}; name that with --at")
                }
                None => "it has no whole base, so no moment is good".into(),
            };
        };
        let why = match at_ms > self.newest_ms() {
            true => format!("it ends before {at}"),
            false => format!("it lacks entries that {at} needs"),
        };
        let next = next.map(|next| format!(", and the next is {next}")).unwrap_or_default();
        format!("{why}. The last good moment is {last}{next}; name one with --at")
    }

    /// The newest base that is as old as `oldest_ms`. No later moment needs a base before it, or a piece that it covers.
    pub(crate) fn oldest_needed(&self, oldest_ms: u64) -> Option<Base> {
        self.bases.iter().rfind(|base| base.at_ms <= oldest_ms).copied()
    }

    /// Takes pieces until it has all before `at_ms`. Those of two archivers overlap, and either may be ahead in one group.
    fn chain(&self, base: Base, at_ms: u64) -> Chain {
        let mut chain = Chain { base, pieces: Vec::new(), last: base.last, until_ms: base.at_ms };
        let mut waiting = Vec::new();
        for piece in self.pieces.iter().filter(|piece| !is_expired(piece, &base)) {
            if chain.until_ms >= at_ms || piece.after.state > chain.last.state && waiting.len() > OVERLAP {
                break;
            }
            waiting.push(*piece);
            while let Some(at) = waiting.iter().position(|piece| covers(chain.last, piece.after)) {
                chain.add(waiting.remove(at));
            }
        }
        chain
    }
}

/// So many pieces may wait for another archiver's, which fills a hole before them.
const OVERLAP: usize = 64;

impl Chain {
    fn add(&mut self, piece: Piece) {
        if !covers(self.last, piece.last) || piece.until_ms > self.until_ms {
            self.pieces.push(piece);
            self.last = LogPosition {
                state: self.last.state.max(piece.last.state),
                meta: self.last.meta.max(piece.last.meta),
            };
            self.until_ms = self.until_ms.max(piece.until_ms);
        }
    }
}

/// Whether no moment from this base on needs the piece.
pub(crate) fn is_expired(piece: &Piece, base: &Base) -> bool {
    covers(base.last, piece.last) && piece.until_ms <= base.at_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    /// At the time `n`, `state` is at entry `n`, and `meta` at ten times that.
    fn at(n: u64) -> LogPosition {
        LogPosition { state: n, meta: 10 * n }
    }

    fn catalog(bases: &[u64], pieces: &[(u64, u64)]) -> Catalog {
        let base = |&n: &u64| Base { at_ms: n, id: 0, last: at(n), bytes: 0, checksum: 0 };
        let piece =
            |&(from, to): &(u64, u64)| Piece { after: at(from), last: at(to), until_ms: to, checksum: 0 };
        Catalog::new(bases.iter().map(base).collect(), pieces.iter().map(piece).collect())
    }

    fn plan(catalog: &Catalog, at_ms: u64) -> Option<(u64, Vec<u64>)> {
        let chain = catalog.plan(at_ms, 0)?;
        Some((chain.base.at_ms, chain.pieces.iter().map(|piece| piece.until_ms).collect()))
    }

    #[test]
    fn a3_a_time_in_a_gap_or_beyond_the_ends_has_no_plan_and_the_last_good_moment_is_named() {
        let catalog = catalog(&[2, 11], &[(1, 3), (3, 5), (9, 12), (12, 14), (16, 17)]);
        let spans = catalog.spans().into_iter().map(|span| (span.from_ms, span.until_ms, span.is_restorable));
        assert_eq!(Vec::from_iter(spans), [(2, 5, true), (5, 11, false), (11, 14, true), (14, 17, false)]);
        assert_eq!(
            [2, 4, 13].map(|at_ms| plan(&catalog, at_ms)),
            [(2, vec![]), (2, vec![3, 5]), (11, vec![12, 14])].map(Some)
        );
        for (at_ms, says) in [
            (1, "first good moment, which is 1970-01-01T00:00:00.002Z"),
            (10, "last good moment is 1970-01-01T00:00:00.005Z, and the next is 1970-01-01T00:00:00.011Z"),
            (17, "needs. The last good moment is 1970-01-01T00:00:00.014Z;"),
            (99, "ends before 1970-01-01T00:00:00.099Z. The last good moment is 1970-01-01T00:00:00.014Z;"),
        ] {
            assert!(
                plan(&catalog, at_ms).is_none() && catalog.refusal(at_ms).contains(says),
                "{}",
                catalog.refusal(at_ms)
            );
        }
    }

    #[test]
    fn a2_the_pieces_of_two_archivers_make_one_chain() {
        let mut both = catalog(&[1], &[(1, 4), (1, 2), (2, 5), (4, 6), (6, 9), (7, 8)]);
        assert_eq!(plan(&both, 9).map(|(_, pieces)| pieces.last().copied()), Some(Some(9)));
        // The first has read `state` earlier, and `meta` later.
        both.pieces = catalog(&[], &[(1, 3), (3, 9)]).pieces;
        both.pieces[1].after.meta = 35;
        assert!(plan(&both, 9).is_none());
        both.pieces.push(Piece { after: LogPosition { state: 4, meta: 30 }, ..both.pieces[1] });
        both.pieces.push(catalog(&[], &[(2, 4)]).pieces[0]);
        assert!(plan(&Catalog::new(both.bases, both.pieces), 9).is_some());
    }

    #[test]
    fn a5_every_kept_moment_has_the_same_plan_after_the_expired_objects_are_gone() {
        let pieces = Vec::from_iter((0..10).map(|n| (3 * n, 3 * n + 3)));
        let all = catalog(&[2, 10, 21], &pieces);
        for oldest_ms in 0..35 {
            let Some(needed) = all.oldest_needed(oldest_ms) else { continue };
            let mut left = all.clone();
            left.bases.retain(|base| base.at_ms >= needed.at_ms);
            left.pieces.retain(|piece| !is_expired(piece, &needed));
            assert!(
                (oldest_ms.min(30)..=30)
                    .all(|at_ms| plan(&left, at_ms).is_some_and(|own| Some(own) == plan(&all, at_ms)))
            );
            assert_eq!(left.pieces.len(), 10 - needed.at_ms as usize / 3);
        }
    }
}
