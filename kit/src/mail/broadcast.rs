//! Letters to all users. Each is stored once, and a mailbox copies it when its user looks.

use millet::all::*;

use super::{
    letter::{Letter, Mail},
    rules,
};
use crate::{Code, KitError, clock::now_ms};

/// The key of the one bulletin.
pub const BULLETIN: u64 = 0;
/// Letters that have not expired. A new user gets them all in one answer.
const MAX_LETTERS: usize = 50;

/// The grain `kit.Bulletin/0`.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::default()))]
pub struct Bulletin {
    #[state("last_id")]
    last_id: Persistent<u64>,
    #[state("letters")]
    letters: Table<u64, Mail>,
}

#[millet::grain(name = "kit.Bulletin", key = int)]
impl Bulletin {
    /// Mails a letter to every user who looks before it expires, and returns its number.
    #[transaction]
    async fn post(&mut self, ctx: &Ctx<Self>, letter: Letter) -> Result<u64, KitError> {
        Code::Invalid.unless(ctx.int_key() == BULLETIN, "mailboxes read only the bulletin with the key 0")?;
        rules::check_broadcast(ctx, &letter)?;
        self.letters.retain(|_, mail| mail.is_live(now_ms(ctx)));
        Code::Limit
            .unless(self.letters.len() < MAX_LETTERS, "too many letters to all are current; recall one")?;
        *self.last_id += 1;
        self.letters.insert(*self.last_id, Mail::new(*self.last_id, letter, now_ms(ctx))?);
        Ok(*self.last_id)
    }

    /// Stops handing out a letter. Mailboxes that have it keep it.
    #[transaction]
    async fn recall(&mut self, number: u64) -> Result<(), KitError> {
        Code::NotFound.unless(self.letters.remove(&number).is_some(), "there is no such letter to all")
    }

    /// The current letters with higher numbers.
    async fn after(&self, ctx: &Ctx<Self>, number: u64) -> Vec<Mail> {
        let later = self.letters.range(number.saturating_add(1)..).map(|(_, mail)| mail);
        later.filter(|mail| mail.is_live(now_ms(ctx))).cloned().collect()
    }
}
