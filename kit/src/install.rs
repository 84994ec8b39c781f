//! Chooses services, and gives a node their grains and resources.

use std::{
    num::NonZeroU32,
    time::{Duration, SystemTime},
};

use millet::{
    KeyKind, NodeBuilder,
    core::{Method, Service},
    prelude::Grain,
    reminders::Schedule,
};

use crate::{
    KitError,
    accounts::{Account, Credential, Hasher, Limits, Login, Settings},
    gm::{self, Gm, UserData},
    mail::{Bulletin, Mailbox},
    matchmaking::{Mode, Modes, Queue, Seeker},
    names::{Names, NamesService, normal_form},
    org::{MaxMembers, Member, Org},
    rank::{
        Board, Boards, Rank,
        index::{KeepsIndex, ScoreIndex},
        rank,
    },
    wallet::{KeptEntries, Wallet, wallet},
};

/// A member gets the whole roster in one answer.
const MAX_MEMBERS: usize = 500;
/// A correction reads a whole ledger in one turn.
const MAX_LEDGER_ENTRIES: u64 = 50_000;

/// The services of a game: `Kit::new().board("wins", Board::sum()).gm().install(node)`. Give every node the same.
#[derive(Clone, Default)]
#[must_use = "nothing is hosted before `install`"]
pub struct Kit {
    boards: Boards,
    modes: Modes,
    max_members: usize,
    accounts: Settings,
    gm_tokens: Vec<String>,
    shop_tokens: Vec<String>,
    score_tokens: Vec<String>,
    ledger_entries: Option<u64>,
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

    /// Keeps the newest so many entries in each wallet's ledger, instead of 5,000.
    ///
    /// # Panics
    /// Outside 2 to 50,000.
    pub fn ledger_entries(self, count: u64) -> Self {
        assert!(
            (2..=MAX_LEDGER_ENTRIES).contains(&count),
            "a ledger keeps 2 to {MAX_LEDGER_ENTRIES} entries"
        );
        Self { ledger_entries: Some(count), ..self }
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

    /// Adds the GM's tools, mail and wallets. The role `destroy` and each [`gm_token`](Self::gm_token) can use the tools.
    pub fn gm(self) -> Self {
        Self { has_gm: true, ..self.mail() }
    }

    /// Lets the tokens with this name use the GM's tools, the wallets' ledgers, and a board's `import`, `remove` and `reset`.
    pub fn gm_token(mut self, name: &str) -> Self {
        self.gm_tokens.push(name.to_owned());
        self
    }

    /// Lets the tokens with this name call a wallet's `redeem`.
    pub fn shop_token(mut self, name: &str) -> Self {
        self.shop_tokens.push(name.to_owned());
        self
    }

    /// Lets the tokens with this name call a board's `submit_once`.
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
        self.data.erased.push(gm::erase::<S>);
        self
    }

    /// Adds accounts. Everybody who reaches a gateway can then make one.
    pub fn accounts(mut self) -> Self {
        self.data.has_accounts = true;
        self
    }

    /// Lets one address try to make so many accounts in ten minutes, instead of 100.
    pub fn signups_per_address(mut self, count: u32) -> Self {
        self.accounts.max_signups = count;
        self
    }

    /// Lets one address try so many wrong passwords in ten minutes, instead of 100.
    pub fn wrong_passwords_per_address(mut self, count: u32) -> Self {
        self.accounts.max_wrong_passwords = count;
        self
    }

    /// Hashes passwords with so many rounds of PBKDF2, instead of 600,000. Lower it only in tests.
    ///
    /// # Panics
    /// For 0.
    pub fn password_rounds(mut self, rounds: u32) -> Self {
        self.accounts.rounds = NonZeroU32::new(rounds).expect("a hash needs at least one round");
        self
    }

    /// Takes new passwords of at least so many characters, also those that are easy to guess.
    pub fn weak_passwords(mut self, min_chars: usize) -> Self {
        self.accounts.rules.min_chars = min_chars.max(1);
        self.accounts.rules.takes_weak = true;
        self
    }

