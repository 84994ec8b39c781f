//! Decodes stored states, rows, messages and reminders with a build's own types (D3). It does no I/O.
//!
//! States and rows are also encoded again, since a value that loads may still lose a part at its next save.

use std::{collections::BTreeMap, mem::take};

use millet_codec::manifest::{Report, Severity, Stage, is_system};
use millet_core::{GrainId, Service as _};
use millet_runtime::{
    commit::fields::{field::Field, rehearsal, slots::Losses},
    declared::Declared,
};
use millet_system_grains::{
    data::evidence::{Call, Content, Value},
    topics::outside::PartitionService,
};

use super::build::{Build, made_up_key};

/// Further subjects are counted as one. An import can store any number of names.
const SUBJECTS: usize = 1000;

pub(super) struct DryRun<'a> {
    build: &'a Build,
    pub(super) report: Report,
    /// On a node that serves, `create` must not see the key of a grain that may be active.
    pub(super) hides_keys: bool,
    /// By subject and fix: how often, and the first case.
    failures: BTreeMap<(String, String), (u64, String)>,
    /// States, rows, messages, reminders.
    counts: [u64; 4],
    /// Of the rows of the table that is being read.
    table_bytes: usize,
}

impl<'a> DryRun<'a> {
    pub(super) fn new(build: &'a Build, report: Report) -> Self {
        Self { build, report, hides_keys: false, failures: BTreeMap::new(), counts: [0; 4], table_bytes: 0 }
    }

    pub(super) fn values(&mut self, values: &[Value]) {
        for parts in values.chunk_by(|a, b| (&a.grain, &a.store, &a.name) == (&b.grain, &b.store, &b.name)) {
            let first = &parts[0];
            if first.grain.ty.as_str() == PartitionService::NAME {
                parts.iter().for_each(|part| self.topic(part));
            } else if !is_system(&first.name)
                && let Some(ty) = self.type_of(&first.grain)
            {
                self.field(ty, parts);
            }
        }
    }

    pub(super) fn call(&mut self, Call { grain, is_reminder, method, args, version }: Call) {
        // Methods in parentheses are Millet's own.
        let Some(ty) = self.type_of(&grain).filter(|_| !method.starts_with('(')) else { return };
        let [_, _, messages, reminders] = &mut self.counts;
        let (count, kind) = if is_reminder { (reminders, "reminders") } else { (messages, "messages") };
        *count += 1;
        let taken = match version.filter(|version| !ty.options.versions.contains(version)) {
            Some(version) => Err(format!("this build does not serve version {version}")),
            None => ty.takes(&method, args),
        };
        if let Err(why) = taken {
            let fix =
                "they would not run; keep the method as it was until they have, or use `#[formerly(…)]`";
            self.fail(format!("{} {kind} for {method}", grain.ty), &grain, &why, fix);
        }
    }

    /// Notes data that was not read, or not to its end.
    pub(super) fn skipped(&mut self, subject: &str, why: &str, fix: &str) {
        self.table_bytes = 0;
        self.report.add((Severity::Unjudged, Stage::Data), subject, why, fix);
    }

    pub(super) fn finish(mut self) -> Report {
        for ((subject, fix), (count, first)) in self.failures {
            self.report.add(
                (Severity::Breaking, Stage::Data),
                &subject,
                &format!("{count} found, first {first}"),
                &fix,
            );
        }
        let [states, rows, messages, reminders] = self.counts;
        self.report.add_checked(&format!(
            "stored states {states}, rows {rows}, messages {messages}, reminders {reminders}"
        ));
        self.report
    }

