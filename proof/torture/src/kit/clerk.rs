//! The game that uses the kit: one grain for each caller, which runs an act as a transaction with an id.

use millet::{NodeBuilder, prelude::*};
use millet_kit::{
    Goods, Kit, KitError,
    mail::{Letter, MailboxService},
    org::{MemberService, OrgService},
    rank::{Board, RankService},
    wallet::WalletService,
};

use super::books::{Act, PRIZE};

/// The board of all callers. It is never reset.
pub(super) const POINTS: &str = "points";
const GOLD: &str = "gold";

/// Gives a node the kit and the clerks.
pub fn install(node: NodeBuilder) -> NodeBuilder {
    services().install(node).grain::<Clerk>()
}

/// What the clerks use of the kit.
pub fn services() -> Kit {
    let cup = Board::last()
        .rewards(1, |ctx, winner| ctx.send::<WalletService>(key(&winner.place.user)).credit(gold(PRIZE)));
    Kit::new().board(POINTS, Board::sum()).board("cup", cup).orgs(1).mail()
}

/// Its key is its user, whose org has the same name.
pub struct Clerk;

impl Grain for Clerk {
    type Service = ClerkService;

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "proof.Clerk", key = text)]
impl Clerk {
    #[outside]
    #[transaction]
    #[once(id)]
    async fn run(&mut self, ctx: &Ctx<Self>, id: u64, act: Act) -> Result<(), CallError<KitError>> {
        let user = ctx.text_key();
        let (wallet, member) = (ctx.get::<WalletService>(key(user)), ctx.get::<MemberService>(key(user)));
        let mailbox = ctx.get::<MailboxService>(key(user));
        match act {
            Act::Found => member.found(user.to_owned()).await,
            Act::Deposit { amount } => member.deposit(gold(amount)).await,
            Act::Buy { receipt, amount } => wallet.redeem(receipt.to_string(), gold(amount)).await.map(drop),
            Act::Mail { amount } => mailbox.deliver(Letter::new(id.to_string(), "").with(gold(amount))).await,
            Act::Claim { letter } => mailbox.claim(letter).await.map(drop),
            // The credit comes first, so that a refusal has something to undo.
            Act::Pay { to, amount } => {
                ctx.get::<WalletService>(key(&to)).credit(gold(amount)).await?;
                wallet.debit(gold(amount)).await
            }
            Act::Score { player, points } => {
                Ok(ctx.send::<RankService>(key(POINTS)).submit(player, points)?)
            }
            Act::WinCup { season } => {
                let cup = || ctx.send::<RankService>(key(&format!("cup:{user}")));
                cup().submit(user.to_owned(), 1)?;
                Ok(cup().reset(season)?)
            }
        }
    }

    /// The gold in the user's wallet, and in the treasury.
    #[outside]
    async fn count(&self, ctx: &Ctx<Self>) -> Result<(u64, u64), CallError<KitError>> {
        let wallet = ctx.get::<WalletService>(ctx.key().clone()).balance().await?;
        let org = ctx.get::<OrgService>(ctx.key().clone()).details().await?;
        Ok((wallet.amount(GOLD), org.treasury.amount(GOLD)))
    }
}

/// The key of a user or a board.
pub fn key(text: &str) -> Key {
    Key::text(text).expect("the load's names are short")
}

fn gold(amount: u64) -> Goods {
    Goods::from([(GOLD, amount)])
}
