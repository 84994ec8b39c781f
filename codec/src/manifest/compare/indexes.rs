//! Compares the indexes of two builds (K3). Stored entries stay for as long as an index keeps its name, version and state.

use crate::manifest::{
    Grain, Index, Manifest, Report,
    Severity::{Breaking, Note, Unjudged},
    Stage::{Back, Forward},
};

impl Report {
    /// Also a new type can bring the first index.
    pub(super) fn first_index(&mut self, old: &Manifest, new: &Manifest) {
        let has_index = |build: &Manifest| build.types.values().any(|ty| !ty.indexes.is_empty());
        if has_index(new) && !has_index(old) {
            let effect = "with the first index in the built-in store, the metadata members can no longer be rolled back \
                          to Millet 0.1.2";
            self.add(
                (Note, Back),
                "indexes",
                effect,
                "upgrade Millet in one deploy, and add the index in a later one",
            );
        }
    }

    pub(super) fn indexes(&mut self, ty: &str, old: &Grain, new: &Grain) {
        for (name, is) in &new.indexes {
            let subject = &format!("{ty} index {name}");
            let was =
                old.indexes.get(name).filter(|was| (was.version, &was.state) == (is.version, &is.state));
            match was {
                Some(was) => self.kept_index(subject, was, is),
                None => {
                    let effect = "it is new, or has another version or state: its queries are refused until it is filled";
                    let fix = format!("wait for `milletctl index list {ty} --wait` before callers need it");
                    self.add((Note, Forward), subject, effect, &fix);
                }
            }
            if is.unique && !was.is_some_and(|was| was.unique) {
                let effect = "keys that several grains have already stay, and the old build stores keys without this \
                              index's claims";
                let fix = "after the rollout, look for repeated keys with `milletctl index query`";
                self.add((Unjudged, Forward), &format!("{subject} unique"), effect, fix);
            }
        }
        for (name, was) in old.indexes.iter().filter(|(name, _)| !new.indexes.contains_key(*name)) {
            let (severity, effect) = match new.states.get(&was.state).is_some_and(|state| state.secret) {
                true => (
                    Breaking,
                    "its state becomes secret, and operators can still query its entries for a day",
                ),
                false => (
                    Note,
                    "this build lacks it: its entries stay for a day, and a later rollback fills it again",
                ),
            };
            let fix = format!(
                "after the rollout, `milletctl index drop {ty} {name} --version {}` removes them at once",
                was.version
            );
            self.add((severity, Forward), &format!("{ty} index {name}"), effect, &fix);
        }
    }

    /// Both builds write and read the same entries.
    fn kept_index(&mut self, subject: &str, was: &Index, is: &Index) {
        let raise = &format!("raise its `version` to {}", u64::from(is.version) + 1);
        for (part, was, is) in [("key", &was.key, &is.key), ("projection", &was.shown, &is.shown)] {
            let subject = &format!("{subject} {part}");
            if was != is {
                let effect =
                    "it has another type, and the stored entries keep the old one: queries fail or are wrong";
                self.add((Breaking, Forward), subject, effect, raise);
            } else if is.has_unknown_part() {
                let fix = format!("if the type has changed, {raise}");
                self.add((Unjudged, Forward), subject, "its type does not show whole", &fix);
            }
        }
        if was.code != is.code && (&was.key, &was.shown) == (&is.key, &is.shown) {
            let effect = "the text of its functions has changed and its version has not, so the stored entries stay as \
                          they are";
            let fix = format!("if any value now gives other keys or another projection, {raise}");
            self.add((Unjudged, Forward), &format!("{subject} function"), effect, &fix);
        }
        if was.unique && !is.unique {
            let effect =
                "this build stores keys without a claim, so the old build may find a key at several grains";
            self.add(
                (Note, Back),
                &format!("{subject} unique"),
                effect,
                "repeat keys only when you will not roll back",
            );
        }
    }
}
