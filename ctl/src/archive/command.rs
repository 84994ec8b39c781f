//! The verbs of `milletctl archive`, and their arguments.

#![cfg_attr(not(feature = "archive"), allow(dead_code, reason = "only the feature reads the arguments"))]

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};

use crate::{input::address, text::parse_span, when::parse_time};

/// The archive of the built-in store.
#[derive(Subcommand)]
pub enum Command {
    /// Copies the store and then every commit to the archive, until it is stopped. Name all members with --admin.
    Run(Run),
    /// The moments that can be restored, and the gaps. It needs no key and no cluster.
    Status(Place),
    /// Makes the first member of a new cluster from a moment. Erasures after that moment are applied again.
    Restore(Restore),
    /// Restores a moment into a temporary folder, to see that it can be.
    Check {
        #[command(flatten)]
        moment: Moment,
        /// A folder with room for three times the store [default: that for temporary files].
        #[arg(long, value_name = "DIR")]
        scratch: Option<PathBuf>,
    },
    /// Writes a moment as an ordinary backup, which is not encrypted.
    Fetch {
        #[command(flatten)]
        moment: Moment,
        /// A new file. Its folder needs room for twice the store.
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
    },
    /// Writes a new private key of age, and prints its public key.
    Keygen {
        /// A new file. Keep it outside the cluster: without it nothing can be restored.
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
    },
    /// Decrypts a backup, as `age --decrypt` does.
    Decrypt {
        /// The file of `milletctl meta backup --recipient`.
        file: PathBuf,
        /// The file with the private key.
        #[arg(long, value_name = "FILE")]
        identity: PathBuf,
        /// A new file.
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
    },
}

/// Where an archive is.
#[derive(Args, Clone)]
pub struct Place {
    /// A folder that exists, or s3://BUCKET/PREFIX with the variables AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
    /// AWS_REGION and, for another server than Amazon's, AWS_ENDPOINT.
    pub url: String,
}

/// What the archiver is told.
#[derive(Args)]
pub struct Run {
    #[command(flatten)]
    pub place: Place,
    /// A public key of age that can read the archive. Repeat it for several.
    #[arg(long, value_name = "KEY", required_unless_present = "unencrypted")]
    pub recipient: Vec<String>,
    /// Whoever can read the archive can then read every state.
    #[arg(long, conflicts_with = "recipient")]
    pub unencrypted: bool,
    /// How far back a restore can go. Older objects are removed.
    #[arg(long, value_name = "SPAN", default_value = "7d", value_parser = parse_span)]
    pub keep: Duration,
    /// Between two whole copies. A restore applies the log since the last one.
    #[arg(long, value_name = "SPAN", default_value = "24h", value_parser = parse_span)]
    pub base_every: Duration,
    /// Serves /metrics there.
    #[arg(long, value_name = "HOST:PORT")]
    pub metrics_listen: Option<String>,
}

/// A moment of an archive.
#[derive(Args, Clone)]
pub struct Moment {
    #[command(flatten)]
    pub place: Place,
    /// The cluster's id, or its beginning. It is needed if the archive has several.
    #[arg(long, value_name = "CLUSTER")]
    pub from: Option<String>,
    /// A time with its zone, a span before now, or milliseconds since 1970 [default: the newest moment].
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub at: Option<u64>,
    /// The file with the private key.
    #[arg(long, value_name = "FILE")]
    pub identity: Option<PathBuf>,
}

/// The new cluster of a restore.
#[derive(Args)]
pub struct Restore {
    #[command(flatten)]
    pub moment: Moment,
    /// The new member's node.data_dir: an empty directory, with room for three times the store.
    #[arg(long, value_name = "DIR")]
    pub data_dir: PathBuf,
    /// The new member's peer address, as others will dial it.
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    pub addr: String,
    /// The new cluster's name [default: the old one's].
    #[arg(long)]
    pub name: Option<String>,
    /// The old cluster's cluster.session_ttl_ms, if it was longer than the default.
    #[arg(long, value_name = "MS")]
    pub ttl_ms: Option<u64>,
    /// The new cluster's generation. Only if the old one's is ahead of the clock, which is said then.
    #[arg(long, value_name = "N")]
    pub generation: Option<u32>,
    /// A grain that is not erased again, or a type whose grains erase themselves when their work is done.
    #[arg(long, value_name = "TYPE[/KEY]")]
    pub bring_back: Vec<String>,
}
