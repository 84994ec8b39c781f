//! Gives a node the grains and resources of the chosen services.

use std::time::SystemTime;

use millet::{NodeBuilder, prelude::Grain, reminders::Schedule};

use super::Kit;
use crate::{
    KitError,
    accounts::{Account, Credential, Hasher, Import, ImportUser, Limits, Login, providers},
    chat, desk, friends,
    gm::{self, Gm},
    mail::{Bulletin, MailRules, Mailbox},
    matchmaking::{Queue, Seeker},
    names::{Names, NamesService},
    org::{MaxMembers, Member, Org},
    own_data::OwnData,
    purchases,
    rank::{
        Boards, Leaderboard, Rank,
        index::{KeepsIndex, ScoreIndex},
        rank,
    },
    wallet::{KeptEntries, Untradable, Wallet, wallet},
};

impl Kit {
    /// Hosts the chosen services on a node. Call it once for each node.
    ///
    /// # Panics
    /// If a queue is rated by a board that is not declared, and for `mail_needs_account` without accounts.
    pub fn install(self, mut node: NodeBuilder) -> NodeBuilder {
        self.check();
        if self.data.has_boards {
            node = self.host_boards(node);
        }
        if self.data.has_queues {
            node = node.resource(self.modes.clone()).kit_grain::<Queue>().kit_grain::<Seeker>();
        }
        if self.has_wallets {
            node = self.host_wallets(node);
        }
        if self.data.has_orgs {
            node = node.resource(MaxMembers(self.max_members)).kit_grain::<Org>().kit_grain::<Member>();
            node = node.reminders().ensure_grain::<Names>();
        }
        if self.has_mail {
            node = node.kit_grain::<Mailbox>().kit_grain::<Bulletin>();
        }
        if self.data.has_accounts {
            node = self.host_accounts(node);
        }
        if self.data.has_friends {
            node = friends::install(node);
        }
        if self.data.has_chat {
            node = chat::install(node);
        }
        if self.has_desk {
            node = desk::install(node);
        }
        if self.has_gm {
            node = gm::open_to(node.resource(self.data).kit_grain::<Gm>(), &borrowed(&self.gm_tokens));
        }
        node.error_codes::<NamesService, KitError>()
    }

    fn check(&self) {
        for board in self.modes.values().filter_map(|mode| mode.board.as_ref()?.split(':').next()) {
            assert!(
                self.boards.contains_key(board),
                "a queue is rated by {board}; declare it with Kit::board"
            );
        }
        assert!(self.data.has_accounts || !self.mail_needs_account, "mail_needs_account needs Kit::accounts");
    }

    fn host_boards(&self, mut node: NodeBuilder) -> NodeBuilder {
        let (gms, scorers) = (borrowed(&self.gm_tokens), borrowed(&self.score_tokens));
        let boards = self.boards.clone();
        node = node.check_at_start(move |now| check_schedules(&boards, now));
        node = node.reminders().resource(self.boards.clone()).kit_grain::<Rank>().kit_grain::<Leaderboard>();
        node = node.resource(KeepsIndex(self.has_gm));
        if self.has_gm {
            node = node.kit_grain::<ScoreIndex>();
        }
        node = node.open_to::<rank::SubmitOnce>(&scorers).open_to::<rank::SubmitWithOnce>(&scorers);
        node.open_to::<rank::Import>(&gms).open_to::<rank::Remove>(&gms).open_to::<rank::Reset>(&gms)
    }

    fn host_wallets(&self, mut node: NodeBuilder) -> NodeBuilder {
        let (gms, shops) = (borrowed(&self.gm_tokens), borrowed(&self.shop_tokens));
        node = node.kit_grain::<Wallet>().open_to::<wallet::Redeem>(&shops);
        node = node.open_to::<wallet::Ledger>(&gms).open_to::<wallet::Debt>(&gms);
        node = node.open_to::<wallet::Reverse>(&gms).open_to::<wallet::Correct>(&gms);
        if let Some(count) = self.ledger_entries {
            node = node.resource(KeptEntries(count));
        }
        if let Some(shop) = &self.shop {
            node = purchases::install(node, shop.clone(), self.data.has_accounts, &shops);
        }
        node.resource(Untradable(self.untradable.clone()))
    }

    fn host_accounts(&self, mut node: NodeBuilder) -> NodeBuilder {
        node = providers::install(node, &self.providers).resource(self.accounts.clone());
        node = node.kit_grain::<Hasher>().kit_grain::<Credential>().kit_grain::<Limits>();
        node = node.kit_grain::<Login>().kit_grain::<Account>().ensure_grain::<Names>();
        if !self.import_tokens.is_empty() {
            let tokens = borrowed(&self.import_tokens);
            node = node.open_to::<Import>(&tokens).open_to::<ImportUser>(&tokens);
        }
        if self.has_own_data {
            node = node.kit_grain::<OwnData>();
        }
        if self.has_mail {
            node = node.resource(MailRules { needs_account: self.mail_needs_account });
        }
        node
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

fn borrowed(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}
