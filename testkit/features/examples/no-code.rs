//! An empty program. A build that names an example counts dev-dependencies, so `cargo xtask weight` names this one to get
//! the libraries of the tests without building a test.

fn main() {}
