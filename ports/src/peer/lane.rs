//! One lane's state: unwritten messages, unanswered calls and the credit that the peer has granted. Pure: the caller
//! passes the time, and the drivers in `link` and `inbound` do the I/O.

use std::collections::VecDeque;

use millet_core::map::HashMap;
use millet_core::{BootTime, Envelope, Outcome};
use millet_proto::{
    call::{put_call, put_reply},
    frame::Frame,
    wire,
};

use super::{queue::Queue, under_way::UnderWay};

/// Messages in one frame: bounds the work between two yields.
pub const FRAME_MESSAGES: usize = 1024;
/// A frame is closed at this size. With one maximal message on top, it stays within [`FRAME_LIMIT`].
pub const FRAME_BYTES: usize = 1024 * 1024;
/// The largest frame that a receiver accepts, in bytes.
pub const FRAME_LIMIT: usize = 8 * 1024 * 1024;
/// Pings and pongs that wait to be written; one a second is normal.
const CONTROL: usize = 16;

/// Whether a message had left this process's queue when its lane ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Written {
    /// It did not leave: the turn has not started and will not.
    No,
    /// It may have arrived.
    Maybe,
}

/// A lane's state. `T` is a waiter, which receives a call's answer.
#[derive(Debug)]
pub struct LaneState<T> {
    hello: Option<wire::Hello>,
    calls: Queue,
    next_id: u64,
    written_to: u64,
    credit: u64,
    pending: HashMap<u64, (BootTime, T)>,
    /// No call that waits has a deadline before this.
    earliest: BootTime,
    replies: Queue,
    /// Written calls whose callers have gone. The peer's credit bounds them.
    abandoned: Vec<u64>,
    pings: VecDeque<u64>,
    pongs: VecDeque<u64>,
    /// Our farewell, if one waits to be written.
    farewell: Option<wire::Farewell>,
    /// The peer's calls that we have not answered.
    pub(super) under_way: UnderWay,
    /// No more calls are taken: the peer is leaving.
    peer_is_leaving: bool,
    closed: bool,
}

impl<T> LaneState<T> {
    /// A lane that sends `hello` first and has no credit yet.
    pub fn new(hello: wire::Hello) -> Self {
        Self {
            hello: Some(hello),
            calls: Queue::default(),
            next_id: 0,
            written_to: 0,
            credit: 0,
            pending: HashMap::default(),
            earliest: BootTime::NEVER,
            replies: Queue::default(),
            abandoned: Vec::new(),
            pings: VecDeque::new(),
            pongs: VecDeque::new(),
            farewell: None,
            under_way: UnderWay::default(),
            peer_is_leaving: false,
            closed: false,
        }
    }

    /// Sets the link id in the unsent hello.
    pub fn set_link(&mut self, link: u64) {
        self.hello.iter_mut().for_each(|hello| hello.link = link);
    }

    /// Queues a call whose answer goes to `waiter`. Returns the waiter if the lane takes no more calls.
    pub fn submit(&mut self, call: &Envelope, waiter: T) -> Result<u64, T> {
        if self.closed || self.peer_is_leaving {
            return Err(waiter);
        }
        self.next_id += 1;
        let id = self.next_id;
        self.calls.push(id, |to| put_call(to, id, call));
        self.pending.insert(id, (call.deadline, waiter));
        self.earliest = self.earliest.min(call.deadline);
        Ok(id)
    }

    /// Forgets a call and returns its waiter. An unwritten call will never be written.
    pub fn abandon(&mut self, id: u64) -> Option<T> {
        let (_, waiter) = self.pending.remove(&id)?;
        if id > self.written_to {
            // An unwritten call leaves the queue too: a peer without credit must not make it grow.
            self.calls.remove(id);
        }
        Some(waiter)
    }

    /// As `abandon`, for a caller that has gone. The peer hears of that behind the call, so the news cannot overtake it (W14).
    pub fn hang_up(&mut self, id: u64) -> Option<T> {
        let waiter = self.abandon(id)?;
        self.abandoned.extend((id <= self.written_to).then_some(id));
        Some(waiter)
    }

    /// Removes the waiter of an answered call. `None` if the call is unknown, abandoned or unwritten.
    pub fn answered(&mut self, id: u64) -> Option<T> {
        if id > self.written_to { None } else { self.abandon(id) }
    }

    /// Takes out every call whose deadline has come.
    pub fn expire(&mut self, now: BootTime) -> Vec<(T, Written)> {
        if now < self.earliest {
            return Vec::new();
        }
        // This scan is rare: most calls are answered long before their deadline.
        let late = self.pending.iter().filter(|(_, (deadline, _))| *deadline <= now);
        let mut late: Vec<_> = late.map(|(id, (deadline, _))| (*deadline, *id)).collect();
        late.sort_unstable();
        let expire = |(_, id)| {
            let written = self.written(id);
            self.abandon(id).map(|waiter| (waiter, written))
        };
        let out = late.into_iter().filter_map(expire).collect();
        let left = self.pending.values().map(|(deadline, _)| *deadline);
        self.earliest = left.min().unwrap_or(BootTime::NEVER);
        out
    }

