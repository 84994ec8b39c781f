//! One answer of a stream method, and its wire form.

use std::time::Duration;

use bytes::Bytes;
use millet_core::{BoxFuture, ErrorKind, Method, limits};
use prost::Message as _;

use crate::stream::news::{LONG_POLL, News, Waiters};

/// Some items `T` of a stream, and how it goes on. `A` are the arguments of the method.
#[derive(Debug)]
pub struct Page<T, A> {
    /// In the order of the stream. Encoded, a page has at most [`limits::MESSAGE_BYTES`].
    pub items: Vec<T>,
    /// What the reader does after them.
    pub next: Next<A>,
    waiting: Option<Waiters>,
}

/// What a reader does after a page.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Next<A> {
    /// Nothing: the stream has ended.
    End,
    /// It calls the method with these arguments.
    Call(A),
    /// It repeats its call at once.
    Again,
    /// It repeats its call after a short pause.
    Later,
}

/// A method that answers with a stream.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not answer with a stream",
    note = "a stream method returns `Page<Item, Args>`, where `Args` are its own arguments"
)]
pub trait Streaming: Method {
    /// What the stream consists of.
    type Item: Send + 'static;

    /// Returns its argument, whose type is a page.
    fn page(result: Self::Res) -> Page<Self::Item, Self::Args>;
}

impl<T: Send + 'static, A, M: Method<Args = A, Res = Page<T, A>>> Streaming for M {
    type Item = T;

    fn page(result: Page<T, A>) -> Page<T, A> {
        result
    }
}

impl<T, A> Page<T, A> {
    /// These items; then the method is called with `next`.
    pub fn more(items: Vec<T>, next: A) -> Self {
        Self { items, next: Next::Call(next), waiting: None }
    }

    /// These items; then the stream ends.
    pub fn last(items: Vec<T>) -> Self {
        Self { items, next: Next::End, waiting: None }
    }

    /// Nothing yet. The method is called with the same arguments after [`News::announce`], or within two seconds.
    pub fn wait(news: &News) -> Self {
        Self { items: Vec::new(), next: Next::Later, waiting: Some(news.0.clone()) }
    }

    /// Converts the items and the next arguments.
    ///
    /// # Errors
    /// The first one of `item` or `args`.
    pub fn try_map<U, B, E>(
        self,
        item: impl FnMut(T) -> Result<U, E>,
        args: impl FnOnce(A) -> Result<B, E>,
    ) -> Result<Page<U, B>, E> {
        let next = match self.next {
            Next::End => Next::End,
            Next::Call(next) => Next::Call(args(next)?),
            Next::Again => Next::Again,
            Next::Later => Next::Later,
        };
        Ok(Page { items: self.items.into_iter().map(item).collect::<Result<_, _>>()?, next, waiting: None })
    }

    /// For generated code: keeps `reply` if the page waits and the call has enough time `left`. Else gives it back.
    #[doc(hidden)]
    pub fn hold<R: Send + 'static>(
        &self,
        reply: R,
        left: Duration,
        answer: impl FnOnce(R, Self) + Send + 'static,
        spawn: impl FnOnce(BoxFuture<'static, ()>),
    ) -> Option<R> {
        let again = |reply| answer(reply, Self { items: Vec::new(), next: Next::Again, waiting: None });
        match (&self.waiting, &self.items[..], &self.next) {
            (Some(waiting), [], Next::Later) if left > LONG_POLL + LONG_POLL / 2 => {
                waiting.add(reply, again, spawn)
            }
            _ => Some(reply),
        }
    }
}

#[derive(prost::Message)]
struct Wire {
    /// The case of [`Next`], from 1.
    #[prost(uint32, tag = "1")]
    next: u32,
    #[prost(bytes = "bytes", tag = "2")]
    args: Bytes,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    items: Vec<Bytes>,
}

impl Page<Bytes, Bytes> {
    /// The wire form of a page whose parts are encoded.
    ///
    /// # Errors
    /// `TooLarge`.
    pub fn encode(self) -> Result<Bytes, ErrorKind> {
        let (next, args) = match self.next {
            Next::End => (1, Bytes::new()),
            Next::Call(args) => (2, args),
            Next::Again => (3, Bytes::new()),
            Next::Later => (4, Bytes::new()),
        };
        let wire = Wire { next, args, items: self.items };
        match wire.encoded_len() {
            ..=limits::MESSAGE_BYTES => Ok(wire.encode_to_vec().into()),
            bytes => Err(ErrorKind::TooLarge {
                what: format!("a page of {bytes} bytes (return fewer items at a time)"),
                limit: limits::MESSAGE_BYTES,
            }),
        }
    }

    /// Reads the wire form.
    ///
    /// # Errors
    /// `Unknown`: it is none.
    pub fn decode(bytes: Bytes) -> Result<Self, ErrorKind> {
        let no_page = || ErrorKind::Unknown { why: "the answer is no page of a stream".into() };
        let wire = Wire::decode(bytes).map_err(|_| no_page())?;
        let next = match wire.next {
            1 => Next::End,
            // A copy, or the arguments would keep the whole page in memory.
            2 => Next::Call(Bytes::copy_from_slice(&wire.args)),
            3 => Next::Again,
            4 => Next::Later,
            _ => return Err(no_page()),
        };
        Ok(Self { items: wire.items, next, waiting: None })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn the_wire_form_is_golden_and_bounded() {
        let golden: [(_, &[u8]); 4] = [
            (Next::End, b"\x08\x01\x1a\x01i"),
            (Next::Call("a".into()), b"\x08\x02\x12\x01a\x1a\x01i"),
            (Next::Again, b"\x08\x03\x1a\x01i"),
            (Next::Later, b"\x08\x04\x1a\x01i"),
        ];
        for (next, bytes) in golden {
            let page = Page::decode(bytes.into()).unwrap();
            assert_eq!((&page.items, &page.next), (&vec!["i".into()], &next));
            assert_eq!(page.encode().unwrap(), bytes);
        }
        assert!(Page::decode(Bytes::new()).is_err());
        let large = Page::last(vec![Bytes::from(vec![0; limits::MESSAGE_BYTES])]);
        assert_matches!(large.encode(), Err(ErrorKind::TooLarge { .. }));
    }
}
