//! Maps the stable names of members and nodes to their current socket addresses. Cached DNS answers can be stale after
//! a process moves, so nodes report their own addresses over peer connections.
//!
//! Every entry is a hint: the dialler also tries the name, and checks the identity that answers. Reports may arrive
//! late and out of order, so each names its process, and an earlier process never overrides a later one.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::wire;

/// The most names kept, more than a cluster has nodes. The least recently updated name is evicted first.
const NAMES: usize = 16_384;

/// The process that an address belongs to. Within one variant, a greater value is a later process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Process {
    /// A node, by its session.
    Session(u64),
    /// A metadata member: its id, and which start of its data directory.
    Member(u64, u64),
}

impl Process {
    fn is_kind_of(self, other: Self) -> bool {
        matches!((self, other), (Self::Session(_), Self::Session(_)) | (Self::Member(..), Self::Member(..)))
    }
}

/// What the connections that this process has dialled to one name have carried.
#[derive(Debug, Default)]
pub struct PeerTraffic {
    /// Bytes written, before encryption.
    pub sent_bytes: AtomicU64,
    /// Bytes read.
    pub received_bytes: AtomicU64,
    /// Connections that went silent and were replaced.
    pub redials: AtomicU64,
    /// Links that ended because a lane for calls was silent, while the control lane was answered.
    pub stalls: AtomicU64,
    /// The peer has answered no probe for a TTL.
    pub is_failing: AtomicBool,
}

/// The known addresses of one name.
struct Row {
    /// At most one process of each kind, the latest report first. `None`: reachable by name only.
    told: Vec<(Process, Option<SocketAddr>)>,
    /// Where the last connection went.
    used: Option<SocketAddr>,
    /// An address at which the wrong process answered.
    wrong: Option<SocketAddr>,
    /// Incremented when existing connections to the name become stale.
    moved: watch::Sender<u64>,
    traffic: Arc<PeerTraffic>,
    version: u64,
}

#[derive(Default)]
struct Rows {
    names: BTreeMap<Arc<str>, Row>,
    /// By member id: the number of the start that reported the member's current name, and that name.
    member_names: BTreeMap<u64, (u64, Arc<str>)>,
    /// The member list, as last reported by a member.
    members: Vec<(u64, Arc<str>)>,
}

#[derive(Default)]
struct Shared {
    rows: Mutex<Rows>,
    version: AtomicU64,
}

/// The current socket addresses of members and nodes, by stable name. Clones share the entries.
#[derive(Clone, Default)]
pub struct AddressBook {
    shared: Arc<Shared>,
    own: Option<SocketAddr>,
    named: Arc<[String]>,
}

impl std::fmt::Debug for AddressBook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AddressBook").field("own", &self.own).finish_non_exhaustive()
    }
}

impl AddressBook {
    /// A book for a process that others reach at `own` (`None`: by name only). `members`: the configured members.
    pub fn new(own: Option<SocketAddr>, members: &[String]) -> Self {
        Self { own, named: members.into(), ..Self::default() }
    }

    /// The members that the settings name.
    #[doc(hidden)]
    pub fn named(&self) -> &[String] {
        &self.named
    }

    /// This process's socket address; empty if it is reached by name only.
    #[doc(hidden)]
    pub fn own(&self) -> String {
        self.own.map_or_else(String::new, |own| own.to_string())
    }

    /// Records the socket address of the process known as `name` (`host:port`). `None`: it reported only its name.
    pub fn told(&self, name: &str, process: Process, at: Option<SocketAddr>) {
        // A name that is the socket address itself needs no hint.
        let at = at.filter(|at| at.to_string() != name);
        let mut rows = self.shared.rows.lock();
        if let Process::Member(id, start) = process {
            let current = rows.member_names.entry(id).or_insert_with(|| (start, name.into()));
            if current.0 > start {
                return;
            }
            if current.0 < start || *current.1 != *name {
                *current = (start, name.into());
                self.shared.version.fetch_add(1, Ordering::Release);
            }
        }
        let row = rows.row(name);
        let known = row.told.iter().position(|(of, _)| of.is_kind_of(process));
        match known.map(|n| row.told[n]) {
            Some((of, _)) if of > process => return,
            // Keep a process's address if a report omits it: a relay may have dropped the field.
            Some((of, was)) if of == process && (at.is_none() || at == was) => return,
            _ => {}
        }
        known.map(|n| row.told.remove(n));
        row.told.insert(0, (process, at));
        // A later process may have moved to the address that was wrong.
        row.wrong = row.wrong.filter(|wrong| Some(*wrong) != at);
        row.version = self.shared.version.fetch_add(1, Ordering::Release) + 1;
        if at.is_some() && row.used.is_some() && row.used != at {
            row.moved.send_modify(|times| *times += 1);
        }
    }

