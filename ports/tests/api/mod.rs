//! Tests of the `api` port: gRPC, JSON and their decoders.

mod client;
mod common;
mod decoders;
mod events;
mod grpc;
mod streams;
mod values;
