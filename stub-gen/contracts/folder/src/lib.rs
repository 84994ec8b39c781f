//! Sources that are only read, for their TypeScript: an event whose type lies in another file.

mod world;

pub use world::*;

#[millet::event(name = "moved")]
#[derive(Serialize)]
struct Moved(Place);

#[cfg(test)]
mod tests {
    #[millet::event(name = "only in tests")]
    #[derive(Serialize)]
    struct Tested;
}
