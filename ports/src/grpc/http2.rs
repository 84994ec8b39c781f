//! Sizes, kinds and flags of HTTP/2 frames (RFC 9113).

/// Length (3), type, flags, stream (4).
pub(crate) const HEADER: usize = 9;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const PING: u8 = 6;
pub(crate) const WINDOW_UPDATE: u8 = 8;
pub(crate) const CONTINUATION: u8 = 9;

/// END_STREAM on DATA, ACK on SETTINGS and PING.
pub(crate) const FLAG_1: u8 = 1;
