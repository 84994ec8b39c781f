#![allow(unused)]
use millet_macros::{event, grain};

struct Rank;
struct Ctx<G>(std::marker::PhantomData<G>);

#[grain(name = "realm.Rank")]
impl Rank {
    #[client(all)]
    async fn unknown(&mut self, ctx: &Ctx<Self>) {}
}

#[grain(name = "realm.Rank")]
impl Rank {
    #[client(any, open)]
    async fn both(&mut self, ctx: &Ctx<Self>) {}
}

#[grain(name = "realm.Rank")]
impl Rank {
    #[client]
    #[client(open)]
    async fn twice(&mut self, ctx: &Ctx<Self>) {}
}

#[grain(name = "realm.Rank")]
impl Rank {
    #[client(joined)]
    async fn came(&mut self, ctx: &Ctx<Self>, who: u64) {}
}

#[grain(name = "realm.Rank")]
impl Rank {
    #[client(left)]
    async fn went(&mut self, ctx: &Ctx<Self>, who: u64) {}
}

#[event]
struct Nameless;

#[event(name = "")]
struct Empty;

#[event(name = "millet.move")]
struct Reserved;

#[event(nam = "said")]
struct Misspelt;

#[event(name = "said")]
fn said() {}

fn main() {}