    /// The socket addresses to try for a name, the latest first. If there are none, resolve the name.
    pub fn places(&self, name: &str) -> Vec<SocketAddr> {
        let rows = self.shared.rows.lock();
        let Some(row) = rows.names.get(name) else { return Vec::new() };
        // Addresses from before a name-only report are older than the name's DNS entry.
        let told = row.told.iter().map_while(|(_, at)| *at);
        // Skip this process's own address: behind tunnels or proxies, several processes report the same one.
        let mut places: Vec<_> = told.filter(|at| Some(*at) != row.wrong && Some(*at) != self.own).collect();
        places.dedup();
        places
    }

    /// Records that the wrong process answered for a name. A reported address is then skipped, and its connections end.
    pub fn wrong(&self, name: &str) {
        let mut rows = self.shared.rows.lock();
        let row = rows.row(name);
        let is_told = row.told.iter().any(|(_, at)| at.is_some() && *at == row.used);
        if is_told && row.wrong != row.used {
            row.wrong = row.used;
            row.moved.send_modify(|times| *times += 1);
        }
    }

    /// Notes where a connection to a name went.
    pub fn used(&self, name: &str, at: SocketAddr) {
        self.shared.rows.lock().row(name).used = Some(at);
    }

    /// Where the last connection to a name went: for when the name cannot be looked up.
    pub fn last_used(&self, name: &str) -> Option<SocketAddr> {
        self.shared.rows.lock().names.get(name)?.used
    }

    /// Changes when the process behind a name moves, which makes existing connections stale.
    pub fn moves(&self, name: &str) -> watch::Receiver<u64> {
        self.shared.rows.lock().row(name).moved.subscribe()
    }

    /// The counters of the connections to a name.
    #[doc(hidden)]
    pub fn traffic(&self, name: &str) -> Arc<PeerTraffic> {
        self.shared.rows.lock().row(name).traffic.clone()
    }

    /// Replaces the member list with one that a member reported.
    #[doc(hidden)]
    pub fn members_are(&self, members: impl Iterator<Item = (u64, String)>) {
        let members: Vec<_> = members.map(|(id, addr)| (id, Arc::from(addr))).collect();
        let mut rows = self.shared.rows.lock();
        if !members.is_empty() && rows.members != members {
            rows.members = members;
            self.shared.version.fetch_add(1, Ordering::Release);
        }
    }

    /// The current names of the reported members.
    #[doc(hidden)]
    pub fn members(&self) -> Vec<Arc<str>> {
        let rows = self.shared.rows.lock();
        let now =
            |(id, addr): &(u64, Arc<str>)| rows.member_names.get(id).map_or(addr, |(_, now)| now).clone();
        rows.members.iter().map(now).collect()
    }

    /// A member's current name, if it has reported one.
    #[doc(hidden)]
    pub fn member(&self, id: u64) -> Option<String> {
        self.shared.rows.lock().member_names.get(&id).map(|(_, addr)| addr.to_string())
    }

    /// Rises with every change.
    #[doc(hidden)]
    pub fn version(&self) -> u64 {
        self.shared.version.load(Ordering::Acquire)
    }

    /// The entries that changed after `version`, to send to other processes.
    #[doc(hidden)]
    pub fn since(&self, version: u64) -> Vec<wire::Whereabouts> {
        let rows = self.shared.rows.lock();
        let new = rows.names.iter().filter(|(_, row)| row.version > version);
        // Oldest first, so that the receiver records them in the original order.
        new.flat_map(|(name, row)| row.told.iter().rev().map(|told| to_wire(name, *told))).collect()
    }

    /// The known addresses of metadata members, without those of other nodes.
    #[doc(hidden)]
    pub fn members_places(&self) -> Vec<wire::Whereabouts> {
        self.since(0).into_iter().filter(|place| place.member != 0).collect()
    }

    /// Merges the entries that another process sent.
    #[doc(hidden)]
    pub fn heard(&self, news: &[wire::Whereabouts]) {
        for w in news {
            let process = match (w.session, w.member) {
                (0, 0) => continue,
                (0, member) => Process::Member(member, w.start),
                (session, _) => Process::Session(session),
            };
            self.told(&w.name, process, w.at.parse().ok());
        }
    }
}

impl Rows {
    fn row(&mut self, name: &str) -> &mut Row {
        if !self.names.contains_key(name) {
            if self.names.len() >= NAMES {
                let oldest =
                    self.names.iter().min_by_key(|(_, row)| row.version).map(|(name, _)| name.clone());
                oldest.and_then(|name| self.names.remove(&name));
            }
            let row = Row {
                told: Vec::new(),
                used: None,
                wrong: None,
                moved: watch::Sender::default(),
                traffic: Arc::default(),
                version: 0,
            };
            self.names.insert(name.into(), row);
        }
        self.names.get_mut(name).expect("just looked at, or inserted")
    }
}

