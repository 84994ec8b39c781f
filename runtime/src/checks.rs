//! The checks before a turn starts and before an output leaves it. Pure: the caller reads the clock.

/// Whether the outputs of an activation may leave now. Always computed, never stored (R12).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Standing {
    /// Its session is valid.
    Valid,
    /// Its session is past its local deadline and not known to be dead: wait (R4).
    Frozen,
    /// Its right has ended: outputs are dropped.
    Ended,
}
