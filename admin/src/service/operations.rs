//! Records admin writes and deduplicates them by operation id. Pure.
//!
//! The record is local and in memory. A write repeated at another node may run again; every write must tolerate that.

use std::collections::VecDeque;

use millet_proto::admin::{OperationRecord, WriteResult};
use tonic::{Code, Status};

/// Writes remembered: far more than an operator issues in a day.
const KEPT: usize = 1024;

pub(super) type Outcome = Result<WriteResult, (Code, String)>;

/// How to handle a requested write.
pub(super) enum Decision {
    /// The write is new or failed before. Run it, then call [`Operations::ended`].
    Do,
    /// The write is running.
    Wait,
    /// The write has succeeded.
    Ended(WriteResult),
}

struct Entry {
    record: OperationRecord,
    /// The hash of the request without its options.
    digest: u64,
    outcome: Option<Outcome>,
    /// The session that the first attempt targeted, so that a retry does not act on a newer one.
    subject: Option<u64>,
    /// The encoded, method-specific part of the answer.
    answer: Vec<u8>,
}

/// The writes asked of one node.
#[derive(Default)]
pub(super) struct Operations {
    entries: VecDeque<Entry>,
}

impl Operations {
    /// Registers a write.
    ///
    /// # Errors
    /// The id is malformed or belongs to another write, or too many writes are running.
    pub(super) fn ask(&mut self, record: OperationRecord, digest: u64) -> Result<Decision, Status> {
        let id = &record.operation_id;
        if id.is_empty() || id.len() > 64 || !id.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
            return Err(Status::invalid_argument("an operation id has 1 to 64 letters, digits and dashes"));
        }
        if let Some(entry) = self.entries.iter_mut().find(|e| e.record.operation_id == *id) {
            if (entry.digest, &entry.record.method) != (digest, &record.method) {
                let text = format!(
                    "operation {id} was {} {}: choose another id",
                    entry.record.method, entry.record.request
                );
                return Err(Status::already_exists(text));
            }
            return Ok(match &entry.outcome {
                None => Decision::Wait,
                Some(Ok(result)) => Decision::Ended(result.clone()),
                Some(Err(_)) => {
                    entry.outcome = None;
                    Decision::Do
                }
            });
        }
        if self.entries.len() >= KEPT {
            let Some(old) = self.entries.iter().position(|e| e.outcome.is_some()) else {
                return Err(Status::resource_exhausted(
                    "too many writes are under way on this node: wait for them",
                ));
            };
            self.entries.remove(old);
        }
        self.entries.push_back(Entry { record, digest, outcome: None, subject: None, answer: Vec::new() });
        debug_assert!(self.entries.len() <= KEPT, "the record of writes is bounded");
        Ok(Decision::Do)
    }

    /// Stores a write's outcome. `shown` goes into the listed record. A failed write runs again if it is repeated.
    pub(super) fn ended(&mut self, id: &str, outcome: Outcome, shown: &Result<&str, (Code, String)>) {
        if let Some(entry) = self.entries.iter_mut().rev().find(|e| e.record.operation_id == id) {
            entry.record.outcome = match shown {
                Ok(text) => (*text).into(),
                Err((code, text)) if text.is_empty() => format!("{code:?}"),
                Err((code, text)) => format!("{code:?}: {text}"),
            };
            entry.outcome = Some(outcome);
        }
    }

    /// The result of an identical earlier write, if that succeeded.
    pub(super) fn done(&self, id: &str, method: &str, digest: u64) -> Option<WriteResult> {
        let entry = self.entries.iter().find(|e| e.record.operation_id == id)?;
        let same = entry.record.method == method && entry.digest == digest;
        entry.outcome.clone().filter(|_| same)?.ok()
    }

    /// The session that the write first targeted. Stores `now` if none is recorded yet.
    pub(super) fn subject(&mut self, id: &str, now: Option<u64>) -> Option<u64> {
        let Some(entry) = self.entries.iter_mut().find(|e| e.record.operation_id == id) else { return now };
        if entry.subject.is_none() {
            entry.subject = now;
        }
        entry.subject
    }

    /// Stores the method-specific answer for repeated requests.
    pub(super) fn keep(&mut self, id: &str, answer: Vec<u8>) {
        if let Some(entry) = self.entries.iter_mut().find(|e| e.record.operation_id == id) {
            entry.answer = answer;
        }
    }

    /// The answer stored by [`Operations::keep`].
    pub(super) fn kept(&self, id: &str) -> Option<Vec<u8>> {
        Some(self.entries.iter().find(|e| e.record.operation_id == id)?.answer.clone())
    }

    /// `None` while the write is running, or if it is unknown.
    pub(super) fn outcome(&self, id: &str) -> Option<Outcome> {
        self.entries.iter().find(|e| e.record.operation_id == id)?.outcome.clone()
    }

    /// All records, oldest first.
    pub(super) fn records(&self) -> Vec<OperationRecord> {
        self.entries.iter().map(|e| e.record.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(id: &str, method: &str) -> OperationRecord {
        OperationRecord { operation_id: id.into(), method: method.into(), ..OperationRecord::default() }
    }

    #[test]
    fn a_repeated_write_happens_once_and_gets_the_first_ones_answer() {
        let mut all = Operations::default();
        assert!(matches!(all.ask(record("a", "Drain"), 1), Ok(Decision::Do)));
        assert!(matches!(all.ask(record("a", "Drain"), 1), Ok(Decision::Wait)));
        let result = WriteResult { done: true, ..WriteResult::default() };
        all.ended("a", Ok(result.clone()), &Ok("ok"));
        let Ok(Decision::Ended(again)) = all.ask(record("a", "Drain"), 1) else { panic!("done twice") };
        assert_eq!(again, result);
        assert_eq!(all.records().len(), 1);
        assert_eq!(all.records()[0].outcome, "ok");
        all.ask(record("b", "Drain"), 1).map(drop).expect("new");
        let failed = (Code::Unavailable, "nobody there".to_owned());
        all.ended("b", Err(failed.clone()), &Err(failed));
        assert!(matches!(all.ask(record("b", "Drain"), 1), Ok(Decision::Do)), "what failed is tried again");
    }

    #[test]
    fn an_id_names_one_write_only() {
        let mut all = Operations::default();
        assert!(matches!(all.ask(record("a", "Drain"), 1), Ok(Decision::Do)));
        for (method, digest) in [("Drain", 2), ("Evict", 1)] {
            let refused = all.ask(record("a", method), digest).err().expect("refused");
            assert_eq!(refused.code(), Code::AlreadyExists);
        }
        for bad in ["", "a b", "ä", &"x".repeat(65)] {
            assert_eq!(
                all.ask(record(bad, "Drain"), 1).err().expect("refused").code(),
                Code::InvalidArgument
            );
        }
    }

    #[test]
    fn the_record_is_bounded_and_writes_under_way_are_not_forgotten() {
        let mut all = Operations::default();
        for n in 0..KEPT {
            assert!(matches!(all.ask(record(&format!("w{n}"), "Drain"), 1), Ok(Decision::Do)));
        }
        let full = all.ask(record("one-more", "Drain"), 1).err().expect("full");
        assert_eq!(full.code(), Code::ResourceExhausted);
        all.ended("w7", Ok(WriteResult::default()), &Ok("ok"));
        assert!(matches!(all.ask(record("one-more", "Drain"), 1), Ok(Decision::Do)));
        assert_eq!(all.records().len(), KEPT);
        assert!(all.outcome("w7").is_none(), "forgotten");
    }
}
