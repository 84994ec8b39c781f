//! The part of `data export` and `data import` that carries stored work: reminders and messages.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hasher as _},
};

use millet_proto::admin::{ExportWorkRequest, ImportPass, ImportWorkRequest};
use serde::Serialize;
use tonic::{Code, Status};

use super::lines::{Lines, Part, Source, consume};
use crate::{
    exit::Trouble,
    listing::type_and_key,
    progress::{Progress, patiently},
    session::Session,
    text::count,
    write::Once,
};

/// Takes the lines of an export.
pub(super) type Sink<'a> = &'a mut dyn FnMut(&str) -> Result<(), Trouble>;

#[derive(Default, PartialEq, Eq)]
pub(super) struct Exported {
    pub(super) reminders: u64,
    pub(super) messages: u64,
    /// The named types and grains that have any.
    pub(super) subjects: BTreeSet<String>,
    digest: u64,
}

/// The sums of `ImportWorkResponse`.
#[derive(Default, Serialize)]
pub(super) struct Imported {
    pub(super) written: u64,
    pub(super) unchanged: u64,
    pub(super) finished: u64,
    pub(super) skipped: u64,
}

impl Exported {
    pub(super) fn text(&self) -> String {
        format!("{}, {}", count(self.reminders, "reminder"), count(self.messages, "message"))
    }
}

/// Exports the work of the `named` types and grains, or else all. `None` if a node's build cannot.
pub(super) async fn export(
    session: &Session,
    named: &BTreeSet<String>,
    write: Sink<'_>,
    show: &mut dyn FnMut(&str),
) -> Result<Option<Exported>, Trouble> {
    let (mut data, mut sum, mut digest) = (session.data().await?, Exported::default(), DefaultHasher::new());
    for of in named.iter().map(String::as_str).chain(named.is_empty().then_some("")) {
        let ((ty, key), operation_id) = (type_and_key(of), Once::default().id(session)?);
        let mut ask = ExportWorkRequest { r#type: ty, key, token: String::new(), operation_id };
        loop {
            let part = match patiently(async || data.export_work(ask.clone()).await).await {
                Err(status) if status.code() == Code::Unimplemented => return Ok(None),
                part => part.map_err(|status| Trouble::of_read(&status, &session.admin))?,
            };
            write(&part.lines)?;
            digest.write(part.lines.as_bytes());
            (sum.reminders, sum.messages) = (sum.reminders + part.reminders, sum.messages + part.messages);
            sum.subjects.extend((part.reminders + part.messages > 0).then(|| of.to_owned()));
            show(&sum.text());
            ask.token = part.next_token;
            if ask.token.is_empty() {
                break;
            }
        }
    }
    Ok(Some(Exported { digest: digest.finish(), ..sum }))
}

/// Makes the pass that `ask` names, over this part of the file.
pub(super) async fn import(
    session: &Session,
    file: &Source,
    mut ask: ImportWorkRequest,
    part: Part<'_>,
    trouble: &dyn Fn(Status) -> Trouble,
) -> Result<Imported, Trouble> {
    let (mut data, mut progress, mut sum) = (session.data().await?, Progress::begin(), Imported::default());
    let mut lines = Lines::new(file, part).map_err(trouble)?;
    let verb = match ask.pass() {
        ImportPass::Unspecified | ImportPass::Check => "checked",
        ImportPass::Store => "stored",
        ImportPass::Start => "started",
    };
    ask.operation_id = Once::default().id(session)?;
    while !(lines.fill(&mut ask.lines).map_err(trouble)? && ask.lines.is_empty()) {
        let done = patiently(async || data.import_work(ask.clone()).await).await.map_err(trouble)?;
        consume(&mut ask.lines, done.taken_bytes).map_err(trouble)?;
        ask.token = done.next_token;
        (sum.written, sum.unchanged) = (sum.written + done.written, sum.unchanged + done.unchanged);
        (sum.finished, sum.skipped) = (sum.finished + done.finished, sum.skipped + done.skipped);
        progress.show(&format!("{verb} reminders and messages in {}", lines.progress()));
    }
    Ok(sum)
}
