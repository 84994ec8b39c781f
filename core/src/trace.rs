//! Where a call stands in a trace, as it travels in the request context: the `traceparent` of W3C Trace
//! Context (<https://www.w3.org/TR/trace-context>), so that callers, gateways and collectors need no other.

use std::fmt;

/// The name of the entry in the request context, and of the header or metadata that outside callers send.
pub const TRACEPARENT: &str = "traceparent";
/// What vendors of tracing keep beside it, such as how they sample; handed on as it is.
pub const TRACESTATE: &str = "tracestate";

/// One place in a trace.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TraceParent {
    /// The trace; never 0.
    pub trace: u128,
    /// The span that calls; never 0.
    pub span: u64,
    /// Bit 0: spans of this trace are to be recorded. The others are 0: what a later version means by them would be a
    /// promise that nobody here keeps.
    pub flags: u8,
}

/// The flags that this version of the standard has.
const KNOWN_FLAGS: u8 = 1;

/// Version, trace, span and flags with their dashes.
const LENGTH: usize = 2 + 1 + 32 + 1 + 16 + 1 + 2;

impl TraceParent {
    /// Reads the text of a `traceparent`; `None` if it is none. Whatever a later version appends is left out.
    pub fn read(text: &str) -> Option<Self> {
        let (known, more) = text.as_bytes().split_at_checked(LENGTH)?;
        let dashes = [2, 35, 52].iter().all(|at| known[*at] == b'-');
        let (version, trace) = (hex(&known[..2])?, hex(&known[3..35])?);
        let (span, flags) = (hex(&known[36..52])?, hex(&known[53..])?);
        let fits = match version {
            0 => more.is_empty(),
            0xff => false,
            _ => more.is_empty() || more[0] == b'-',
        };
        if !dashes || !fits || trace == 0 || span == 0 {
            return None;
        }
        let flags = u8::try_from(flags).ok()? & KNOWN_FLAGS;
        Some(Self { trace, span: u64::try_from(span).ok()?, flags })
    }

    /// The one in a request context, if there is one.
    pub fn of(context: &[(String, String)]) -> Option<Self> {
        let (_, text) = context.iter().find(|(name, _)| name == TRACEPARENT)?;
        Self::read(text)
    }

    /// Whether spans of this trace are to be recorded.
    pub fn is_sampled(&self) -> bool {
        self.flags & 1 == 1
    }

    /// The same trace, as seen by calls that span `span` makes.
    #[must_use]
    pub fn at(self, span: u64) -> Self {
        Self { span, ..self }
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{:032x}-{:016x}-{:02x}", self.trace, self.span, self.flags)
    }
}

/// The longest `tracestate` that is handed on: what everybody must bear.
const STATE_BYTES: usize = 512;
/// Entries longer than this go first.
const LONG_ENTRY: usize = 128;
/// More entries than this are no `tracestate`.
const STATE_ENTRIES: usize = 32;

/// One `tracestate` out of the headers of that name, which belong together in their order. Of one that is too long whole
/// entries are left out, long ones first, then the last ones. `None` if there is nothing to hand on.
pub fn tracestate<'a>(headers: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let entries = headers.into_iter().flat_map(|header| header.split(',')).map(str::trim);
    let mut entries: Vec<&str> = entries.filter(|entry| !entry.is_empty()).take(STATE_ENTRIES + 1).collect();
    if entries.len() > STATE_ENTRIES || entries.iter().any(|entry| !entry.contains('=')) {
        return None;
    }
    let length = |entries: &[&str]| entries.iter().map(|entry| entry.len() + 1).sum::<usize>();
    if length(&entries) > STATE_BYTES + 1 {
        entries.retain(|entry| entry.len() <= LONG_ENTRY);
    }
    while length(&entries) > STATE_BYTES + 1 {
        entries.pop();
    }
    (!entries.is_empty()).then(|| entries.join(","))
}

/// Lower case only, as the standard says.
fn hex(digits: &[u8]) -> Option<u128> {
    digits.iter().try_fold(0, |number: u128, digit| {
        let value = match digit {
            b'0'..=b'9' => digit - b'0',
            b'a'..=b'f' => digit - b'a' + 10,
            _ => return None,
        };
        Some((number << 4) | u128::from(value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the standard, and what it calls invalid.
    #[test]
    fn a_traceparent_is_read_as_the_standard_says() {
        let text = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let read = TraceParent::read(text).expect("the standard's example");
        assert_eq!(read.trace, 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736);
        assert_eq!((read.span, read.flags, read.is_sampled()), (0x00f0_67aa_0ba9_02b7, 1, true));
        assert_eq!(read.to_string(), text);
        assert_eq!(read.at(9).to_string(), "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000009-01");
        assert_eq!(TraceParent::read(&format!("cc{}-what comes later", &text[2..])), Some(read));
        let flags =
            |flags: &str| TraceParent::read(&format!("{}{flags}", &text[..53])).map(|read| read.flags);
        assert_eq!((flags("ff"), flags("fe")), (Some(1), Some(0)), "flags that nobody knows are 0");
        for bad in [
            "",
            "00",
            &text[1..],
            &text.to_uppercase(),
            &format!("{text}-more"),
            &format!("ff{}", &text[2..]),
            &format!("cc{}.more", &text[2..]),
            &text.replace('-', "_"),
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            "00-4bf92f3577b34da6a3ce929d0e0e473ä-00f067aa0ba902b7-1",
        ] {
            assert_eq!(TraceParent::read(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn a_tracestate_is_one_list_and_loses_whole_entries() {
        let joined = tracestate(["rojo=00f067aa0ba902b7 , ", "congo=t61rcWkgMzE"]);
        assert_eq!(joined.as_deref(), Some("rojo=00f067aa0ba902b7,congo=t61rcWkgMzE"));
        let entry = |name: &str, length: usize| format!("{name}={}", "x".repeat(length));
        let many: Vec<String> = (0..10).map(|n| entry(&n.to_string(), 100)).collect();
        let text = [entry("long", 400), many.join(",")].join(",");
        assert_eq!(tracestate([&*text]), Some(many[..4].join(",")), "the long one first, then the last ones");
        let crowd = vec!["a=1"; 33].join(",");
        for none in ["", " , ", "no entry", &crowd] {
            assert_eq!(tracestate([none]), None, "{none:?}");
        }
    }
}
