//! What can differ between two builds.

use std::time::Duration;

use millet::prelude::GrainOptions;

use super::forms::Stored;

pub const HOUR: Duration = Duration::from_secs(3600);
pub const MONTH: Duration = Duration::from_secs(30 * 24 * 3600);

/// One build of the grain type.
#[derive(Clone)]
pub struct Build {
    pub is_new: bool,
    pub interface: Interface,
    pub options: GrainOptions,
    /// The type of the state or table `gear`.
    pub stored: Stored,
    pub is_table: bool,
    pub visits: Visits,
}

/// The methods. Each differs from `Usual` in one attribute or type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Interface {
    /// `#[once(receipt)]`, `#[transaction]`, and coins as `u64`.
    Usual,
    OnceByOrder,
    OnceByRequest,
    WithoutOnce,
    WithoutTransaction,
    Narrow,
    Wide,
    /// A method and its parameter have new names, with `#[formerly]`.
    Formerly,
}

/// How the state `visits` is declared.
#[derive(Clone, Copy, Default)]
pub struct Visits {
    pub is_secret: bool,
    pub is_never_restored: bool,
    pub mode: Mode,
    pub name: Name,
}

#[derive(Clone, Copy, Default)]
pub enum Mode {
    #[default]
    Through,
    Behind,
    Manual,
}

#[derive(Clone, Copy, Default)]
pub enum Name {
    #[default]
    First,
    Formerly,
    Other,
}
