//! A gateway's copy of a view: a snapshot and the patches after it. A client has a cursor in it, and no queue (E16).

use bytes::Bytes;
use millet_core::sabotage;

use super::{History, Update, Version, packet::Part};

/// What a client has of a view.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum WatchCursor {
    /// Nothing from this gateway. Another one may have shown it a newer value than this copy has.
    New,
    /// It waits for a snapshot from the read with this number, or from a later one.
    Waiting(u64),
    At(Version),
    /// It was told this failure.
    Failed(Bytes),
}

impl WatchCursor {
    /// Sends a failure, unless the client has got the same one last.
    pub(crate) fn fail(&mut self, failure: &Bytes, mut put: impl FnMut(Part, &[u8])) {
        if !matches!(self, Self::Failed(told) if told == failure) {
            put(Part::Failure, failure);
            *self = Self::Failed(failure.clone());
        }
    }
}

struct Snapshot {
    read: u64,
    version: Version,
    bytes: Bytes,
}

#[derive(Default)]
pub(crate) struct Replica {
    /// How many reads have begun.
    reads: u64,
    /// A snapshot is wanted from the read with this number, or from a later one.
    wanted: Option<u64>,
    history: Option<History>,
    /// `history` reaches back to it.
    snapshot: Option<Snapshot>,
    /// The size of the last snapshot, kept or not.
    pub(crate) snapshot_bytes: usize,
    /// Why there is no value, for watches that began before the read with this number.
    failure: Option<(u64, Bytes)>,
    /// Why there is no snapshot. Clients that need none go on.
    refusal: Option<Bytes>,
}

impl Replica {
    /// An empty one, of a view for which so many reads have begun.
    pub(crate) fn after(reads: u64) -> Self {
        Self { reads, ..Self::default() }
    }

    pub(crate) fn reads(&self) -> u64 {
        self.reads
    }

    pub(crate) fn head(&self) -> Option<Version> {
        self.history.as_ref().map(History::head)
    }

    /// Begins a read, after the last one has ended. Tells where the copy ends.
    pub(crate) fn begin_read(&mut self) -> Option<Version> {
        self.reads += 1;
        self.head()
    }

    pub(crate) fn wants_snapshot(&self) -> bool {
        self.wanted.is_some()
    }

    /// Takes the answer to the last read.
    pub(crate) fn update(&mut self, Update { head, patches, snapshot }: Update) {
        self.failure = None;
        let history = self.history.get_or_insert_with(|| History::at(head));
        patches.into_iter().flatten().for_each(|patch| history.push(patch));
        if history.head() != head {
            *history = History::at(head);
        }
        self.snapshot.take_if(|old| history.after(old.version).is_none());
        if let Some(bytes) = snapshot {
            self.snapshot_bytes = bytes.len();
            self.snapshot = Some(Snapshot { read: self.reads, version: head, bytes });
            self.wanted.take_if(|read| *read <= self.reads);
        }
    }

    /// The last read has found no value.
    pub(crate) fn fail(&mut self, failure: Bytes) {
        let (reads, wanted) = (self.reads, self.wanted.filter(|read| *read > self.reads));
        *self = Self { reads, wanted, failure: Some((reads, failure)), ..Self::default() };
    }

    /// The view cannot be read. New watches hear that at once.
    pub(crate) fn fail_all(&mut self, failure: Bytes) {
        *self = Self { reads: self.reads, failure: Some((u64::MAX, failure)), ..Self::default() };
    }

    /// Drops the snapshot, and wants none until [`Replica::allow_snapshots`].
    pub(crate) fn refuse_snapshots(&mut self, failure: Bytes) {
        (self.snapshot, self.wanted, self.refusal) = (None, None, Some(failure));
    }

    pub(crate) fn allow_snapshots(&mut self) {
        self.refusal = None;
    }

    /// Keeps only the version.
    pub(crate) fn trim(&mut self) {
        self.snapshot = None;
        self.history = self.history.as_ref().map(|history| History::at(history.head()));
    }

    pub(crate) fn bytes(&self) -> usize {
        self.history.as_ref().map_or(0, History::bytes)
            + self.snapshot.as_ref().map_or(0, |it| it.bytes.len())
    }

    /// Whether a client at this cursor can only go on with a snapshot.
    pub(crate) fn needs_snapshot(&self, cursor: &WatchCursor) -> bool {
        self.failure.is_none()
            && !matches!((cursor, &self.history), (WatchCursor::At(at), Some(history)) if history.after(*at).is_some())
    }

