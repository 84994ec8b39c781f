//! The times that people write.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::text::{millis, parse_span};

/// Smaller numbers are before 1973, and most likely seconds.
const LEAST_MS: u64 = 100_000_000_000;

/// Milliseconds since 1970, of such a number, of a time with its zone, or of a span before now.
pub(crate) fn parse_time(text: &str) -> Result<u64, String> {
    let ms = if let Ok(number) = text.parse::<u64>() {
        Some(number).filter(|ms| *ms >= LEAST_MS)
    } else if let Ok(span) = parse_span(text) {
        SystemTime::now().duration_since(UNIX_EPOCH).ok().and_then(|now| now.checked_sub(span)).map(millis)
    } else {
        text.parse::<jiff::Timestamp>().ok().and_then(|time| time.as_millisecond().try_into().ok())
    };
    ms.ok_or_else(|| {
        "write a time with its zone as in 2026-03-01T14:30:00Z, a span before now as in 15m, or milliseconds since 1970".into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_needs_its_zone_and_what_is_printed_can_be_typed() {
        for text in ["1790000000123", &crate::text::time(1_790_000_000_123), "2026-09-21 16:13:20.123+02:00"]
        {
            assert_eq!(parse_time(text), Ok(1_790_000_000_123), "{text}");
        }
        assert!(parse_time("2h").unwrap() < parse_time("1h").unwrap());
        for bad in
            ["2026-09-21T14:13:20", "2026-02-30T00:00:00Z", "1790000000", "yesterday", "1960-01-01T00:00Z"]
        {
            assert!(parse_time(bad).is_err(), "{bad}");
        }
    }
}
