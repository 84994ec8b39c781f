//! Compares two builds, for the way forward and the way back (D1). Types, states and topics are here; `methods` has
//! calls and clients, `indexes` has those, `terms` has retentions and options, and `values` says what a misfit of two
//! shapes means.

mod indexes;
mod methods;
mod terms;
#[cfg(test)]
mod tests;
mod values;

use std::collections::BTreeSet;

use values::Flow;

use crate::manifest::{
    Grain, Manifest, ManifestError, Report, Routing,
    Severity::{Breaking, Note, Refused, Unjudged},
    Stage::{Back, Clients, Forward},
    State, Topic, is_system,
};

/// What breaks if `new` is rolled out over `old`, and if it is rolled back.
///
/// # Errors
/// [`ManifestError::OtherGame`].
pub fn compare(old: &Manifest, new: &Manifest) -> Result<Report, ManifestError> {
    check_same_game(old.types.keys(), new)?;
    let mut report = Report::accepting(&new.accepted);
    for (name, was) in &old.types {
        let Some(is) = new.types.get(name) else {
            report.add_lost_type(name);
            continue;
        };
        report.compare_routing(name, &was.routing, &is.routing);
        report.versions(name, was.versions, is.versions);
        report.states(name, was, is);
        report.tasks(name, was, is);
        report.indexes(name, was, is);
        report.methods(name, was, is, new);
        report.terms(name, was, is);
    }
    report.first_index(old, new);
    old.topics.iter().for_each(|(name, was)| report.topic(name, was, new.topics.get(name)));
    let methods = || old.types.values().flat_map(|ty| ty.methods.values());
    if methods().flat_map(|method| &method.open_to).any(|mark| mark.starts_with("client") || mark == "view") {
        let fix = "compare what `milletctl sdk` generates for both builds";
        report.add(
            (Unjudged, Clients),
            "events",
            "a program does not register the events that it pushes",
            fix,
        );
    }
    report.add_checked(&format!(
        "build {:?} against {:?}: types {}, states and tables {}, methods {}, topics {}",
        new.build,
        old.build,
        old.types.len(),
        old.types.values().map(|ty| ty.states.len()).sum::<usize>(),
        methods().count(),
        old.topics.len()
    ));
    Ok(report)
}

/// Refuses if both sides have grain types of their own, and share none. Any game may have those of the kit.
pub fn check_same_game<'a>(
    old: impl Iterator<Item = &'a String>,
    new: &Manifest,
) -> Result<(), ManifestError> {
    let is_own = |name: &&String| !is_system(name) && !name.starts_with("kit.");
    let old = Vec::from_iter(old.filter(is_own));
    let is_shared = old.iter().any(|name| new.types.contains_key(*name) || new.accepted.contains(*name));
    match (old.first(), new.types.keys().find(is_own)) {
        (Some(old), Some(new)) if !is_shared => {
            Err(ManifestError::OtherGame { old: (*old).clone(), new: new.clone() })
        }
        _ => Ok(()),
    }
}

/// What is also compared with a cluster's own records.
#[doc(hidden)]
impl Report {
    pub fn compare_routing(&mut self, ty: &str, was: &Routing, is: &Routing) {
        const MOVE: &str = "or move the data to a type with a new name";
        if was.key != is.key {
            let effect = format!(
                "its keys are {}, and this build declares {}; no node would host it",
                was.key, is.key
            );
            let fix = format!("keep `key = {}`, {MOVE}", was.key);
            self.add((Refused, Forward), &format!("{ty} key"), &effect, &fix);
        }
        let (thing, effect, fix) = match (was.shards, is.shards) {
            (Some(was), Some(is)) if was != is => (
                "shards",
                format!("it has {was} shards, and this build declares {is}; no node would own them"),
                format!(
                    "keep `sharded({was})`, or run `milletctl stub reshard {ty} --shards {is}` before the rollout"
                ),
            ),
            (Some(was), None) => (
                "ownership",
                format!("it has {was} shards, and this build declares it leased; no node would own them"),
                format!("keep `sharded({was})`, {MOVE}"),
            ),
            (None, Some(is)) => (
                "ownership",
                format!("it is leased, and this build declares {is} shards; no node would host it"),
                format!("remove `sharded({is})`, {MOVE}"),
            ),
            (Some(_), Some(_)) | (None, None) => return,
        };
        self.add((Refused, Forward), &format!("{ty} {thing}"), &effect, &fix);
    }

