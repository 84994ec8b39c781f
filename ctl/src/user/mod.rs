//! `milletctl user import`: brings another system's users into the kit's accounts, by `kit.Login.import_user`.
//!
//! `file` reads records, `row` makes a user of each, `plan` compares the rows, and `send` calls the kit, which has the
//! rules for names, hashes and subjects. `report` prints a result for each row.

mod ban;
mod columns;
mod file;
mod firebase;
mod numbers;
mod objects;
mod plan;
mod record;
mod report;
mod row;
mod send;
mod table;

use std::path::PathBuf;

use clap::{Args, Subcommand};

use self::{
    columns::{Columns, Field},
    firebase::HashConfig,
    numbers::Numbers,
    report::Report,
};
use crate::{
    call::connect,
    exit::Trouble,
    output::{Answer, tell},
    session::Session,
    text::clean,
};

const HELP: &str = r"Columns, in any letter case, with or without spaces and punctuation:
  id             also user_id, uid, localId, player_id, account_id
  display_name   also name, nickname, player_name
  login_name     also username, login
  email          also email_address
  password_hash  also password; salt marks it as Firebase's
  device         also device_id; rows that differ only in it are one user
  devices        also device_ids; a list
  links.NAME     the subject at the provider NAME; also steam_id, google_id, apple_id
  banned         also disabled, or Nakama's disable_time; banned_until; ban_message
In CSV, NULL and \N are empty. Commas, semicolons, tabs and bars separate; titles may precede the header.

Results:
  created, updated, unchanged  what the row has done to its account, or would do
  merged                       its device goes with an earlier row
  skipped                      it is no player
  refused                      nothing of it is stored; correct it, and import the file again
A row's number is its line, or its place in a JSON list. With refusals the exit code is 7, or 1 if nothing is imported.

From Nakama, in psql and on one line:
  \copy (SELECT u.*, d.id AS device_id FROM users u LEFT JOIN user_device d ON d.user_id = u.id) TO users.csv CSV HEADER
Its custom_id logs in as a device with --map custom_id=device.
From Firebase: firebase auth:export users.json, and --firebase-hash-config.";

/// The accounts of the game kit.
#[derive(Subcommand)]
pub enum Command {
    /// Makes accounts from a file of another system's users, with a result for each row. It may be repeated.
    #[command(after_help = HELP)]
    Import(Import),
}

/// One import.
#[derive(Args)]
pub struct Import {
    /// CSV with a header, JSON Lines, or a file of `firebase auth:export`.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Checks each row against the cluster, and stores nothing.
    #[arg(long)]
    dry_run: bool,
    /// What a column holds: id, display_name, login_name, email, password_hash, salt, device, devices, links.PROVIDER,
    /// banned, banned_until, ban_message, or ignore. May be repeated.
    #[arg(long, value_name = "HEADER=FIELD", value_parser = columns::parse_choice)]
    map: Vec<(String, Field)>,
    /// A file with the password hash parameters of a Firebase project, as its console shows them.
    #[arg(long, value_name = "FILE")]
    firebase_hash_config: Option<PathBuf>,
    /// Takes ids that look as if a spreadsheet had rounded or formatted them.
    #[arg(long)]
    exact_numbers: bool,
}

pub(crate) async fn run(Command::Import(import): &Command, session: &Session) -> Result<Answer, Trouble> {
    let config = import.firebase_hash_config.as_deref().map(HashConfig::read).transpose()?;
    let mut columns = Columns::new(&import.map);
    let records = file::read(&import.file, &mut columns)?;
    columns.check_choices()?;
    if config.is_none() && records.iter().any(row::needs_hash_config) {
        let next =
            "save the project's password hash parameters, and name that file with --firebase-hash-config";
        return Err(Trouble::usage("the passwords have a separate salt, as Firebase's do", next));
    }
    if let Some(names) = columns.unread() {
        tell(&clean(&format!("not imported: {names}; --map HEADER=FIELD reads a column")));
    }
    let numbers = Numbers::survey(&records, import.exact_numbers);
    let rows = plan::compare(records.into_iter().map(|record| row::read(record, &numbers, config.as_ref())));
    let mut report = Report::begin(&session.form, &rows, import.dry_run)?;
    send::all(&connect(session)?, session, &rows, import.dry_run, &mut report).await?;
    Ok(report.end())
}
