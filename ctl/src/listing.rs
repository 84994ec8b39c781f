//! What the commands for stored work share: the grains that they are about, and the token that continues a list.

use clap::Args;

use crate::output::Answer;

/// The grains that a command is about.
#[derive(Args)]
pub struct Scope {
    /// The full name of a type, or one of its grains.
    #[arg(value_name = "TYPE[/KEY]")]
    pub of: String,
}

/// Where a list begins.
#[derive(Args)]
pub struct Paging {
    /// Goes on where a list has ended.
    #[arg(long, value_name = "TOKEN", default_value = "", hide_default_value = true)]
    pub token: String,
}

/// Splits `TYPE[/KEY]`.
pub fn type_and_key(of: &str) -> (String, Option<String>) {
    of.split_once('/').map_or((of.into(), None), |(ty, key)| (ty.into(), Some(key.into())))
}

/// Says how the list goes on, unless `token` is empty.
pub fn with_token(answer: Answer, token: &str) -> Answer {
    match token {
        "" => answer,
        token => answer.note(format!("there may be more: go on with --token {token}")),
    }
}
