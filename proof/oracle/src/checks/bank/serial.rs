//! B6 (G10): turns and transactions are strictly serializable. That holds if the graph of "comes before" has no cycle
//! (Adya, "Weak Consistency", 1999). Its edges are:
//!
//! - from the writer of a version to its readers, and from both to the writer of the next;
//! - from the sender of a message to its turn;
//! - from an answer to every order that began later. A chain of instants keeps these edges linear in number.

use std::collections::{BTreeMap, BTreeSet};

use super::books::Books;
use crate::{
    bank::{End, Posting, Record, View},
    findings::Findings,
    history::Invariant::Serializable,
};

/// The commits of a cycle that a violation names.
const SHOWN: usize = 12;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Node {
    /// Just after so many answers.
    Instant(usize),
    /// A turn or transaction, by its order and its first leg.
    Commit(u64, usize),
}

/// The successors of each node.
#[derive(Default)]
struct Graph(BTreeMap<Node, Vec<Node>>);

pub(super) fn check(f: &mut Findings<'_>, books: &Books<'_>) {
    let mut graph = Graph::default();
    graph.add_versions(books);
    f.checked(Serializable, graph.0.len());
    let mut answers = 0;
    for (_, record) in &f.run.bank {
        match record {
            Record::Ordered(order) => graph.add(Node::Instant(answers), Node::Commit(order.number, 0)),
            Record::Ended(number, _, End::Answered(_)) => {
                answers += 1;
                graph.add(Node::Instant(answers - 1), Node::Instant(answers));
                graph.add(Node::Commit(*number, 0), Node::Instant(answers));
            }
            Record::Ended(..) | Record::Journal(_) | Record::Unread(..) | Record::Paused(..) => {}
        }
    }
    let order = |node| if let Node::Commit(order, _) = node { Some(order) } else { None };
    let cycle: Vec<u64> = graph.cycle().into_iter().filter_map(order).collect();
    if let Some(last) = cycle.last() {
        let shown = &cycle[cycle.len().saturating_sub(SHOWN)..];
        let what = format!("{} commits form a cycle, which ends with the orders {shown:?}", cycle.len());
        books.orders[last].breaks(f, Serializable, what);
    }
}

fn writer(books: &Books<'_>, posting: &Posting) -> Node {
    Node::Commit(posting.order, books.orders[&posting.order].order.head(posting.leg))
}

impl Graph {
    fn add(&mut self, earlier: Node, later: Node) {
        if earlier != later {
            self.0.entry(earlier).or_default().push(later);
        }
    }

    fn add_versions(&mut self, books: &Books<'_>) {
        for pair in books.journals.values().flat_map(|journal| journal.postings.windows(2)) {
            self.add(writer(books, &pair[0]), writer(books, &pair[1]));
        }
        for (number, case) in &books.orders {
            case.views().for_each(|view| self.add_read(books, Node::Commit(*number, 0), view));
            for posting in case.postings.iter().flatten() {
                let parent = Node::Commit(*number, case.order.head(books.leg(posting).parent));
                self.add(parent, writer(books, posting));
                posting.cause.iter().for_each(|view| self.add_read(books, parent, view));
            }
        }
    }

    /// B9 reports the view of a version that is not stored.
    fn add_read(&mut self, books: &Books<'_>, reader: Node, view: &View) {
        if books.is_stored(view) {
            let (seen, unseen) = books.journals[&view.account].postings.split_at(view.length);
            seen.last().into_iter().for_each(|posting| self.add(writer(books, posting), reader));
            unseen.first().into_iter().for_each(|posting| self.add(reader, writer(books, posting)));
        }
    }

    /// One cycle, or nothing. The search is depth first, without recursion.
    fn cycle(mut self) -> Vec<Node> {
        let (mut path, mut on_path) = (Vec::new(), BTreeSet::new());
        while let Some(start) = self.0.pop_first() {
            on_path.insert(start.0);
            path.push(start);
            while let Some((node, successors)) = path.last_mut() {
                let Some(next) = successors.pop() else {
                    on_path.remove(node);
                    path.pop();
                    continue;
                };
                if !on_path.insert(next) {
                    return path.into_iter().map(|(node, _)| node).skip_while(|node| *node != next).collect();
                }
                // A node that was searched before has no successors left.
                path.push((next, self.0.remove(&next).unwrap_or_default()));
            }
        }
        Vec::new()
    }
}