    pub fn compare_partitions(&mut self, topic: &str, was: u32, is: u32) {
        if was != is {
            let effect = format!(
                "it is stored with {was} partitions, not {is}; this build's messages would be parked"
            );
            let fix = format!("keep `.partitions({was})`, or give the topic a new name");
            self.add((Refused, Forward), &format!("topic {topic} partitions"), &effect, &fix);
        }
    }

    pub fn add_lost_type(&mut self, ty: &str) {
        let effect =
            "this build lacks the type: its data, messages and reminders stay behind, and calls to it fail";
        let fix = format!(
            "keep `name = {ty:?}`, or move its data with `.renamed_from(…)` and `milletctl data rename`"
        );
        self.add((Breaking, Forward), ty, effect, &fix);
    }
}

impl Report {
    fn versions(&mut self, ty: &str, (was_oldest, was): (u32, u32), (oldest, is): (u32, u32)) {
        if !(oldest..=is).contains(&was) {
            let effect =
                "this build does not serve it: the old build's calls, messages and reminders find no host";
            let fix = format!("declare `.versions({}..={})`", oldest.min(was), is.max(was));
            self.add((Breaking, Forward), &format!("{ty} version {was} dropped"), effect, &fix);
        }
        if !(was_oldest..=was).contains(&is) {
            let effect =
                "after a rollback, the messages and reminders of this version find no host, and wait";
            let fix = "accept it, and after a rollback look at `milletctl inbox list` and `milletctl reminder list`";
            self.add((Breaking, Back), &format!("{ty} version {is}"), effect, fix);
        }
    }

    fn states(&mut self, ty: &str, old: &Grain, new: &Grain) {
        if let Some(why) = new.states_unknown.as_ref().or(old.states_unknown.as_ref()) {
            let fix = "mend that, or rely on the dry run";
            return self.add((Unjudged, Forward), &format!("{ty} states"), why, fix);
        }
        for (name, was) in &old.states {
            let kind = was.kind();
            let subject = format!("{ty} {kind} {name}");
            if let Some(is) = new.states.get(name) {
                self.state(&subject, was, is);
                if old.terms.and(new.terms).is_some() && was.versions.1 == is.versions.1 {
                    self.sets(&subject, was, is);
                }
                continue;
            }
            let added = new.states.iter().filter(|(name, _)| !old.states.contains_key(*name));
            let heir = added.max_by_key(|(_, is)| *is == was).map_or("new_name", |(name, _)| name);
            let effect =
                "this build does not declare it: what is stored stays behind, and a renamed one starts empty";
            let fix = format!(
                "if it was renamed, write `#[state({heir:?}, formerly = {name:?})]`; \
                 in a `create` of your own, `c.formerly({name:?}).{kind}({heir:?})`"
            );
            self.add((Breaking, Forward), &subject, effect, &fix);
        }
    }

    fn tasks(&mut self, ty: &str, old: &Grain, new: &Grain) {
        if old.states_unknown.is_some() || new.states_unknown.is_some() {
            return;
        }
        for (name, was) in &old.tasks {
            let subject = &format!("{ty} task {name}");
            let Some(is) = new.tasks.get(name) else {
                let fix = format!(
                    "put `#[formerly({name})]` on a renamed task; keep any other until its starts have ended"
                );
                self.add(
                    (Breaking, Forward),
                    subject,
                    "this build lacks it: its stored starts would wait",
                    &fix,
                );
                continue;
            };
            self.both_ways(Flow::Fixed, subject, &was.arguments, &is.arguments);
            self.both_ways(Flow::Fixed, &format!("{subject} result"), &was.result, &is.result);
        }
        for name in new.tasks.keys().filter(|name| !old.tasks.contains_key(*name)) {
            let (effect, fix) = match old.tasks.is_empty() {
                true => (
                    "after a rollback its starts wait, and their alarms become dead letters",
                    "then run `milletctl inbox retry`",
                ),
                false => ("after a rollback its starts wait", "they go on with a build that has it"),
            };
            self.add((Note, Back), &format!("{ty} task {name}"), effect, fix);
        }
    }

