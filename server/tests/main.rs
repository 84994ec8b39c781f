//! Tests of whole nodes, on real sockets and disks.

mod abuse;
mod admin;
mod api;
mod backups;
mod blocking;
mod clients;
mod cluster;
mod commits;
mod conformance;
mod counters;
mod decoders;
mod deploys;
mod edge;
mod floods;
mod grains;
mod memory_bound;
mod node;
mod observe;
mod otlp;
mod overload;
mod peer;
mod places;
#[path = "cluster/player.rs"]
mod player;
mod postgres;
mod refusals;
mod reminder_faults;
mod reminder_retries;
mod reminders;
mod security;
mod state;
mod tables;
mod tells;
mod traces;
mod trades;
mod values;
