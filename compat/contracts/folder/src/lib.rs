//! Sources that are only read, for their TypeScript: an event whose type lies in another file, and aliases of `Result`.

mod world;

pub use world::*;

#[millet::event(name = "moved")]
#[derive(Serialize)]
struct Moved(Place);

type Res<T> = std::result::Result<T, String>;
type Result<T = u8> = Res<Vec<T>>;
type Trouble = millet::PlatformError;
type Called<T, E = Trouble> = std::result::Result<T, E>;

#[millet::grain(name = "Scout")]
impl Scout {
    #[client]
    async fn nested(&self, _: &Ctx<Self>, #[formerly(coins)] gold: u8) -> Res<bool> {}
    #[client]
    async fn short(&self, _: &Ctx<Self>) -> Result {}
    #[client]
    async fn passing(&self, _: &Ctx<Self>) -> Called<Place> {}
}

#[cfg(test)]
mod tests {
    #[millet::event(name = "only in tests")]
    #[derive(Serialize)]
    struct Tested;
}