    /// Asks the other side for no more calls.
    pub fn ask_farewell(&mut self) {
        self.farewell = Some(wire::Farewell::Asked);
    }

    /// Handles the peer's farewell: takes no more calls, queues `Done`, and returns the waiters of unwritten calls.
    pub fn receive_farewell(&mut self) -> Vec<T> {
        if !std::mem::replace(&mut self.peer_is_leaving, true) {
            self.farewell = Some(wire::Farewell::Done);
        }
        let unwritten: Vec<_> = self.calls.ids().collect();
        unwritten.into_iter().filter_map(|id| self.abandon(id)).collect()
    }

    /// Whether a farewell may be written now. `Done` waits until no call is pending.
    fn is_farewell_due(&self) -> bool {
        match self.farewell {
            None => false,
            Some(wire::Farewell::Done) => self.pending.is_empty(),
            Some(wire::Farewell::Asked | wire::Farewell::Unspecified) => true,
        }
    }

    /// Ends the lane and returns all waiters. Nothing is queued or written afterwards.
    pub fn close(&mut self) -> Vec<(T, Written)> {
        self.closed = true;
        let written_to = self.written_to;
        self.calls.clear();
        self.replies.clear();
        self.under_way = UnderWay::default();
        let mut out: Vec<_> = self.pending.drain().collect();
        out.sort_unstable_by_key(|(id, _)| *id);
        let written = |id| if id <= written_to { Written::Maybe } else { Written::No };
        out.into_iter().map(|(id, (_, w))| (w, written(id))).collect()
    }

    pub fn is_closed(&self) -> bool {
        self.closed
    }

    /// The other side will take this many more calls.
    pub fn add_credit(&mut self, more: u32) {
        self.credit += u64::from(more);
    }

    /// Queues an answer; the credit of its call is given back with it.
    pub fn reply(&mut self, id: u64, outcome: Outcome) {
        if !self.closed {
            self.replies.push(id, |to| put_reply(to, id, outcome));
        }
    }

    /// Answers one of the peer's calls, unless it has been answered already.
    pub fn answer(&mut self, id: u64, outcome: Outcome) {
        if let Some(call) = self.under_way.end(id) {
            self.reply(id, outcome.map_err(|error| error.at(&call.grain)));
        }
    }

    /// Whether more messages are likely soon, so that batching pays. A lone caller is not delayed.
    pub fn is_shared(&self) -> bool {
        self.under_way.len() > 0 || self.pending.len() > 1
    }

    /// Calls that wait for their answers.
    pub fn waiting(&self) -> usize {
        self.pending.len()
    }

    pub fn ping(&mut self, nonce: u64) {
        if self.pings.len() < CONTROL {
            self.pings.push_back(nonce);
        }
    }

    /// Queues the answer to a ping; its time is read when it is written.
    pub fn pong(&mut self, nonce: u64) {
        if self.pongs.len() < CONTROL {
            self.pongs.push_back(nonce);
        }
    }

    /// Bytes of calls that wait to be written.
    pub fn queued_bytes(&self) -> usize {
        self.calls.bytes()
    }

    /// Bytes of the other side's calls under way, and of answers that wait to be written.
    pub fn kept_bytes(&self) -> usize {
        self.under_way.bytes() + self.replies.bytes()
    }

    /// The number of unwritten answers. The peer has not yet regained their calls' credit.
    pub fn unwritten_replies(&self) -> usize {
        self.replies.len()
    }

    /// Whether there is something to write, if the session allows it.
    pub fn has_work(&self) -> bool {
        self.hello.is_some()
            || !self.abandoned.is_empty()
            || !self.pings.is_empty()
            || !self.pongs.is_empty()
            || !self.replies.is_empty()
            || self.is_farewell_due()
            || (!self.calls.is_empty() && self.credit > 0)
    }

    /// The next frame, if any. `may_speak` is the exit check (R12): without a valid session, calls and replies stay
    /// queued. Hellos, pings, pongs and farewells are still sent.
    pub fn pack(&mut self, now_ms: u64, may_speak: bool) -> Option<Frame> {
        if self.closed {
            return None;
        }
        let mut head = wire::PeerFrame {
            hello: self.hello.take(),
            pings: self.pings.drain(..).map(|nonce| wire::Ping { nonce }).collect(),
            pongs: self.pongs.drain(..).map(|nonce| wire::Pong { nonce, now_ms }).collect(),
            now_ms,
            abandoned: self.abandoned.drain(..self.abandoned.len().min(FRAME_MESSAGES)).collect(),
            ..Default::default()
        };
        if self.is_farewell_due() {
            head.farewell = self.farewell.take().map_or(0, i32::from);
        }
        let mut frame = Frame { head, ..Frame::default() };
        if may_speak {
            self.pack_messages(&mut frame);
        }
        let head = &frame.head;
        let says = head.hello.is_some()
            || head.credit > 0
            || head.farewell != 0
            || !head.abandoned.is_empty()
            || !(head.pings.is_empty()
                && head.pongs.is_empty()
                && frame.calls.is_empty()
                && frame.replies.is_empty());
        says.then_some(frame)
    }

