//! Grain state in PostgreSQL.
