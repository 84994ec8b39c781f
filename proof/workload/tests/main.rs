//! Tests of the workload, on real nodes.

mod cluster;
mod one_node;
