//! `milletctl data refusals` and `forget-refusals`: the errors that `#[once]` methods have stored as answers.
//!
//! They are found in an export, as rows of the table `millet.requests`. Each is then cleared by itself. The grain's node
//! checks under its fencing token that the row is still the same refusal.

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD as BASE64};
use clap::Args;
use millet_codec::calls::decode_named;
use millet_core::MethodId;
use millet_proto::admin::{ClearStateRequest, ExportDataRequest, GrainName, WriteOptions};
use prost::bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    exit::{Exit, Trouble},
    listing::type_and_key,
    output::{Answer, Column, Grid, col},
    progress::{Progress, patiently},
    session::Session,
    text::{count, time},
    when::parse_time,
    write::{Confirmation, Once, Write, fresh_id},
};

const TABLE: &str = "millet.requests";
/// The refusals that one command holds in memory. It says if there are more.
const REFUSALS: usize = 100_000;
/// The bytes of an error that are shown.
const ERROR_BYTES: usize = 200;

/// Chooses refusals.
#[derive(Args)]
pub struct Choice {
    /// A type, or one grain.
    #[arg(value_name = "TYPE[/KEY]")]
    of: String,
    /// Only refusals by this method.
    #[arg(long)]
    method: Option<String>,
    /// Only refusals by the build of this name.
    #[arg(long)]
    build: Option<String>,
    /// From this time on: 2026-03-01T14:30:00Z, or 15m for so long ago.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    from: Option<u64>,
    /// Up to this time.
    #[arg(long, alias = "until", value_name = "TIME", value_parser = parse_time)]
    to: Option<u64>,
}

/// Which refusals to forget.
#[derive(Args)]
pub struct Forget {
    #[command(flatten)]
    choice: Choice,
    /// Also forgets refusals whose turn may have changed other grains. If it has charged and refunded, its retry gets the
    /// stored charge and delivers for nothing.
    #[arg(long)]
    despite_effects: bool,
    /// Only lists what would be forgotten.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// A line of an export that has a stored answer.
#[derive(Deserialize)]
struct Row {
    r#type: String,
    key: String,
    table: String,
    /// The method's id, and the request's id in Base64.
    row: (u32, String),
    value: Record,
}

/// As `millet-commit` stores it.
#[derive(Deserialize)]
struct Record {
    until_ms: u64,
    answer: String,
    #[serde(default)]
    is_err: bool,
    /// Builds up to 0.1.2 do not write it.
    refused: Option<Refused>,
}

#[derive(Deserialize)]
struct Refused {
    method: String,
    build: String,
    at_ms: u64,
    has_effects: bool,
}

/// What a [`Record`] has as its answer.
#[derive(Deserialize)]
enum Returned {
    Value(Bytes),
    Error(Bytes),
    Refusal(Value),
}

struct Refusal {
    stored: Row,
    error: String,
}

#[derive(Default)]
struct Found {
    refusals: Vec<Refusal>,
    /// Those that only their lack of a build and a time has left out.
    undated_count: u64,
    has_more: bool,
}

const COLUMNS: &[Column<Refusal>] = &[
    col("GRAIN", Refusal::grain),
    col("METHOD", Refusal::method),
    col("ID", Refusal::id),
    col("BUILD", |it| it.refused().map(|by| by.build.clone()).unwrap_or_default()),
    col("TIME", |it| it.refused().map(|by| time(by.at_ms)).unwrap_or_default()),
    col("EXPIRES", |it| time(it.stored.value.until_ms)),
    col("EFFECTS", |it| if it.may_have_effects() { "maybe" } else { "no" }.into()),
    col("ERROR", |it| it.error.clone()),
];

impl Choice {
    pub(super) async fn list(&self, session: &Session) -> Result<Answer, Trouble> {
        let found = self.find(session).await?;
        Ok(if found.refusals.is_empty() { found.answer().note("nothing found") } else { found.answer() })
    }

