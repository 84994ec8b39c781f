//! A guest's tab at a bar: the grain behind the web server of `tests/manual/web.rs`.

use millet::{
    all::*,
    stream::{News, Page},
};
use serde::{Deserialize, Serialize};

/// The most drinks on one tab.
const DRINKS: usize = 3;

/// What one guest has ordered.
#[derive(Grain)]
pub struct Tab {
    #[state("drinks")]
    drinks: Persistent<Vec<String>>,
    news: News,
}

/// The tab takes no more drinks.
#[derive(Debug, Serialize, Deserialize)]
pub struct Full;

#[millet::grain(name = "guide.Tab", key = int)]
impl Tab {
    /// Adds a drink, and returns its number.
    #[once(request)]
    async fn order(&mut self, request: String, drink: String) -> Result<usize, Full> {
        let _ = request;
        if self.drinks.len() == DRINKS {
            return Err(Full);
        }
        self.drinks.push(drink);
        self.news.announce();
        Ok(self.drinks.len())
    }

    /// The drinks after number `after`, each with its number, and then each new one.
    #[stream]
    async fn follow(&self, after: usize) -> Page<(usize, String), tab::FollowArgs> {
        let drinks: Vec<_> = (1..).zip(self.drinks.iter().cloned()).skip(after).collect();
        match drinks.len() {
            0 => Page::wait(&self.news),
            count => Page::more(drinks, tab::FollowArgs { after: after + count }),
        }
    }
}
