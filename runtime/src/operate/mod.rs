//! What an operator can do: list grains (`inspect`), end or move one (`steer`), read or replace a `stored` state.

pub(crate) mod inspect;
pub(crate) mod steer;
pub(crate) mod stored;
