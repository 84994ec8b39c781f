//! A type that is sent as another one.

#[cfg_attr(feature = "serde", derive(serde::Serialize), serde(into = "(u8, u8)"))]
pub struct Spot(u16);
