//! Compares methods: calls between two builds, stored calls and answers, and the calls of deployed clients.

use super::values::Flow;
use crate::manifest::{
    Absent, Field, Grain, Manifest, Method, Report,
    Severity::{Breaking, Note},
    Shape,
    Stage::{Back, Clients, Forward},
    misfit::{Match, Misfit, misfits},
};

impl Report {
    pub(super) fn methods(&mut self, ty: &str, old: &Grain, new: &Grain, build: &Manifest) {
        if old.protobuf != new.protobuf {
            let effect = "one build encodes its calls as protobuf and the other as MessagePack, so they fail";
            return self.add(
                (Breaking, Forward),
                &format!("{ty} encoding"),
                effect,
                "keep the kind of interface",
            );
        }
        let reaches_old_hosts = (old.versions.0..=old.versions.1).contains(&new.versions.1);
        for (name, was) in &old.methods {
            let subject = &format!("{ty} method {name}");
            let Some(is) = new.methods.get(name) else {
                let effect = "this build lacks it: calls fail, and its messages and reminders do not run";
                let fix = format!(
                    "put `#[formerly({name})]` on a renamed method; keep any other until nothing calls it"
                );
                self.add((Breaking, Forward), subject, effect, &fix);
                self.closed(subject, &was.open_to, &Default::default());
                continue;
            };
            if new.protobuf {
                self.request_message(subject, was, is, reaches_old_hosts);
            } else {
                self.parameters(subject, was, is, reaches_old_hosts);
            }
            if reaches_old_hosts {
                self.stripped_fields(subject, was, is, build);
            }
            self.answers(subject, was, is);
            if old.terms.and(new.terms).is_some() {
                self.request_names(subject, was, is);
                self.transaction(subject, was.transaction, is.transaction);
            }
            self.closed(subject, &was.open_to, &is.open_to);
        }
    }

    fn request_message(&mut self, subject: &str, was: &Method, is: &Method, reaches_old_hosts: bool) {
        let message = |method: &Method, denies_unknown| Shape::Struct {
            fields: method.arguments.clone(),
            denies_unknown,
        };
        let subject = &format!("{subject} request");
        self.argument(subject, &message(was, false), &message(is, false), reaches_old_hosts);
        if is_open(was) {
            self.values((Flow::Request, Clients), subject, &message(was, true), &message(is, true));
        }
    }

    fn argument(&mut self, subject: &str, was: &Shape, is: &Shape, reaches_old_hosts: bool) {
        self.values((Flow::Request, Forward), subject, was, is);
        if reaches_old_hosts {
            self.values((Flow::Request, Back), subject, is, was);
        }
    }

    fn parameters(&mut self, subject: &str, was: &Method, is: &Method, reaches_old_hosts: bool) {
        let added = Vec::from_iter(is.arguments.iter().filter(|(name, _)| parameter(was, name).is_none()));
        let mut is_renamed = false;
        for (name, old) in &was.arguments {
            let at = &format!("{subject}({name})");
            match (parameter(is, name), added.iter().max_by_key(|(_, new)| new.shape == old.shape)) {
                (Some(new), _) => {
                    self.argument(at, &old.shape, &new.shape, reaches_old_hosts);
                    if is_open(was) {
                        self.values((Flow::Request, Clients), at, &old.shape, &new.shape);
                    }
                }
                (None, Some((new, _))) => {
                    is_renamed = true;
                    let effect = format!(
                        "a call that has `{name}` and lacks `{new}` does not run, nor does a stored one"
                    );
                    self.add((Breaking, Forward), at, &effect, &format!("write `#[formerly({name})] {new}`"));
                }
                (None, None) if old.absent == Absent::Default => {
                    self.add(
                        (Note, Back),
                        at,
                        "old nodes run this build's calls with its default",
                        "keep it, unused",
                    );
                }
                (None, None) => {
                    self.add((Note, Back), at, "old nodes refuse calls without it", "keep it, unused")
                }
            }
            for lost in
                old.aliases.iter().chain([name]).filter(|name| is_open(was) && parameter(is, name).is_none())
            {
                let fix = format!("keep it as `_{lost}`, or name it in `#[formerly(…)]`");
                self.add(
                    (Breaking, Clients),
                    &format!("{subject}({lost})"),
                    "a call that has it is refused",
                    &fix,
                );
            }
        }
        for (name, new) in added.into_iter().filter(|_| !is_renamed) {
            let (at, fix) = (&format!("{subject}({name})"), "make it an `Option`");
            if new.absent != Absent::Default {
                self.add(
                    (Note, Forward),
                    at,
                    "the old build's calls fail without it, and stored ones are parked",
                    fix,
                );
            }
            if is_open(was) && !matches!(new.shape, Shape::Option(_)) {
                self.add((Breaking, Clients), at, "a call that lacks it is refused", fix);
            }
            if reaches_old_hosts {
                let fix = "if it must not be skipped, raise `.versions(…)`";
                self.add((Note, Back), at, "old nodes run this build's calls without it", fix);
            }
        }
    }

