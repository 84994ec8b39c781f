//! A paper that calls back whoever has registered: addresses, and an interface of two grain types.

use std::collections::BTreeSet;

use millet::{Address, all::*};

/// Whoever can register with a paper.
#[millet::interface(Reader, Club)]
pub trait Listener {
    async fn notify(&mut self, news: String) -> usize;
}

/// Knows its listeners.
#[derive(Grain)]
pub struct Paper {
    #[state("listeners")]
    listeners: Persistent<BTreeSet<Address<Listener>>>,
}

#[millet::grain(name = "guide.Paper", key = int)]
impl Paper {
    /// Adds a listener.
    async fn register(&mut self, listener: Address<Listener>) {
        self.listeners.insert(listener);
    }

    /// Sends the news to each.
    async fn print(&mut self, ctx: &Ctx<Self>, news: String) -> Result<(), PlatformError> {
        self.listeners.iter().try_for_each(|listener| ctx.send_to(listener).notify(news.clone()))
    }
}

/// Keeps its news.
#[derive(Grain)]
pub struct Reader {
    #[state("news")]
    news: Persistent<Vec<String>>,
}

#[millet::grain(name = "guide.Reader", key = int)]
impl Reader {
    /// Registers with a paper.
    async fn follow(&mut self, ctx: &Ctx<Self>, paper: Address<PaperService>) -> Result<(), PlatformError> {
        Ok(ctx.at(&paper).register(ctx.address().upcast()).await?)
    }

    /// Returns how many it has.
    async fn notify(&mut self, news: String) -> usize {
        self.news.push(news);
        self.news.len()
    }
}

/// Counts the letters of its news.
#[derive(Grain)]
pub struct Club {
    #[state("letters")]
    letters: Persistent<usize>,
}

#[millet::grain(name = "guide.Club", key = text)]
impl Club {
    /// Returns the count.
    async fn notify(&mut self, news: String) -> usize {
        *self.letters += news.len();
        *self.letters
    }
}