fn to_wire(name: &str, (process, at): (Process, Option<SocketAddr>)) -> wire::Whereabouts {
    let (session, member, start) = match process {
        Process::Session(session) => (session, 0, 0),
        Process::Member(member, start) => (0, member, start),
    };
    let at = at.map_or_else(String::new, |at| at.to_string());
    wire::Whereabouts { name: name.to_owned(), at, session, member, start }
}

#[cfg(test)]
mod tests {
    use super::*;

    const N: &str = "n3:7400";

    fn at(last: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, last], 7400))
    }

    #[test]
    fn an_earlier_process_never_takes_an_address_back() {
        let book = AddressBook::default();
        book.told(N, Process::Session(20), Some(at(2)));
        book.told(N, Process::Session(10), Some(at(1)));
        assert_eq!(book.places(N), [at(2)]);
        book.told(N, Process::Member(3, 5), Some(at(2)));
        book.told(N, Process::Member(3, 4), Some(at(1)));
        assert_eq!(book.places(N), [at(2)], "both say the same");
        book.told(N, Process::Member(3, 6), Some(at(4)));
        assert_eq!(book.places(N), [at(4), at(2)], "the latest news first");
        book.told(N, Process::Session(30), None);
        assert_eq!(book.places(N), [], "whoever is there now is reached by name");
    }

    #[test]
    fn news_reach_others_in_any_order_and_more_than_once() {
        let (book, other) = (AddressBook::default(), AddressBook::default());
        book.told(N, Process::Session(20), Some(at(2)));
        let first = book.since(0);
        let version = book.version();
        book.told(N, Process::Session(30), Some(at(3)));
        book.told("n4:7400", Process::Member(4, 1), Some(at(4)));
        assert_eq!(book.since(version).len(), 2);
        for news in [book.since(version), first.clone(), first] {
            other.heard(&news);
        }
        assert_eq!((other.places(N), other.places("n4:7400")), (vec![at(3)], vec![at(4)]));
        assert_eq!(other.member(4).as_deref(), Some("n4:7400"));
    }

    #[test]
    fn who_holds_a_connection_hears_when_the_other_side_is_elsewhere() {
        let book = AddressBook::default();
        book.told(N, Process::Session(20), Some(at(2)));
        book.used(N, at(2));
        let mut moves = book.moves(N);
        book.told(N, Process::Member(3, 5), Some(at(2)));
        book.told(N, Process::Session(21), Some(at(2)));
        assert!(!moves.has_changed().expect("alive"), "it is where it was");
        book.told(N, Process::Session(30), Some(at(3)));
        assert!(moves.has_changed().expect("alive"));
        moves.mark_unchanged();
        assert_eq!(book.last_used(N), Some(at(2)));
    }

    /// Private addresses are the same ones in many networks, and nodes behind tunnels all listen on loopback.
    #[test]
    fn where_somebody_else_answers_is_not_tried_again() {
        let book = AddressBook::new(Some(at(1)), &[]);
        book.told(N, Process::Session(20), Some(at(1)));
        assert_eq!(book.places(N), [], "this process is there itself");
        book.told(N, Process::Session(30), Some(at(2)));
        book.used(N, at(2));
        let moves = book.moves(N);
        book.wrong(N);
        assert!(book.places(N).is_empty() && moves.has_changed().expect("alive"));
        book.told(N, Process::Session(40), Some(at(3)));
        assert_eq!(book.places(N), [at(3)]);
        book.used(N, at(5));
        book.wrong(N);
        assert_eq!(book.places(N), [at(3)], "its name has led there");
        book.told(N, Process::Session(50), Some(at(2)));
        assert_eq!(book.places(N), [at(2)], "it has moved to where somebody else was");
    }

    #[test]
    fn members_are_known_by_what_they_call_themselves_now() {
        let book = AddressBook::default();
        book.members_are([(1, "a:1".to_owned()), (2, "b:1".to_owned())].into_iter());
        book.told("c:1", Process::Member(2, 7), None);
        assert_eq!(book.members(), ["a:1".into(), "c:1".into()]);
        book.told("b:1", Process::Member(2, 6), None);
        assert_eq!(book.members(), ["a:1".into(), "c:1".into()], "said before it moved");
    }

    #[test]
    fn names_are_bounded() {
        let book = AddressBook::default();
        for n in 0..=NAMES as u64 {
            book.told(&format!("n{n}:1"), Process::Session(n + 1), Some(at(1)));
        }
        assert_eq!(book.shared.rows.lock().names.len(), NAMES);
        assert!(book.places("n0:1").is_empty() && !book.places("n1:1").is_empty());
    }
}
