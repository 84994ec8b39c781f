//! Transactions (G10). Each grain is held from its first joined call on. The answer to a joined call carries the grain's
//! changes, and those of the grains that it has called. The node of the first grain makes one commit of them.
//!
//! If nobody waits for these grains, it stores the commit and tells each grain the verdict. Otherwise it hands the commit
//! to the queue of the most contested grain's node, which frees the grains of that node at once.
//!
//! `coordinator`: attempts. `committing`: the commit and the verdict. `handing`: the queue's side. `participant`: a grain's
//! lock. `holding`: a held grain. `scope`: the calls of a joined turn. `joining`: their way to a grain, and back.

mod committing;
mod coordinator;
mod handing;
mod holding;
mod joining;
mod participant;
mod scope;

pub use scope::Scope;
