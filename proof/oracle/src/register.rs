//! Operations on one register, as both searches for their order (`wgl`, `frontier`) take them.

/// What an operation does to a register, as far as is known.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Was answered this value.
    Read(u64),
    /// Writes this value.
    Write(u64),
    /// Compared, and saw this value: wrote `to` if it was `from`.
    Swap {
        /// What it must hold.
        from: u64,
        /// What is written then.
        to: u64,
        /// What it was told the register held; `None` if it heard nothing.
        seen: Option<u64>,
    },
}

impl Effect {
    /// Whether it never changes the register.
    pub(crate) fn only_looks(self) -> bool {
        match self {
            Self::Read(_) => true,
            Self::Write(_) => false,
            Self::Swap { from, seen, .. } => seen.is_some_and(|s| s != from),
        }
    }

    /// The value afterwards, or `None` if it cannot have been answered so.
    pub(crate) fn apply(self, value: u64) -> Option<u64> {
        match self {
            Self::Read(seen) => (seen == value).then_some(value),
            Self::Write(new) => Some(new),
            Self::Swap { from, to, seen } => {
                let fits = seen.is_none_or(|s| s == value);
                fits.then_some(if value == from { to } else { value })
            }
        }
    }
}

/// One operation of a register.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Interval {
    /// It takes effect at or after this.
    pub from: u64,
    /// And at or before this. `None`: at any later time, or never.
    pub until: Option<u64>,
    /// What it does.
    pub effect: Effect,
}

/// What the search found.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answer {
    /// An order exists.
    Linearizable,
    /// None does. Names the operations (by position) that were under way where the last order ended.
    Impossible(Vec<usize>),
    /// Too many operations overlap: not known.
    GivenUp,
}
