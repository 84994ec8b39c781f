//! What an operator can see and do: list grains, end or move one, read or replace a stored state.

pub(crate) mod inspect;
pub(crate) mod steer;
pub(crate) mod stored;
