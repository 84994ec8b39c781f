//! The changes that support may make. It may not erase a user, or mail all. Pure.

use serde::{Deserialize, Serialize};

use crate::{
    Code, Goods, KitError,
    gm::{Act, UserData, check_ban},
    goods::HELD_KINDS,
    names::new_name,
    purchases::check_permit,
};

/// What a form of the desk asks for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Order {
    /// Adds these goods to the wallet.
    Grant(Goods),
    /// Reverses the ledger's entry with this id; a trade in both wallets.
    Reverse(u64),
    /// Takes a purchase's goods back. It returns no money.
    Refund {
        /// The purchase's shop.
        shop: String,
        /// Its receipt.
        receipt: String,
    },
    /// Sets the display name.
    Rename(String),
    /// Kicks the user, and refuses logins.
    Ban {
        /// For how long.
        seconds: u64,
        /// What the client is told: up to 256 bytes.
        message: String,
    },
    /// Lifts the ban.
    Unban,
    /// Gives the user a purchase: one that another account has, or one that was refused to this user.
    Assign {
        /// The purchase's shop.
        shop: String,
        /// Its receipt.
        receipt: String,
    },
    /// Credits the user's sandbox purchases, or with an empty user everybody's. It replaces the earlier permit.
    AllowSandbox {
        /// For how long: up to 30 days.
        seconds: u64,
        /// How many purchases in all: up to 200.
        count: u32,
    },
    /// Removes the message of the report with this id from the chat.
    RemoveMessage(u64),
    /// Deletes the report with this id, and its evidence.
    CloseReport(u64),
}

impl Order {
    /// Whether `user` must be a player's id. A reported user may be erased by now.
    pub(super) fn needs_player(&self, user: &str) -> bool {
        match self {
            Self::AllowSandbox { .. } => !user.is_empty(),
            Self::RemoveMessage(_) | Self::CloseReport(_) => user.is_empty(),
            _ => true,
        }
    }

    /// Refuses a malformed order before `kit.Gm` would store that refusal as its answer.
    pub(super) fn into_act(self, data: &UserData) -> Result<Act, KitError> {
        let need_shop =
            || Code::NotFound.unless(data.has_purchases, "there are no purchases; install Kit::shop");
        let need_chat = || Code::NotFound.unless(data.has_chat, "there are no reports; install Kit::chat");
        Ok(match self {
            Self::Grant(goods) => {
                goods.check(HELD_KINDS)?;
                Code::Invalid.unless(!goods.is_empty(), "a grant needs an amount above 0")?;
                Act::Grant { goods }
            }
            Self::Reverse(entry) => Act::Reverse { entry },
            Self::Refund { shop, receipt } => Act::Refund { shop, receipt },
            Self::Rename(name) => Act::Rename { name: new_name(&name)? },
            Self::Ban { seconds, message } => {
                check_ban(seconds, &message)?;
                Act::Ban { seconds, message }
            }
            Self::Unban => Act::Unban,
            Self::Assign { shop, receipt } => need_shop().map(|()| Act::Assign { shop, receipt })?,
            Self::AllowSandbox { seconds, count } => {
                need_shop()?;
                check_permit(seconds, count)?;
                Act::AllowSandbox { seconds, count }
            }
            Self::RemoveMessage(report) => need_chat().map(|()| Act::RemoveMessage { report })?,
            Self::CloseReport(report) => need_chat().map(|()| Act::CloseReport { report })?,
        })
    }
}