    fn pack_messages(&mut self, frame: &mut Frame) {
        let answered = self.replies.bytes();
        if let Some((replies, _)) = self.replies.take(FRAME_MESSAGES, FRAME_BYTES) {
            frame.replies = replies;
        }
        // Only written replies return credit, so a peer that does not read cannot send more (G6).
        frame.head.credit = u32::try_from(frame.replies.len()).unwrap_or(u32::MAX);
        let room = FRAME_BYTES.saturating_sub(answered - self.replies.bytes());
        let count = usize::try_from(self.credit).unwrap_or(usize::MAX).min(FRAME_MESSAGES);
        if let Some((calls, last)) = self.calls.take(count, room) {
            self.credit -= calls.len() as u64;
            debug_assert!(last > self.written_to, "calls are written in the order of their ids");
            self.written_to = last;
            frame.calls = calls;
        }
    }

    fn written(&self, id: u64) -> Written {
        if id <= self.written_to { Written::Maybe } else { Written::No }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use millet_core::{Chain, GrainId, GrainType, MethodId, RequestId, SessionId};
    use millet_proto::call::read_call;

    use super::*;

    fn lane(credit: u32) -> LaneState<&'static str> {
        let mut l = LaneState::new(wire::Hello::default());
        l.add_credit(credit);
        assert!(l.pack(0, false).expect("a hello").head.hello.is_some());
        l
    }
    fn call(args: usize, deadline: u64) -> Envelope {
        Envelope {
            target: GrainId::new(GrainType::new("t.A").expect("a good name"), 1),
            method: MethodId(1),
            args: vec![7; args].into(),
            request: RequestId(1),
            deadline: BootTime(deadline),
            chain: Chain::default(),
            sender: None,
            grant: None,
            one_way: false,
            context: Default::default(),
        }
    }
    fn ids(f: Option<Frame>) -> Vec<u64> {
        let id = |call| read_call(call, SessionId(1)).expect("a call").id;
        f.map(|f| f.calls.map(id).collect()).unwrap_or_default()
    }
    fn nothing() -> Outcome {
        Ok(Bytes::new())
    }

    #[test]
    fn calls_leave_in_the_order_they_were_submitted_as_far_as_credit_goes() {
        let mut l = lane(2);
        for _ in 0..3 {
            l.submit(&call(1, 9), "w").expect("open");
        }
        assert_eq!(ids(l.pack(0, true)), [1, 2]);
        assert_eq!(ids(l.pack(0, true)), [0; 0], "no credit is left");
        l.add_credit(1);
        assert_eq!(ids(l.pack(0, true)), [3]);
    }

    #[test]
    fn r12_without_a_valid_session_calls_and_replies_wait_and_pings_do_not() {
        let mut l = lane(9);
        l.submit(&call(1, 9), "w").expect("open");
        l.reply(0, nothing());
        l.pong(4);
        let f = l.pack(0, false).expect("a pong");
        assert_eq!((f.calls.len(), f.replies.len(), f.head.pongs.len(), f.head.credit), (0, 0, 1, 0));
        let f = l.pack(0, true).expect("thawed");
        assert_eq!((f.calls.len(), f.replies.len(), f.head.credit), (1, 1, 1));
    }

    #[test]
    fn g3_a_parting_lane_takes_no_calls_and_says_done_behind_its_last_answer() {
        let mut l = lane(1);
        l.submit(&call(1, 9), "written").expect("open");
        l.submit(&call(1, 9), "no credit").expect("open");
        assert_eq!(ids(l.pack(0, true)), [1]);
        assert_eq!(l.receive_farewell(), ["no credit"]);
        assert_eq!(l.submit(&call(1, 9), "late"), Err("late"));
        assert!(!l.has_work(), "one answer is missing");
        assert_eq!(l.answered(1), Some("written"));
        assert!(l.has_work());
        assert_eq!(l.pack(0, true).expect("a farewell").head.farewell(), wire::Farewell::Done);
        assert_eq!(l.receive_farewell(), [""; 0], "asked twice");
        assert!(!l.has_work(), "said once");
    }