    /// Gives `put` what follows a cursor, or notes that a snapshot is wanted.
    pub(crate) fn pull(&mut self, cursor: &mut WatchCursor, mut put: impl FnMut(Part, &[u8])) {
        let read = match *cursor {
            WatchCursor::New | WatchCursor::Failed(_) | WatchCursor::At(_) => self.reads + 1,
            WatchCursor::Waiting(read) => read,
        };
        match &self.failure {
            Some((at, _)) if *at < read && matches!(cursor, WatchCursor::New | WatchCursor::Waiting(_)) => {
                return self.want(cursor, read);
            }
            Some((_, failure)) => return cursor.fail(failure, put),
            None => {}
        }
        if self.needs_snapshot(cursor) {
            if let Some(refusal) = &self.refusal {
                return cursor.fail(refusal, put);
            }
            // A client that is behind this copy needs no further read, if the snapshot is the newest value.
            let is_newest = |it: &Snapshot| matches!(cursor, WatchCursor::At(_)) && it.read == self.reads;
            sabotage!(C7Fresh, let read = 0);
            let Some(snapshot) = self.snapshot.as_ref().filter(|it| it.read >= read || is_newest(it)) else {
                return self.want(cursor, read);
            };
            debug_assert!(
                self.history.as_ref().is_some_and(|history| history.after(snapshot.version).is_some()),
                "the patches reach back to the snapshot"
            );
            put(Part::Snapshot, &snapshot.bytes);
            *cursor = WatchCursor::At(snapshot.version);
        }
        if let (WatchCursor::At(at), Some(history)) = (cursor, &self.history) {
            history.after(*at).into_iter().flatten().for_each(|patch| put(Part::Patch, patch));
            *at = history.head();
        }
    }

    fn want(&mut self, cursor: &mut WatchCursor, read: u64) {
        (*cursor, self.wanted) = (WatchCursor::Waiting(read), self.wanted.max(Some(read)));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The value is a number. A patch is the number that it leads to.
    struct Host(u64, History);

    impl Host {
        fn bytes(&self) -> Bytes {
            self.0.to_be_bytes().to_vec().into()
        }

        fn answer(&self, copy: &mut Replica) -> Update {
            let patches: Option<Vec<_>> =
                copy.begin_read().and_then(|has| Some(self.1.after(has)?.cloned().collect()));
            let snapshot = (copy.wants_snapshot() || patches.is_none()).then(|| self.bytes());
            Update { head: self.1.head(), patches, snapshot }
        }
    }

    #[test]
    fn a_new_watch_hears_no_old_failure_and_a_refused_snapshot_harms_nobody_else() {
        let mut host = Host(0, History::at(Version { series: 0, count: 0 }));
        let (mut copy, mut cursor) = (Replica::default(), WatchCursor::New);
        let pull = |copy: &mut Replica, cursor: &mut WatchCursor| {
            let mut parts = Vec::new();
            copy.pull(cursor, |part, _| parts.push(part));
            parts
        };
        copy.fail("old".into());
        assert_eq!(pull(&mut copy, &mut cursor), []);
        for part in [Part::Snapshot, Part::Patch] {
            host.1.push(host.bytes());
            let update = host.answer(&mut copy);
            copy.update(update);
            assert_eq!(pull(&mut copy, &mut cursor), [part]);
            copy.refuse_snapshots("full".into());
            assert_eq!(pull(&mut copy, &mut WatchCursor::New), [Part::Failure]);
        }
    }

    proptest! {
        #[test]
        fn a_slow_client_that_changes_gateways_never_goes_back_and_catches_up(
            steps in prop::collection::vec((0..8u8, 0..2usize), 0..200),
        ) {
            let mut host = Host(0, History::at(Version { series: 0, count: 0 }));
            let (mut copies, mut answers) = ([Replica::default(), Replica::default()], [None, None]);
            let (mut gateway, mut cursor, mut seen) = (0, WatchCursor::New, 0);
            let settle = [(2, 0), (2, 1), (7, 0)].repeat(6);
            for (step, n) in steps.into_iter().chain(settle) {
                match step {
                    0 => for _ in 0..1 + 20 * n {
                        host.0 += 1;
                        host.1.push(host.bytes());
                    },
                    1 => host = Host(host.0 + 1, History::at(Version { series: host.0 + 1, count: 0 })),
                    2 | 3 => match answers[n].take() {
                        Some(update) => copies[n].update(update),
                        None => answers[n] = Some(host.answer(&mut copies[n])),
                    },
                    4 => copies[n].trim(),
                    5 => (gateway, cursor) = (n, WatchCursor::New),
                    _ => copies[gateway].pull(&mut cursor, |part, bytes| {
                        let value = u64::from_be_bytes(bytes.try_into().unwrap());
                        assert!(if part == Part::Patch { value == seen + 1 } else { value >= seen });
                        seen = value;
                    }),
                }
                prop_assert!(copies[n].bytes() <= 33 * 8);
            }
            prop_assert_eq!(seen, host.0);
        }
    }
}