    fn state(&mut self, subject: &str, old: &State, new: &State) {
        if old.store != new.store {
            let effect = format!("it is in the store {:?}, and starts empty in {:?}", old.store, new.store);
            let fix = "keep the store, or move the data by an export and an import";
            self.add((Breaking, Forward), &format!("{subject} store"), &effect, fix);
        }
        match (&old.row_key, &new.row_key) {
            (Some(was), Some(is)) => self.both_ways(Flow::Fixed, &format!("{subject}[key]"), was, is),
            (None, None) => {}
            (Some(_), None) | (None, Some(_)) => {
                let effect =
                    "it is a state in one build and a table in the other; its grains cannot be activated";
                let fix = "declare both, under two names, and move the data in `activate`";
                return self.add((Breaking, Forward), subject, effect, fix);
            }
        }
        let ((was_oldest, was), (oldest, is)) = (old.versions, new.versions);
        if oldest > was_oldest || is < was {
            let lost = if is < was { was } else { was_oldest };
            let effect = "this build does not read it: a grain that is stored in it cannot be activated";
            let fix = "keep its `.upgrade(…)` until a dry run finds no such value";
            self.add((Breaking, Forward), &format!("{subject} version {lost} dropped"), effect, fix);
        }
        if is == was {
            self.both_ways(Flow::Stored, subject, &old.value, &new.value);
            if old.row_key.is_some() {
                self.inherited_fields(subject, &old.value, &new.value);
            }
        } else if is > was {
            let subject = &format!("{subject} version {is}");
            let fix = "run the check against the cluster: its dry run upgrades the stored values";
            self.add((Unjudged, Forward), subject, "an upgrade function reads the older version", fix);
            let (severity, fix) = match new.downgrades && is - was == 1 {
                true => (Note, "store what `downgrade` would lose only when the rollout is over"),
                false => (Breaking, "add `.downgrade(…)`, and raise the version by one in a deploy"),
            };
            self.add(
                (severity, Back),
                subject,
                "the old build cannot activate a grain that is saved in it",
                fix,
            );
        }
    }

    fn topic(&mut self, name: &str, was: &Topic, is: Option<&Topic>) {
        let subject = &format!("topic {name}");
        let Some(is) = is else {
            let effect = "this build lacks it: its messages and subscribers stay behind, and a renamed one starts empty";
            return self.add((Breaking, Forward), subject, effect, &format!("keep `Topic::new({name:?})`"));
        };
        self.compare_partitions(name, was.partitions, is.partitions);
        self.both_ways(Flow::Fixed, subject, &was.message, &is.message);
        if let Some((was, is)) = was.retention.zip(is.retention) {
            self.retention(subject, was, is, ["`.keep_for(…)`", "`.keep_bytes(…)`"]);
        }
        self.closed(subject, &was.open_to, &is.open_to);
        if was.open_to.contains("outside_readers") {
            self.values((Flow::Published, Clients), subject, &is.message, &was.message);
        }
    }

    fn closed(&mut self, subject: &str, was: &BTreeSet<String>, is: &BTreeSet<String>) {
        let is_wider = |mark: &str| mark == "client(any)" && is.contains("client(open)");
        for mark in was.difference(is).filter(|mark| !is_wider(mark)) {
            let effect = format!("it is no longer `{mark}`, so deployed callers are refused");
            self.add((Breaking, Clients), subject, &effect, "keep it as it was while they are in use");
        }
    }
}
