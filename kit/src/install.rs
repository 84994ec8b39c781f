//! Chooses services, and gives a node their grains and resources.

use std::num::NonZeroU32;

use millet::{
    KeyKind, NodeBuilder,
    core::{Method, Service},
};

use crate::{
    accounts::{Account, Credential, Hasher, Login, Rounds},
    gm::{self, Gm, UserData},
    mail::{Bulletin, Mailbox},
    matchmaking::{Mode, Modes, Queue, Seeker},
    names::Names,
    org::{MaxMembers, Member, Org},
    rank::{Board, Boards, Rank},
    wallet::Wallet,
};

/// A member gets the whole roster in one answer.
const MAX_MEMBERS: usize = 500;

/// The services of a game: `Kit::new().board("wins", Board::sum()).gm().install(node)`. Give every node the same.
#[derive(Clone, Default)]
#[must_use = "nothing is hosted before `install`"]
pub struct Kit {
    boards: Boards,
    modes: Modes,
    max_members: usize,
    rounds: Rounds,
    has_wallets: bool,
    has_mail: bool,
    has_gm: bool,
    data: UserData,
}

impl Kit {
    /// No service yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a leaderboard.
    ///
    /// # Panics
    /// If the name is taken, or is not 1 to 64 ASCII letters, digits, `_` and `-`.
    pub fn board(mut self, name: &str, board: Board) -> Self {
        assert!(self.boards.insert(checked(name), board).is_none(), "the board {name} is declared twice");
        self.data.has_boards = true;
        self
    }

    /// Adds a queue for matchmaking.
    ///
    /// # Panics
    /// As [`board`](Self::board).
    pub fn queue(mut self, name: &str, mode: Mode) -> Self {
        assert!(self.modes.insert(checked(name), mode).is_none(), "the queue {name} is declared twice");
        self.data.has_queues = true;
        self
    }

    /// Adds wallets.
    pub fn wallets(self) -> Self {
        Self { has_wallets: true, ..self }
    }

    /// Adds orgs of up to so many members, and wallets.
    ///
    /// # Panics
    /// Outside 1 to 500.
    pub fn orgs(mut self, max_members: usize) -> Self {
        assert!((1..=MAX_MEMBERS).contains(&max_members), "an org has 1 to {MAX_MEMBERS} members");
        self.data.has_orgs = true;
        Self { max_members, ..self.wallets() }
    }

    /// Adds mail, and wallets.
    pub fn mail(self) -> Self {
        Self { has_mail: true, ..self.wallets() }
    }

    /// Adds the GM's tools, mail and wallets. Everybody who may call the `api` port can use those tools, under any
    /// operator's name. docs/kit/gm.md says how to restrict them.
    pub fn gm(self) -> Self {
        Self { has_gm: true, ..self.mail() }
    }

    /// Lets the GM's `inspect` show the answer of `M`: a method without arguments, of a grain whose key is the user's id.
    pub fn inspects<M: Method>(mut self) -> Self {
        self.data.inspected.push((<M::Service as Service>::NAME, M::INFO.name));
        self
    }

    /// Lets the GM's `erase` also erase the grain of `S` whose key is the user's id.
    ///
    /// # Panics
    /// If the type has integer keys.
    pub fn erases<S: Service>(mut self) -> Self {
        assert!(S::KEYS == KeyKind::Text, "{} must have users' ids as text keys", S::NAME);
        self.data.erased.push(gm::erase::<S>);
        self
    }

    /// Adds accounts. Everybody who reaches a gateway can then make one.
    pub fn accounts(mut self) -> Self {
        self.data.has_accounts = true;
        self
    }

    /// Hashes new passwords with so many rounds of PBKDF2, instead of 600,000. Lower it only in tests.
    ///
    /// # Panics
    /// For 0.
    pub fn password_rounds(self, rounds: u32) -> Self {
        Self { rounds: Rounds(NonZeroU32::new(rounds).expect("a hash needs at least one round")), ..self }
    }

    /// Hosts the chosen services on a node. Call it once for each node.
    ///
    /// # Panics
    /// If a queue is rated by a board that is not declared.
    pub fn install(self, mut node: NodeBuilder) -> NodeBuilder {
        for board in self.modes.values().filter_map(|mode| mode.board.as_ref()?.split(':').next()) {
            assert!(
                self.boards.contains_key(board),
                "a queue is rated by {board}; declare it with Kit::board"
            );
        }
        if self.data.has_boards {
            node = node.reminders().resource(self.boards).grain::<Rank>();
        }
        if self.data.has_queues {
            node = node.resource(self.modes).grain::<Queue>().grain::<Seeker>();
        }
        if self.has_wallets {
            node = node.grain::<Wallet>();
        }
        if self.data.has_orgs {
            node = node.resource(MaxMembers(self.max_members)).grain::<Org>().grain::<Member>();
        }
        if self.has_mail {
            node = node.grain::<Mailbox>().grain::<Bulletin>();
        }
        if self.data.has_accounts {
            node = node.resource(self.rounds).grain::<Hasher>().grain::<Credential>();
            node = node.grain::<Login>().grain::<Account>();
        }
        if self.data.has_orgs || self.data.has_accounts {
            node = node.grain::<Names>();
        }
        if self.has_gm {
            node = node.resource(self.data).grain::<Gm>();
        }
        node
    }
}

fn checked(name: &str) -> String {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    assert!(
        is_plain && (1..=64).contains(&name.len()),
        "{name:?} must be 1 to 64 ASCII letters, digits, _ and -"
    );
    name.to_owned()
}
