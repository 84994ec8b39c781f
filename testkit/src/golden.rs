//! Golden files hold what the code produces, so that a change shows in the diff. `cargo xtask bless` writes them anew.

/// Set by `cargo xtask bless`: to the version of `--data`, else to nothing.
const BLESS: &str = "MILLET_BLESS";

/// Whether a test should write its golden files before it compares them. `xtask/src/bless.rs` lists the tests that do.
pub fn is_blessing() -> bool {
    std::env::var_os(BLESS).is_some()
}

/// The version under which data directories of today's formats should be added.
pub fn blessed_data_version() -> Option<String> {
    std::env::var(BLESS).ok().filter(|version| !version.is_empty())
}
