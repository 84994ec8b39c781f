//! Methods that answer with a stream of items (docs/streams.md). The streams of players' messages are in `millet-edge`.
//!
//! A stream can outlive an activation: the grain may move or crash while it is read. So a stream is cursor-based pagination
//! over ordinary calls. The method returns one [`Page`]: some items, and the arguments of the next call. A [`Reader`] makes
//! these calls. The cursor is in those arguments, so the grain keeps no position for a reader, and any activation can go on.
//!
//! A reader that has caught up uses long polling. The method returns [`Page::wait`] and its turn ends, but the answer is
//! held back at the grain's [`News`]. It is released when the grain announces new items, or after two seconds at most.
//!
//! Invariants:
//!
//! - A stream method changes nothing, so the reader retries a failed call with the same arguments. It moves its cursor only
//!   when it has a page, so retries neither skip nor repeat one.
//! - The reader holds one page, and asks for the next when that is used up. This is the stream's backpressure.
//! - A held answer has no items, and only says "call again". Items always come from a turn that passes the exit check.
//!
//! For example, a reader follows a log of two lines:
//!
//! ```plain
//! follow(from: 0)   ->   Page::more([a, b], from: 2)
//! follow(from: 2)   ->   Page::wait(&news)             held until a turn adds c and calls news.announce()
//! follow(from: 2)   ->   Page::more([c], from: 3)
//! ```

mod news;
mod page;
mod reader;

pub use news::News;
pub use page::{Next, Page, Streaming};
pub use reader::Reader;