    fn type_of(&mut self, grain: &GrainId) -> Option<&'a Declared> {
        let name = grain.ty.as_str();
        let found = self.build.program.types.get(name);
        if found.is_none() && !is_system(name) {
            self.report.add_lost_type(name);
        }
        // Another kind of key is a finding of its own.
        found.filter(|ty| ty.service.keys == grain.key.kind())
    }

    /// Some parts of one state or table.
    fn field(&mut self, ty: &Declared, parts: &[Value]) {
        let Value { grain, store, name, content } = &parts[0];
        let kind = if matches!(content, Content::State(_)) { "state" } else { "table" };
        let (subject, mut is_declared) = (format!("{} {kind} {name}", grain.ty), false);
        let key = if self.hides_keys { made_up_key(grain.key.kind()) } else { grain.key.clone() };
        let created = self.build.program.visit(ty, &key, (store, name), &mut |field| {
            is_declared = true;
            for part in parts {
                match self.load(field, &part.content) {
                    Ok(losses) => self.losses(&subject, part, losses),
                    Err(why) => {
                        let fix =
                            "make the type read them, add a version with `.upgrade(…)`, or correct them first";
                        self.fail(format!("{subject} values"), grain, &why, fix);
                    }
                }
            }
        });
        if let (Err(why), true) = (&created, self.hides_keys) {
            self.skipped(&subject, why, "run the check against the cluster");
        } else if let Err(why) = created {
            let fix = "give the check the builder, resources and data files of a node";
            self.fail(format!("{} create", grain.ty), grain, &why, fix);
        } else if !is_declared {
            let fix = format!(
                "if it was renamed, write `#[state(…, formerly = {name:?})]`; \
                 in a `create` of your own, `c.formerly({name:?}).{kind}(…)`"
            );
            self.fail(
                subject,
                grain,
                &format!("the store {store:?} has it, and this build does not declare it"),
                &fix,
            );
        }
    }

    fn losses(&mut self, subject: &str, Value { grain, name, .. }: &Value, losses: Losses) {
        if let Some(what) = losses.missing {
            let fix = "make the type, and the one that an `.upgrade(…)` reads, hold all that is stored";
            self.fail(format!("{subject} losses"), grain, &what, fix);
        } else if let Some(what) = losses.renamed {
            // Where the shapes show, their comparison tells a renamed field from one that was removed long ago.
            let states = self.build.manifest().types.get(grain.ty.as_str()).map(|ty| &ty.states);
            if states.and_then(|states| states.get(name)).is_none_or(|state| state.value.has_unknown_part()) {
                let fix = "if they are one field, keep its stored name with `#[serde(rename)]`";
                self.fail(format!("{subject} renamed field"), grain, &what, fix);
            }
        }
    }

    fn load(&mut self, field: &mut dyn Field, content: &Content) -> Result<Losses, String> {
        let [states, rows, ..] = &mut self.counts;
        let loaded = match (content, field.table()) {
            (Content::State(value), _) => {
                *states += 1;
                rehearsal::of_state(field, value)
            }
            (Content::Row(key, value), Some(table)) => {
                *rows += 1;
                self.table_bytes += key.len() + value.len();
                rehearsal::of_row(table, key, value)
            }
            (Content::End { row_count }, Some(table)) => {
                return table.fits_size(*row_count, take(&mut self.table_bytes)).map(|()| Losses::default());
            }
            (Content::Row(..) | Content::End { .. }, None) => {
                return Err("this build declares a plain state".into());
            }
        };
        // The message of a panic may quote the value.
        loaded
            .map_err(|why| if field.slot().is_secret() { "a secret value does not load".into() } else { why })
    }

    fn topic(&mut self, Value { grain, name, content, .. }: &Value) {
        let (Content::State(value) | Content::Row(_, value)) = content else { return };
        if let Err([topic, why]) = self.build.topics.check_stored(&grain.key, name, value, &mut self.report) {
            let fix = "keep the topic and its type until retention has removed them";
            self.fail(format!("topic {topic} messages"), grain, &why, fix);
        }
    }

    fn fail(&mut self, subject: String, grain: &GrainId, why: &str, fix: &str) {
        let mut key = (subject, fix.to_owned());
        if self.failures.len() >= SUBJECTS && !self.failures.contains_key(&key) {
            key = ("further stored data".into(), "mend the other findings, and check again".into());
        }
        self.failures.entry(key).or_insert_with(|| (0, format!("{grain}: {why}"))).0 += 1;
    }
}
