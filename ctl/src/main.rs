//! `milletctl`. All of it is in the library.

fn main() -> std::process::ExitCode {
    millet_ctl::main()
}
