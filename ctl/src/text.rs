//! Numbers as people read them: spans, times, sizes; and the spans that they write.

use std::time::Duration;

/// A span, in its two largest units: `3d4h`, `5m10s`, `250ms`.
pub fn span(ms: u64) -> String {
    const UNITS: [(u64, &str); 4] = [(86_400, "d"), (3_600, "h"), (60, "m"), (1, "s")];
    if ms < 1000 {
        return if ms == 0 { "0s".into() } else { format!("{ms}ms") };
    }
    let mut left = ms / 1000;
    let mut text = String::new();
    let mut taken = 0;
    for (unit, name) in UNITS {
        if left >= unit || taken == 1 {
            let n = left / unit;
            left %= unit;
            taken += 1;
            if n > 0 {
                text.push_str(&format!("{n}{name}"));
            }
        }
        if taken == 2 {
            break;
        }
    }
    text
}

/// Milliseconds since 1970 as RFC 3339 in UTC; 0, which stands for "not known", as nothing.
pub fn time(ms: u64) -> String {
    if ms == 0 {
        return String::new();
    }
    let (days, second) = (ms / 86_400_000, ms / 1000 % 86_400);
    let (year, month, day) = date(days);
    let (hour, minute) = (second / 3600, second / 60 % 60);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{:02}.{:03}Z", second % 60, ms % 1000)
}

/// Year, month and day, of days since 1970: Howard Hinnant's `civil_from_days`, for days from 1970 on.
fn date(days: u64) -> (u64, u64, u64) {
    let z = days + 719_468;
    let (era, day_of_era) = (z / 146_097, z % 146_097);
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * shifted + 2) / 5 + 1;
    let month = if shifted < 10 { shifted + 3 } else { shifted - 9 };
    let year = year_of_era + era * 400 + u64::from(month <= 2);
    (year, month, day)
}

/// Bytes, in the unit that leaves at most four digits.
pub fn size(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut unit = 0;
    let mut left = bytes;
    while left >= 10_240 && unit + 1 < UNITS.len() {
        left /= 1024;
        unit += 1;
    }
    format!("{left}{}", UNITS[unit])
}

/// A number that stands for "none" when it is 0.
pub fn some(n: u64) -> String {
    if n == 0 { String::new() } else { n.to_string() }
}

/// A number of things.
pub fn count(n: u64, thing: &str) -> String {
    if n == 1 { format!("1 {thing}") } else { format!("{n} {thing}s") }
}

pub fn yes(is: bool) -> String {
    if is { "yes" } else { "no" }.into()
}

/// With escapes for the characters that a terminal obeys or does not show: names and reasons come from elsewhere.
pub fn clean(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() || is_unseen(c) {
            out.extend(c.escape_default());
        } else {
            out.push(c);
        }
    }
    out
}

/// As [`clean`], for a name that stands alone. Blanks at its ends are shown too.
pub fn name(text: &str) -> String {
    let (rest, inner) = (text.trim_start_matches(' '), text.trim_matches(' '));
    let blanks = |count| "\\u{20}".repeat(count);
    [blanks(text.len() - rest.len()), clean(inner), blanks(rest.len() - inner.len())].concat()
}

/// Characters that change the direction of text, take no room, or pass for a blank. Most are in Unicode's
/// `Default_Ignorable_Code_Point`. The selectors that choose an emoji's form stay.
fn is_unseen(c: char) -> bool {
    c.is_whitespace() && c != ' '
        || matches!(c,
            '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}'
            | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}'
            | '\u{fe00}'..='\u{fe0d}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}' | '\u{e0000}'..='\u{e0fff}')
}

/// The columns of a terminal that a text takes.
pub fn columns(text: &str) -> usize {
    unicode_width::UnicodeWidthStr::width(text)
}

/// What people write for a span: `5m`, `250ms`, `1.5h`, or seconds.
pub fn parse_span(text: &str) -> Result<Duration, String> {
    const SAYS: &str = "write a span as in 30s, 5m, 250ms or 2h, more than nothing";
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let unit = match unit {
        "ms" => 0.001,
        "" | "s" => 1.0,
        "m" => 60.0,
        "h" => 3600.0,
        "d" => 86_400.0,
        _ => return Err(SAYS.into()),
    };
    let seconds = number.parse::<f64>().ok().and_then(|n| Duration::try_from_secs_f64(n * unit).ok());
    seconds.filter(|s| !s.is_zero()).ok_or_else(|| SAYS.into())
}

/// As the contracts carry it.
pub fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_have_two_units_at_most() {
        let day = 86_400_000;
        for (ms, text) in [
            (0, "0s"),
            (250, "250ms"),
            (31_000, "31s"),
            (310_000, "5m10s"),
            (300_000, "5m"),
            (3 * day + 4 * 3_600_000 + 59_000, "3d4h"),
            (day + 59_000, "1d"),
        ] {
            assert_eq!(span(ms), text);
        }
    }

    #[test]
    fn times_are_utc_with_leap_days() {
        assert_eq!(time(951_782_400_123), "2000-02-29T00:00:00.123Z");
        assert_eq!(time(1_795_219_271_000), "2026-11-21T00:01:11.000Z");
        assert_eq!(time(1_704_067_199_999), "2023-12-31T23:59:59.999Z");
        assert_eq!(time(0), "");
    }

    #[test]
    fn people_write_spans_with_units_or_seconds() {
        assert_eq!(parse_span("5m"), Ok(Duration::from_secs(300)));
        assert_eq!(parse_span("0.5"), Ok(Duration::from_millis(500)));
        assert_eq!(parse_span("250ms"), Ok(Duration::from_millis(250)));
        for bad in ["", "0", "-1", "soon", "5 m", "1e9", "NaN", "m"] {
            assert!(parse_span(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn names_that_differ_look_different() {
        for (id, shown) in [
            ("bob ", r"bob\u{20}"),
            (" b b", r"\u{20}b b"),
            ("bob\u{200b}", r"bob\u{200b}"),
            ("\u{202e}bob\u{2028}", r"\u{202e}bob\u{2028}"),
            ("b\u{a0}b", r"b\u{a0}b"),
            ("Zoë 中😀", "Zoë 中😀"),
        ] {
            assert_eq!(name(id), shown);
        }
        assert_eq!(crate::output::line([("中", 4), ("a", 1)].into_iter()), "中    a\n");
    }

    #[test]
    fn sizes_keep_their_digits() {
        assert_eq!(size(0), "0B");
        assert_eq!(size(10_239), "10239B");
        assert_eq!(size(123 * 1024 * 1024), "123MiB");
    }
}