    /// An old node keeps the unknown fields of what it loads, but not those of what it is given.
    fn stripped_fields(&mut self, subject: &str, was: &Method, is: &Method, build: &Manifest) {
        let states = || build.types.values().flat_map(|ty| ty.states.values());
        for (name, new) in &is.arguments {
            let Some(old) = parameter(was, name) else { continue };
            for (path, misfit) in
                misfits(&format!("{subject}({name})"), &new.shape, &old.shape, Match::ByNumber)
            {
                if matches!(misfit, Misfit::Skipped { of } if states().any(|state| state.value.contains(of)))
                {
                    let effect =
                        "it belongs to a stored struct, and an old node that gets this call does not read it";
                    let fix = "raise `.versions(…)`, so that only new nodes get the call; or accept it, and fill the \
                               field only after the rollout";
                    self.add((Breaking, Back), &path, effect, fix);
                }
            }
        }
    }

    /// A stored answer is found by what names its request.
    fn request_names(&mut self, subject: &str, was: &Method, is: &Method) {
        let subject = &format!("{subject} once");
        let is_same = match (&was.once_by, &is.once_by) {
            (Some(old), Some(new)) => match (parameter(was, old), parameter(is, old), parameter(is, new)) {
                (Some(old), Some(heir), Some(new)) => {
                    std::ptr::eq(heir, new) && gives_same_ids(&old.shape, &new.shape)
                }
                _ => old == new,
            },
            (old, new) => old == new,
        };
        if was.once && is.once && !is_same {
            let [old, new] = [was, is].map(|method| match &method.once_by {
                Some(name) => format!("`{name}`"),
                None => "the caller's id".into(),
            });
            let new = if old == new { "a value of another type" } else { new.as_str() };
            let effect = format!(
                "its requests were named by {old}, and now by {new}: the retry of one that the other build has answered \
                 runs again"
            );
            self.add(
                (Breaking, Forward),
                subject,
                &effect,
                "keep the attribute and its parameter, or add a second method",
            );
        } else if is.once && !was.once {
            let effect = "callers now retry it, and the old build runs each retry again";
            let fix =
                "add a second method; or accept it, and deploy callers that retry only after the rollout";
            self.add((Breaking, Back), subject, effect, fix);
        }
    }

    fn answers(&mut self, subject: &str, was: &Method, is: &Method) {
        if was.once && !is.once {
            let effect = "the retry of a request that the old build has answered runs again";
            self.add((Breaking, Forward), &format!("{subject} once"), effect, "keep `#[once]`");
        }
        if was.stream != is.stream {
            let effect = "it is a stream in only one of the builds, so the other's callers fail";
            let kind = if is_open(was) { (Breaking, Clients) } else { (Note, Forward) };
            return self.add(kind, &format!("{subject} result"), effect, "add a second method");
        }
        let errors = was.error.as_ref().zip(is.error.as_ref()).map(|shapes| ("error", shapes));
        for (part, (old, new)) in [("result", (&was.result, &is.result))].into_iter().chain(errors) {
            let subject = &format!("{subject} {part}");
            self.both_ways(if was.once { Flow::StoredAnswer } else { Flow::Answer }, subject, old, new);
            if is_open(was) {
                self.values((Flow::Answer, Clients), subject, new, old);
            }
        }
    }
}

/// As the name of a request, an integer is its digits and a text its bytes.
fn gives_same_ids(old: &Shape, new: &Shape) -> bool {
    let is_plain = |shape: &Shape| {
        shape.integer().is_some() || matches!(shape, Shape::Text | Shape::Bytes | Shape::Char)
    };
    old == new || (is_plain(old) && is_plain(new))
}

fn is_open(method: &Method) -> bool {
    !method.open_to.is_empty()
}

/// The parameter that an argument of this name reaches. Leading underscores do not count.
fn parameter<'a>(method: &'a Method, name: &str) -> Option<&'a Field> {
    let is_like = |other: &String| other.trim_start_matches('_') == name.trim_start_matches('_');
    let like = method.arguments.iter().find(|(own, field)| is_like(own) || field.aliases.iter().any(is_like));
    method.arguments.get(name).or(like.map(|(_, field)| field))
}
