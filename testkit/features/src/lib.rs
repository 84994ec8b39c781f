//! No code. Every package has this one as a dev-dependency, so that `cargo test -p ANY` builds its dependencies with the
//! features that `cargo test --workspace` gives them, and the two commands share one build. `cargo xtask features` says
//! which are missing from `list/Cargo.toml`. Nothing that ships depends on this package.