    async fn find(&self, session: &Session) -> Result<Found, Trouble> {
        let (mut data, (ty, key)) = (session.data().await?, type_and_key(&self.of));
        let mut ask = ExportDataRequest { r#type: ty, key, token: String::new(), operation_id: fresh_id() };
        let (mut found, mut progress) = (Found::default(), Progress::begin_quietly());
        loop {
            let part = patiently(async || data.export_data(ask.clone()).await).await;
            let part = part.map_err(|status| Trouble::of_read(&status, &session.admin))?;
            for refusal in part.lines.lines().filter_map(Refusal::of) {
                match self.has(&refusal) {
                    Some(true) => found.refusals.push(refusal),
                    Some(false) => {}
                    None => found.undated_count += 1,
                }
            }
            progress.show(&count(found.refusals.len() as u64, "refusal"));
            ask.token = part.next_token;
            found.has_more = !ask.token.is_empty();
            if !found.has_more || found.refusals.len() >= REFUSALS {
                return Ok(found);
            }
        }
    }

    /// `None` if that depends on a build or a time that the refusal lacks.
    fn has(&self, refusal: &Refusal) -> Option<bool> {
        if self.method.as_ref().is_some_and(|name| MethodId::of(name).0 != refusal.stored.row.0) {
            return Some(false);
        }
        if self.build.is_none() && self.from.is_none() && self.to.is_none() {
            return Some(true);
        }
        let (by, span) = (refusal.refused()?, self.from.unwrap_or(0)..=self.to.unwrap_or(u64::MAX));
        Some(span.contains(&by.at_ms) && self.build.as_ref().is_none_or(|build| *build == by.build))
    }
}

impl Forget {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let found = self.choice.find(session).await?;
        let all = count(found.refusals.len() as u64, "refusal");
        if let Some(first) = found.refusals.iter().find(|it| it.may_have_effects() && !self.despite_effects) {
            let (grain, id) = (first.grain(), first.id());
            let what = format!(
                "the turn that refused {id} in {grain} may have changed other grains; nothing was done"
            );
            let next = "if no such turn has refunded a charge, add --despite-effects; `data refusals` shows them all";
            return Err(Trouble::new(Exit::Failed, what, next));
        }
        if self.dry_run || found.refusals.is_empty() {
            return Ok(found.answer().note(format!("{all} would be forgotten; nothing was done")));
        }
        self.confirmation
            .ask(&Once::default(), &format!("Forget {all}, so that their requests can run again"))?;
        let (mut grains, mut progress) = (session.grains().await?, Progress::begin());
        for (done, Refusal { stored, .. }) in found.refusals.iter().enumerate() {
            progress.show(&format!("{done} of {all}"));
            let (operation_id, confirm) = (fresh_id(), self.confirmation.confirm.clone());
            let ask = ClearStateRequest {
                name: Some(GrainName { r#type: stored.r#type.clone(), key: stored.key.clone() }),
                state: format!("{TABLE}{}", json!(stored.row)),
                if_version: Some(stored.value.until_ms),
                any_version: false,
                options: Some(WriteOptions { operation_id, confirm, ..WriteOptions::default() }),
            };
            let next = format!("{done} of {all} are forgotten; the same command goes on");
            let cleared = tokio::time::timeout(Write::default().limit(), grains.clear_state(ask)).await;
            let cleared = cleared.unwrap_or_else(|_| Err(tonic::Status::deadline_exceeded("no answer")));
            let cleared = cleared.map_err(|status| Trouble::of_write(&status, &session.admin, &next))?;
            if !cleared.into_inner().result.is_some_and(|result| result.done) {
                return Err(Trouble::new(Exit::Unknown, "a write is still under way", next));
            }
        }
        Ok(found.answer().note(format!("{all} forgotten")))
    }
}

impl Found {
    fn answer(&self) -> Answer {
        let (rows, names) = self.refusals.iter().map(|it| (it.json(), it.grain())).unzip();
        let mut answer = Answer::local(rows, Grid::of(&self.refusals, COLUMNS), names);
        if self.undated_count > 0 {
            let undated = count(self.undated_count, "refusal");
            answer = answer.note(format!(
                "without {undated} of 0.1.2 or older, with no build or time; give only --method"
            ));
        }
        match self.has_more {
            true => answer.note("there may be more: choose fewer, or forget these first").exit(Exit::Unknown),
            false => answer,
        }
    }
}

impl Refusal {
    /// `None` for every other line of an export.
    fn of(line: &str) -> Option<Self> {
        let stored = serde_json::from_str::<Row>(line).ok().filter(|row| row.table == TABLE)?;
        let error = match decode_named::<Returned>(&BASE64.decode(&stored.value.answer).ok()?, TABLE).ok()? {
            Returned::Value(_) if !stored.value.is_err => return None,
            Returned::Value(error) | Returned::Error(error) => decode_named::<Value>(&error, TABLE).ok(),
            Returned::Refusal(refusal) => Some(refusal),
        };
        let error = error
            .map_or_else(String::new, |error| error.as_str().map_or_else(|| error.to_string(), String::from));
        Some(Self { error: error[..error.floor_char_boundary(ERROR_BYTES)].to_owned(), stored })
    }

    fn refused(&self) -> Option<&Refused> {
        self.stored.value.refused.as_ref()
    }

    /// A refusal of 0.1.2 does not say.
    fn may_have_effects(&self) -> bool {
        self.refused().is_none_or(|by| by.has_effects)
    }

    fn grain(&self) -> String {
        format!("{}/{}", self.stored.r#type, self.stored.key)
    }

    fn method(&self) -> String {
        self.refused().map_or_else(|| format!("{:#010x}", self.stored.row.0), |by| by.method.clone())
    }

    /// As text if it is one, and else in hexadecimal.
    fn id(&self) -> String {
        let id = BASE64.decode(&self.stored.row.1).unwrap_or_default();
        match str::from_utf8(&id) {
            Ok(text) if !text.contains(char::is_control) => text.to_owned(),
            Ok(_) | Err(_) => id
                .iter()
                .flat_map(|byte| [byte >> 4, byte & 15])
                .filter_map(|digit| char::from_digit(digit.into(), 16))
                .collect(),
        }
    }

    fn json(&self) -> Value {
        json!({
            "grain": self.grain(),
            "method": self.method(),
            "id": self.id(),
            "build": self.refused().map(|by| &by.build),
            "timeMs": self.refused().map(|by| by.at_ms),
            "expiresMs": self.stored.value.until_ms,
            "mayHaveEffects": self.may_have_effects(),
            "error": self.error,
        })
    }
}
