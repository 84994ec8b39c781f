//! The flags that every command takes.

use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::{output::Output, text::parse_span};

/// What every command takes.
#[derive(Args)]
pub struct Global {
    /// Admin listeners of one or more nodes, separated by commas; the first that answers is asked
    /// [env: MILLET_ADMIN, default: 127.0.0.1:7402].
    #[arg(long, global = true, value_name = "HOST:PORT", help_heading = "Everywhere")]
    pub admin: Option<String>,
    /// API listeners, likewise, for calls of grains [env: MILLET_ENDPOINT, default: 127.0.0.1:7401].
    #[arg(long, global = true, value_name = "HOST:PORT", help_heading = "Everywhere")]
    pub endpoint: Option<String>,
    /// The authority that signed the nodes' certificates (PEM): nodes are asked over TLS; '' for none [env: MILLET_CA_FILE].
    #[arg(long, global = true, value_name = "FILE", help_heading = "Everywhere")]
    pub ca: Option<String>,
    /// A file with the token that nodes want to see; '' for none [env: MILLET_TOKEN_FILE, or MILLET_TOKEN with the token
    /// itself].
    #[arg(long, global = true, value_name = "FILE", help_heading = "Everywhere")]
    pub token_file: Option<String>,
    /// Addresses by name; '' for none [env: MILLET_CONTEXT, default: the one in use]. Its authority and token go to its own
    /// addresses, and to others where it is named here.
    #[arg(long, global = true, value_name = "NAME", help_heading = "Everywhere")]
    pub context: Option<String>,
    /// What standard output looks like.
    #[arg(
        short,
        long,
        global = true,
        value_enum,
        hide_possible_values = true,
        value_name = "table|wide|json|jsonl|yaml|name",
        default_value = "table",
        help_heading = "Everywhere"
    )]
    pub output: Output,
    /// Only these columns of a table, in this order.
    #[arg(
        short,
        long,
        global = true,
        value_name = "NAME,…",
        value_delimiter = ',',
        help_heading = "Everywhere"
    )]
    pub columns: Vec<String>,
    /// A table without its first line.
    #[arg(long, global = true, help_heading = "Everywhere")]
    pub no_headers: bool,
    /// Asks again every two seconds, or as often as given (--watch=5s), until ctrl-c. Reads only.
    #[arg(long, global = true, value_name = "SPAN", num_args = 0..=1, require_equals = true,
        default_missing_value = "2s", value_parser = parse_span, help_heading = "Everywhere")]
    pub watch: Option<Duration>,
    /// Colours: where standard error or output is a terminal and NO_COLOR is not set, always, or never.
    #[arg(
        long,
        global = true,
        value_enum,
        hide_possible_values = true,
        value_name = "auto|always|never",
        default_value = "auto",
        help_heading = "Everywhere"
    )]
    pub color: Color,
}

/// When to colour.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Color {
    Auto,
    Always,
    Never,
}
