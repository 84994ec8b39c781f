//! `milletctl job start`: reads the list from a file or a query, has all of it checked, and then stores it part by part.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use clap::Args;
use millet_core::limits;
use millet_proto::admin::{Job, JobState, JobTarget, StartJobRequest};
use tonic::Code;

use super::link::Jobs;
use crate::{
    exit::{Exit, Trouble},
    index_keys::Keys,
    input,
    progress::Progress,
    text::{clean, count, span},
    write::{Confirmation, Once},
};

/// The grains of one request.
const PART_GRAINS: usize = 1000;
/// The keys and arguments of one request.
const PART_BYTES: usize = 256 * 1024;

/// What to call, and how fast.
#[derive(Args)]
pub struct Start {
    /// A name of your choice. A job of this id never runs twice.
    pub(super) id: String,
    /// The full name of the type.
    #[arg(value_name = "TYPE")]
    of: String,
    /// Any method that takes `&mut self`.
    method: String,
    /// The arguments: a JSON object, @FILE, or - for standard input.
    #[arg(value_name = "JSON", default_value = "", hide_default_value = true)]
    arguments: String,
    /// Calls every grain of the type that has a stored state.
    #[arg(long, required_unless_present_any = ["list", "index"], conflicts_with_all = ["list", "index"])]
    all: bool,
    /// Calls these grains. Each line is KEY, TYPE/KEY, or {"key":KEY,"args":JSON}.
    #[arg(long, value_name = "FILE")]
    list: Option<PathBuf>,
    /// Calls each grain once that this index has now, under the keys that the next flags choose.
    #[arg(long, value_name = "NAME", conflicts_with = "list")]
    index: Option<String>,
    #[command(flatten)]
    keys: Keys,
    /// At most so many calls a second, up to 10000.
    #[arg(long, value_name = "N", default_value_t = 100)]
    rate: u32,
    /// The job pauses when more calls have failed.
    #[arg(long, value_name = "N", default_value_t = 100)]
    max_failures: u64,
    /// Waits for its end, as `job wait` does.
    #[arg(long)]
    pub(super) wait: bool,
    /// Only checks method, keys and arguments, and counts the grains.
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl Start {
    /// Returns the requests that store the job, after a node has checked them all.
    pub(super) async fn check(&self, jobs: &mut Jobs<'_>) -> Result<Vec<StartJobRequest>, Trouble> {
        let targets = match (&self.index, &self.list) {
            (Some(index), _) => self.query(jobs, index).await?,
            (None, _) if self.keys != Keys::default() => {
                let what = "keys and --version choose among the entries of an index";
                return Err(Trouble::usage(what, "name it with --index, instead of --all or --list"));
            }
            (None, Some(path)) => read_list(path, &self.of)?,
            (None, None) => Vec::new(),
        };
        let mut whole = StartJobRequest {
            id: self.id.clone(),
            r#type: self.of.clone(),
            method: self.method.clone(),
            arguments_json: input::json(&self.arguments, limits::API_MESSAGE_BYTES)?.into(),
            all: self.all,
            total: targets.len() as u64,
            rate: self.rate,
            max_failures: self.max_failures,
            operation_id: Once::default().id(jobs.session)?,
            ..Default::default()
        };
        if self.all {
            jobs.stored(&self.of, &mut |_| whole.total += 1).await?;
        }
        let (parts, mut progress) = (cut(whole, targets), Progress::begin());
        for part in &parts {
            progress.show(&format!("checked {} of {}", part.offset, part.total));
            let ask = StartJobRequest { dry_run: true, ..part.clone() };
            jobs.ask(async |jobs| jobs.start_job(ask.clone()).await)
                .await
                .map_err(|status| jobs.unread(&status))?;
        }
        Ok(parts)
    }

    /// A query finds other grains later, often because of the job's own calls. A job keeps its first list.
    async fn query(&self, jobs: &mut Jobs<'_>, index: &str) -> Result<Vec<JobTarget>, Trouble> {
        let keys = jobs.found(self.keys.request(&self.of, index)).await?;
        match jobs.find(&self.id).await? {
            Some(job) if job.total != keys.len() as u64 => Err(other_list(&job)),
            _ if keys.is_empty() => {
                let next = "no job was started; see milletctl index query";
                Err(Trouble::new(Exit::NotFound, "the query finds no grain", next))
            }
            _ => Ok(keys.into_iter().map(|key| JobTarget { key, ..Default::default() }).collect()),
        }
    }

    /// What follows the word "call".
    pub(super) fn plan(&self, total: u64) -> String {
        let time = span(total * 1000 / u64::from(self.rate.max(1)));
        clean(&format!("{} on {} of {}, in about {time}", self.method, count(total, "grain"), self.of))
    }

    pub(super) async fn store(&self, jobs: &mut Jobs<'_>, parts: &[StartJobRequest]) -> Result<Job, Trouble> {
        self.confirmation.ask(&Once::default(), &format!("Call {}", self.plan(parts[0].total)))?;
        let (mut job, mut progress) = (None, Progress::begin());
        for part in parts {
            progress.show(&format!("stored {} of {}", part.offset, part.total));
            let answer = jobs.ask(async |jobs| jobs.start_job(part.clone()).await).await;
            if self.index.is_some() && answer.as_ref().is_err_and(|status| status.code() == Code::Aborted) {
                return Err(other_list(&jobs.get(&self.id).await?));
            }
            job = answer.map_err(|status| jobs.unwritten(&status))?.job;
        }
        Ok(job.unwrap_or_default())
    }
}

/// The refusal of a query's list for a job that exists.
fn other_list(job: &Job) -> Trouble {
    let what =
        format!("the job {} exists, with another list or call; this command has called nobody", job.id);
    let next = match job.state() {
        JobState::Loading => {
            "its list was never stored whole, so it has called nobody either; choose a new id".into()
        }
        _ => format!("it keeps the grains of its first start: see milletctl job status {}", job.id),
    };
    Trouble::new(Exit::Conflict, what, next)
}

/// One request at least.
fn cut(whole: StartJobRequest, targets: Vec<JobTarget>) -> Vec<StartJobRequest> {
    let (mut parts, mut part, mut bytes) = (Vec::new(), whole.clone(), 0);
    for (offset, target) in (0..).zip(targets) {
        if part.targets.len() == PART_GRAINS || bytes > PART_BYTES {
            parts.push(part);
            (part, bytes) = (StartJobRequest { offset, ..whole.clone() }, 0);
        }
        bytes += target.key.len() + target.arguments_json.len();
        part.targets.push(target);
    }
    parts.push(part);
    parts
}

fn read_list(path: &Path, ty: &str) -> Result<Vec<JobTarget>, Trouble> {
    let (mut targets, mut lines) = (Vec::new(), BTreeMap::new());
    for (number, line) in input::list(path)? {
        let next = r#"write each grain once, as KEY, TYPE/KEY, or {"key":KEY,"args":JSON}"#;
        let bad = |why| Trouble::usage(format!("line {number}: {why}"), next).at(path.display().to_string());
        let target = target(&line, ty).map_err(bad)?;
        if let Some(earlier) = lines.insert(target.key.clone(), number) {
            return Err(bad(format!("line {earlier} has this grain already")));
        }
        targets.push(target);
    }
    Ok(targets)
}

/// It refuses what may be a mistake, because a call makes its grain.
fn target(line: &str, ty: &str) -> Result<JobTarget, String> {
    let mut target = JobTarget::default();
    if !line.starts_with('{') {
        let (named, key) = line.split_once('/').unwrap_or((ty, line));
        return match (named == ty, key.trim() == key && !key.starts_with('"')) {
            (true, true) => Ok(JobTarget { key: key.into(), ..target }),
            (false, _) => Err(format!("the job's type is {ty}, not {named:.128}")),
            (true, false) => Err("the key has quotes or blanks around it".into()),
        };
    }
    for (name, json) in
        millet_codec::json::members(line).map_err(|e| e.to_string().replacen("line 1 ", "", 1))?
    {
        match name.as_str() {
            "key" if json.bytes().all(|byte| byte.is_ascii_digit()) => target.key = json.into(),
            "key" => target.key = serde_json::from_str(json).map_err(|_| "the key is no text")?,
            "args" => target.arguments_json = json.into(),
            _ => return Err(format!("the field {name:.64} does not belong here")),
        }
    }
    if target.key.is_empty() { Err("the key is missing".into()) } else { Ok(target) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_is_cut_into_parts_that_know_their_place() {
        let parts = cut(StartJobRequest::default(), vec![JobTarget::default(); 2001]);
        let sizes = parts.iter().map(|part| (part.offset, part.targets.len()));
        assert_eq!(Vec::from_iter(sizes), [(0, 1000), (1000, 1000), (2000, 1)]);
    }

    #[test]
    fn a_line_that_may_mean_another_grain_or_other_arguments_is_refused() {
        assert_eq!(target("a.B/x/y", "a.B").unwrap().key, "x/y");
        for line in
            ["a.C/x", "ann ", r#""ann""#, r#"{"key":"ann","arg":{}}"#, r#"{"args":{}}"#, r#"{"key":1.5}"#]
        {
            assert!(target(line, "a.B").is_err(), "{line}");
        }
    }
}
