//! `Kit` chooses services. Its methods all live in this folder, so that no service imports it.

mod accounts;
mod desk;
mod economy;
mod hosting;

use std::collections::{BTreeMap, BTreeSet};

use millet::{
    KeyKind,
    core::{Method, Service},
};

use crate::{
    accounts::{Settings, providers::Provider},
    erasure::erase_grain,
    gm::UserData,
    matchmaking::{Mode, Modes},
    purchases::Shop,
    rank::{Board, Boards},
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
    accounts: Settings,
    providers: BTreeMap<String, Provider>,
    shop: Option<Shop>,
    untradable: BTreeSet<String>,
    import_tokens: Vec<String>,
    gm_tokens: Vec<String>,
    shop_tokens: Vec<String>,
    score_tokens: Vec<String>,
    ledger_entries: Option<u64>,
    has_wallets: bool,
    has_mail: bool,
    mail_needs_account: bool,
    has_gm: bool,
    has_desk: bool,
    has_own_data: bool,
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

    /// Adds orgs of up to so many members, and wallets.
    ///
    /// # Panics
    /// Outside 1 to 500.
    pub fn orgs(mut self, max_members: usize) -> Self {
        assert!((1..=MAX_MEMBERS).contains(&max_members), "an org has 1 to {MAX_MEMBERS} members");
        self.data.has_orgs = true;
        Self { max_members, ..self.wallets() }
    }

    /// Adds friends, blocks and online status.
    pub fn friends(mut self) -> Self {
        self.data.has_friends = true;
        self
    }

    /// Adds stored direct chat, and [`friends`](Self::friends). With [`orgs`](Self::orgs), each org has a chat too.
    pub fn chat(mut self) -> Self {
        self.data.has_chat = true;
        self.friends()
    }

    /// Adds the GM's tools, mail and wallets. The role `destroy` and each [`gm_token`](Self::gm_token) can use the tools.
    pub fn gm(self) -> Self {
        Self { has_gm: true, ..self.mail() }
    }

    /// Lets the tokens with this name use the GM's tools, the wallets' ledgers, and a board's `import`, `remove` and `reset`.
    pub fn gm_token(mut self, name: &str) -> Self {
        self.gm_tokens.push(name.to_owned());
        self
    }

    /// Lets the tokens with this name call a board's `submit_once` and `submit_with_once`.
    pub fn score_token(mut self, name: &str) -> Self {
        self.score_tokens.push(name.to_owned());
        self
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
        self.data.erased.push(erase_grain::<S>);
        self
    }

    /// Lets erasures and exports go on without a service that the game has removed for good. They skip its stored data.
    /// `S` is `FriendsService`, `ChatService` or `PurchasesService`.
    pub fn abandons<S: Service>(mut self) -> Self {
        self.data.abandoned.push(S::NAME);
        self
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
