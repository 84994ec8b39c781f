//! The pure machines of the directory: sessions, leases, shards, and what a node knows of the cluster.

mod keeper;
mod keeper_loop;
mod keeper_model;
mod leases;
mod shards;
mod snowflake;
mod view;
