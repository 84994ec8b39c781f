//! Hooks and the warning for slow turns, as a program sees them.

mod turns;