    /// Also refuses these as new passwords, in any case: the game's name, or a list in your players' language.
    pub fn refuse_passwords(mut self, passwords: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.accounts.rules.refused.extend(passwords.into_iter().map(|text| normal_form(text.as_ref())));
        self
    }

    /// Locks a name for so long after 100 wrong passwords in a row, instead of a day. With `Duration::MAX`, only
    /// `reset_password` unlocks it.
    pub fn password_lockout(mut self, time: Duration) -> Self {
        self.accounts.lockout = time;
        self
    }

    /// Lets `link_device` work for so long after the user has given the password, instead of five minutes. With
    /// `Duration::MAX` it always works.
    pub fn link_device_within(mut self, time: Duration) -> Self {
        self.accounts.link_window = time;
        self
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
        let [gms, shops, scorers] = [&self.gm_tokens, &self.shop_tokens, &self.score_tokens]
            .map(|names| Vec::from_iter(names.iter().map(String::as_str)));
        if self.data.has_boards {
            let boards = self.boards.clone();
            node = node.check_at_start(move |now| check_schedules(&boards, now));
            node = node.reminders().resource(self.boards).kit_grain::<Rank>();
            node = node.resource(KeepsIndex(self.has_gm));
            if self.has_gm {
                node = node.kit_grain::<ScoreIndex>();
            }
            node = node.open_to::<rank::SubmitOnce>(&scorers);
            node =
                node.open_to::<rank::Import>(&gms).open_to::<rank::Remove>(&gms).open_to::<rank::Reset>(&gms);
        }
        if self.data.has_queues {
            node = node.resource(self.modes).kit_grain::<Queue>().kit_grain::<Seeker>();
        }
        if self.has_wallets {
            node = node.kit_grain::<Wallet>().open_to::<wallet::Redeem>(&shops);
            node = node.open_to::<wallet::Ledger>(&gms).open_to::<wallet::Debt>(&gms);
            node = node.open_to::<wallet::Reverse>(&gms).open_to::<wallet::Correct>(&gms);
            if let Some(count) = self.ledger_entries {
                node = node.resource(KeptEntries(count));
            }
        }
        if self.data.has_orgs {
            node = node.resource(MaxMembers(self.max_members)).kit_grain::<Org>().kit_grain::<Member>();
            node = node.reminders().ensure_grain::<Names>();
        }
        if self.has_mail {
            node = node.kit_grain::<Mailbox>().kit_grain::<Bulletin>();
        }
        if self.data.has_accounts {
            node = node.resource(self.accounts).kit_grain::<Hasher>().kit_grain::<Credential>();
            node = node.kit_grain::<Limits>();
            node = node.kit_grain::<Login>().kit_grain::<Account>().ensure_grain::<Names>();
        }
        if self.has_gm {
            node = gm::open_to(node.resource(self.data).kit_grain::<Gm>(), &gms);
        }
        node.error_codes::<NamesService, KitError>()
    }
}

trait HostsKit {
    /// Hosts `G`, and gives its refusals their status codes.
    fn kit_grain<G: Grain>(self) -> Self;
}

impl HostsKit for NodeBuilder {
    fn kit_grain<G: Grain>(self) -> Self {
        self.grain::<G>().error_codes::<G::Service, KitError>()
    }
}

fn check_schedules(boards: &Boards, now: SystemTime) -> Result<(), String> {
    for (name, board) in boards {
        if let Some((text, zone)) = &board.cron {
            Schedule::cron(text, zone)
                .first_due(now)
                .map_err(|why| format!("the board {name} cannot reset: {why}"))?;
        }
    }
    Ok(())
}

fn checked(name: &str) -> String {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    assert!(
        is_plain && (1..=64).contains(&name.len()),
        "{name:?} must be 1 to 64 ASCII letters, digits, _ and -"
    );
    name.to_owned()
}
