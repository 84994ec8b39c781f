//! Requests with an id (G11). The answer is a row of the table `millet.requests`, in the commit of the request's turn.
//!
//! `turn` looks the request up, runs it and stores its answer. `players` bounds what one player stores. `forget` removes
//! what has expired. `table` opens the table.

mod forget;
mod players;
mod table;
mod turn;

pub(crate) use forget::without_answers;
pub(crate) use table::SLOT;
pub(crate) use turn::OnRefusal;
