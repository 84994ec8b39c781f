//! Methods that answer with a stream (docs/streams.md).
//!
//! Such a method returns one [`Page`], with the arguments of the call for the next. A [`Reader`] makes these calls. So
//! the grain keeps no position for a reader, and any activation can go on. Idle readers wait at the grain's [`News`].

mod news;
mod page;
mod reader;

pub use news::News;
pub use page::{Next, Page, Streaming};
pub use reader::Reader;