    #[test]
    fn r26_closing_hands_back_everyone_and_tells_written_from_not_written() {
        let mut l = lane(1);
        for w in ["a", "b"] {
            l.submit(&call(1, 9), w).expect("open");
        }
        assert_eq!(ids(l.pack(0, true)), [1]);
        assert_eq!(l.close(), [("a", Written::Maybe), ("b", Written::No)]);
        assert_eq!(l.submit(&call(1, 9), "c"), Err("c"));
        assert!(l.pack(0, true).is_none());
    }

    #[test]
    fn a_call_past_its_deadline_ends_and_is_never_written() {
        let mut l = lane(9);
        l.submit(&call(1, 5), "early").expect("open");
        l.submit(&call(1, 9), "late").expect("open");
        assert_eq!(l.expire(BootTime(4)), []);
        assert_eq!(l.expire(BootTime(5)), [("early", Written::No)]);
        assert_eq!(ids(l.pack(0, true)), [2]);
        assert_eq!(l.expire(BootTime(9)), [("late", Written::Maybe)]);
    }

    /// The first deadline is looked for anew once it has come: none is passed over, whoever was answered.
    #[test]
    fn g5_every_deadline_is_found_in_its_turn() {
        let mut l = lane(9);
        let submit = |l: &mut LaneState<_>, at, waiter| l.submit(&call(1, at), waiter).expect("open");
        submit(&mut l, 7, "seven");
        let answered = submit(&mut l, 5, "five");
        submit(&mut l, 9, "nine");
        submit(&mut l, 6, "six");
        assert_eq!(l.abandon(answered), Some("five"));
        assert_eq!(l.expire(BootTime(5)), []);
        assert_eq!(l.expire(BootTime(7)), [("six", Written::No), ("seven", Written::No)]);
        submit(&mut l, 8, "eight");
        assert_eq!(l.expire(BootTime(9)), [("eight", Written::No), ("nine", Written::No)]);
        assert_eq!(l.expire(BootTime::NEVER), []);
    }

    /// Shows G6.
    #[test]
    fn abandoned_calls_do_not_pile_up_behind_a_peer_without_credit() {
        let mut l = lane(0);
        for _ in 0..100 {
            let id = l.submit(&call(10, 9), "w").expect("open");
            assert_eq!(l.abandon(id), Some("w"));
        }
        assert_eq!((l.calls.len(), l.queued_bytes(), l.pending.len()), (0, 0, 0));
    }

    /// Otherwise a peer that reads one frame of many could send calls for all of them.
    #[test]
    fn g6_credit_comes_back_with_the_answers_that_a_frame_holds() {
        let mut l = lane(0);
        for id in 0..FRAME_MESSAGES as u64 + 5 {
            l.reply(id, nothing());
        }
        let credit = |l: &mut LaneState<_>| l.pack(0, true).expect("answers").head.credit as usize;
        assert_eq!((credit(&mut l), l.unwritten_replies()), (FRAME_MESSAGES, 5));
        assert_eq!((credit(&mut l), l.unwritten_replies()), (5, 0));
    }

    #[test]
    fn g6_answers_that_wait_are_counted_until_they_are_written() {
        let mut l = lane(9);
        for id in 0..3 {
            l.reply(id, nothing());
        }
        let waiting = l.kept_bytes();
        assert!(waiting >= 2, "two ids of one byte and their tags");
        assert_eq!(l.pack(0, false), None, "frozen: they wait");
        assert_eq!(l.kept_bytes(), waiting);
        assert_eq!(l.pack(0, true).expect("three answers").replies.len(), 3);
        assert_eq!(l.kept_bytes(), 0);
    }

    #[test]
    fn an_answer_nobody_waits_for_is_dropped() {
        let mut l = lane(9);
        l.submit(&call(1, 9), "w").expect("open");
        assert_eq!(l.answered(1), None, "not even written");
        assert_eq!(ids(l.pack(0, true)), [1]);
        assert_eq!(l.answered(7), None);
        assert_eq!(l.answered(1), Some("w"));
        assert_eq!(l.answered(1), None);
    }

    #[test]
    fn a_frame_stays_within_what_a_receiver_takes() {
        let mut l = lane(u32::MAX);
        let big = millet_core::limits::MESSAGE_BYTES;
        for args in [FRAME_BYTES - 10_000, big, big, 10] {
            l.submit(&call(args, 9), "w").expect("open");
        }
        let mut seen = 0;
        while let Some(f) = l.pack(0, true) {
            assert!(f.encoded_len() <= FRAME_LIMIT);
            seen += f.calls.len();
        }
        assert_eq!((seen, l.queued_bytes()), (4, 0));
        for _ in 0..2 * FRAME_MESSAGES {
            l.submit(&call(0, 9), "w").expect("open");
        }
        assert_eq!(ids(l.pack(0, true)).len(), FRAME_MESSAGES);
    }
}
