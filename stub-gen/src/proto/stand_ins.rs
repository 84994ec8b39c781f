//! prost-build names things by itself, and panics or writes what does not compile where two of its names meet. So
//! whatever needs another name goes to it under a stand-in that nothing else has, and the code that comes back gets
//! the name that was chosen. The same for comments that are written in a way of our own.

/// No identifier of a contract has these letters. prost-build changes their case, which tells types from modules.
const UPPER: char = 'Ω';
const LOWER: char = 'ω';
/// All are of one length, so that none begins with another.
const DIGITS: usize = 8;

/// What was given out.
#[derive(Default)]
pub(super) struct StandIns(Vec<StandIn>);

enum StandIn {
    /// `upper` where prost-build writes a type or a variant, `lower` for a field or a module, `text` in quotes.
    Name { upper: String, lower: String, text: String },
    /// Attributes for a line of documentation.
    Docs(String),
}

impl StandIns {
    /// A name for a message, an enum, a field or a oneof.
    pub(super) fn name(&mut self, upper: &str, lower: &str) -> String {
        self.add(StandIn::Name { upper: upper.into(), lower: lower.into(), text: upper.into() })
    }

    /// A name for an enum's value, which the code also knows as the contract has it.
    pub(super) fn value(&mut self, upper: &str, declared: &str) -> String {
        self.add(StandIn::Name { upper: upper.into(), lower: String::new(), text: declared.into() })
    }

    /// Returns a stand-in for a doc comment.
    pub(super) fn docs(&mut self, attributes: String) -> String {
        self.add(StandIn::Docs(attributes))
    }

    fn add(&mut self, what: StandIn) -> String {
        self.0.push(what);
        format!("{UPPER}{:0DIGITS$}", self.0.len() - 1)
    }

    /// The code with everything in its place.
    pub(super) fn resolve(&self, code: &str) -> String {
        let mut out = String::with_capacity(code.len());
        let mut rest = code;
        while let Some(at) = rest.find([UPPER, LOWER]) {
            let (before, found) = rest.split_at(at);
            let (sign, after) = found.split_at(UPPER.len_utf8());
            out.push_str(before);
            let number = after.get(..DIGITS).and_then(|n| n.parse::<usize>().ok());
            let Some(stand_in) = number.and_then(|n| self.0.get(n)) else {
                out.push_str(sign);
                rest = after;
                continue;
            };
            rest = &after[DIGITS..];
            match stand_in {
                StandIn::Docs(attributes) => {
                    out.truncate(out.trim_end_matches([' ', '/']).len());
                    out.push_str(attributes);
                }
                StandIn::Name { lower, .. } if sign.starts_with(LOWER) => out.push_str(lower),
                // A default value names the variant, though in quotes.
                StandIn::Name { text, .. }
                    if out.ends_with('"') && rest.starts_with('"') && !out.ends_with("default = \"") =>
                {
                    out.push_str(text);
                }
                StandIn::Name { upper, .. } => out.push_str(upper),
            }
        }
        out + rest
    }
}
