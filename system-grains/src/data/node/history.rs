//! Answers a query about a grain's history on a host of its type, which knows what is secret and what never goes back.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use millet_core::{ErrorKind, store::Version};
use millet_directory::NodeCall;
use millet_runtime::{
    commit::{
        fields::{field::Field, loading::load_into},
        history::SLOT,
    },
    data::HostedGrain,
};

use super::{check::Declarations, jobs::order};
use crate::data::{
    difference::{Changed, Differences, describe},
    error::DataError,
    history::{
        Filter, Found, PastValues, Point, RestoreOptions, Restored, Timeline, entries::History, find::find,
        past::Past, query::Query,
    },
    replace::{Image, Replacement, Wanted},
    stores::{DEFAULT, Held, Place, Stores},
};

pub(super) async fn answer(grain: &HostedGrain, stores: &Stores, query: Query) -> Result<Bytes, ErrorKind> {
    let host = Host { grain, stores };
    Ok(match query {
        Query::List { filter, token, limit } => NodeCall::encode(&host.list(&filter, &token, limit).await),
        Query::Find { filter, token } => NodeCall::encode(&host.find(&filter, &token).await),
        Query::Show { at, state, token } => NodeCall::encode(&host.show(at, state, &token).await),
        Query::Diff { from, to, state } => NodeCall::encode(&host.diff(from, to, state).await),
        // It looks first, so that bad input ends no activation.
        Query::Restore(at, options) => NodeCall::encode(&match host.restore(None, at, options).await {
            Ok(looked) if !options.dry_run => {
                let restored = order(grain, move |held| async move {
                    let host = Host { grain: &held.grain, stores: &held.recording_restore(&looked.others) };
                    host.restore(Some(held.held()), at, options).await
                });
                restored.await?
            }
            looked => looked,
        }),
    })
}

struct Host<'a> {
    grain: &'a HostedGrain,
    stores: &'a Stores,
}

