//! What `.proto` files and `#[grain]` generate, compiled as a user's crate does it. Here and not with the
//! macros: what a procedural macro's own tests depend on is built for the compiler's side, a second time.

mod aliases;
mod channel;
mod clients;
mod contract;
#[path = "../../../../stub-gen/macros/src/example.rs"]
mod example;
mod features;
mod fingerprints;
mod grain;
mod live;
mod passing;
mod proto;
mod renames;
mod short;
mod streams;
mod streams_outside;
mod types;
mod versions;

mod shop {
    include!(concat!(env!("OUT_DIR"), "/served/shop.rs"));
}