impl Host<'_> {
    async fn list(&self, filter: &Filter, token: &str, limit: usize) -> Result<Timeline, DataError> {
        match self.grain.history {
            Some(_) => self.history()?.list(&self.states(None)?, filter, token, limit).await,
            None => Ok(Timeline::default()),
        }
    }

    async fn find(&self, filter: &Filter, token: &str) -> Result<Found, DataError> {
        let clock = self.grain.node.clock();
        let began = clock.boottime();
        find(self.history()?, filter, token, || clock.boottime().since(began)).await
    }

    async fn show(&self, at: Point, only: Option<String>, token: &str) -> Result<PastValues, DataError> {
        let states = self.states(only)?;
        Past::read(self.history()?, at).await?.show(&states, token).await
    }

    async fn diff(
        &self,
        from: Point,
        to: Option<Point>,
        only: Option<String>,
    ) -> Result<Differences, DataError> {
        let (shows_all, states) = (only.is_none(), self.states(only)?);
        let past = Past::read(self.history()?, from).await?;
        let hidden = if shows_all { past.changed_except(&states, to) } else { BTreeSet::new() };
        let mut changes = past.changes(states, to).await?;
        let named =
            |name: &String| Changed { place: Place::in_default(name), row: None, old: None, new: None };
        changes.extend(hidden.iter().map(named));
        Ok(describe(&changes, &|place| hidden.contains(&place.name)))
    }

    /// Without `held` it only looks.
    async fn restore(
        &self,
        held: Option<Held<'_>>,
        at: Point,
        options: RestoreOptions,
    ) -> Result<Restored, DataError> {
        let (history, declared) = (self.history()?, Declarations::of(self.grain, self.stores)?);
        let (grain, token) = (history.grain, held.map(|held| held.token));
        let stays = |place: &Place| declared.is_secret(place) || declared.stays.contains(place);
        let [mut kept, states] =
            [true, false].map(|kind| names(declared.places().filter(|place| stays(place) == kind)));
        if let Some(token) = token {
            // A late write of an earlier activation must not arrive after the reads (R3).
            for state in states.iter().map(String::as_str).chain([SLOT]).collect::<Vec<_>>() {
                history.store.open(grain, state, token).await?;
            }
        }
        let past = Past::read(history, at).await?;
        // After a rollback. The build that declares such a state may never let it go back.
        kept.extend(past.changed_except(&names(declared.places()), None));
        let (others, with_receipts, last_change) =
            (past.others(), past.with_receipts(&states, &kept), past.last_change());
        let changes = past.changes(states, None).await?;
        self.check_loads(&changes)?;
        let plan =
            Replacement::plan(self.stores, grain, token, &image_before(changes), &BTreeSet::new()).await?;
        if options.if_change.is_some_and(|wanted| wanted != last_change) {
            return Err(DataError::Refused(format!(
                "the last change of {grain} is {last_change} now; look again, and decide anew"
            )));
        }
        let is_one_sided = !plan.changes.is_empty() && others.len() + with_receipts.len() > 0;
        if is_one_sided && !options.one_sided && !options.dry_run {
            return Err(DataError::Refused(format!(
                "the restore of {grain} would undo only one side of a trade, a send, a reminder, a receipt or a #[once] \
                 method, and could double or lose goods; repair it with a method instead, or add --one-sided; for \
                 receipts, #[once] methods and jobs, --despite-receipts is enough"
            )));
        }
        let differences = describe(&plan.changes, &|_| false);
        if let Some(held) = held {
            plan.write(held).await?;
        }
        Ok(Restored { differences, kept, others, with_receipts, last_change })
    }

    /// Whether this build could load the old values.
    fn check_loads(&self, changes: &[Changed]) -> Result<(), DataError> {
        let mut misfit = None;
        let mut see = |field: &mut dyn Field| {
            let name = field.slot().name;
            for Changed { row, old, .. } in changes.iter().filter(|changed| changed.place.name == name) {
                let loaded = match (row, old, field.table()) {
                    (_, None, _) => Ok(()),
                    (Some(key), Some(json), Some(table)) => table.fits(key, json),
                    (Some(_), Some(_), None) => Err(format!("{name:?} was a table")),
                    (None, Some(json), _) => load_into(field, Version(0), Some(json)),
                };
                misfit = misfit.take().or(loaded.err());
            }
        };
        self.grain.visit(&mut see).map_err(DataError::Refused)?;
        misfit.map_or(Ok(()), |why| {
            Err(DataError::Refused(format!("this build could not load what the grain had: {why}")))
        })
    }

    /// The sorted names of the states that may be shown, or `only` one. Older entries may have one that is secret now.
    fn states(&self, only: Option<String>) -> Result<Vec<String>, DataError> {
        let declared = Declarations::of(self.grain, self.stores)?;
        self.history()?.choose(names(declared.places().filter(|place| !declared.is_secret(place))), only)
    }

    fn history(&self) -> Result<History<'_>, DataError> {
        let HostedGrain { id: grain, node, history, .. } = self.grain;
        let none =
            || DataError::Refused(format!("{} has no history; add `.history(…)` to its options", grain.ty));
        let keep_ms = u64::try_from(history.ok_or_else(none)?.as_millis()).unwrap_or(u64::MAX);
        Ok(History { store: &**self.stores.named(DEFAULT)?, grain, keep_ms, now_ms: node.clock().wall_ms() })
    }
}

fn names<'a>(places: impl Iterator<Item = &'a Place>) -> Vec<String> {
    places.map(|place| place.name.clone()).collect()
}

fn image_before(changes: Vec<Changed>) -> Image {
    let (mut image, mut tables) = (Image::new(), BTreeMap::<_, BTreeMap<_, _>>::new());
    for Changed { place, row, old, .. } in changes {
        match row {
            Some(key) => _ = tables.entry(place).or_default().insert(key, old),
            None => _ = image.insert(place, old.map_or(Wanted::Nothing, Wanted::State)),
        }
    }
    image.extend(tables.into_iter().map(|(place, rows)| (place, Wanted::Rows(rows))));
    image
}
