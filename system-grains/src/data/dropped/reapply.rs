//! Changes a restored state, on which no cluster runs yet, by what the dropped log held (A4).

use std::{collections::BTreeSet, ops::Bound, sync::Arc};

use bytes::Bytes;
use millet_core::{
    GrainId, GrainType, Key, sabotage,
    store::{
        self, Change, Commit, INBOX_SLOT, Outgoing, Part, RowRange, Scan, StateStore, StoreError,
        TableHeader, Token,
    },
};
use millet_edge::bans::Ban;
use millet_runtime::commit::inbox::Message;
use serde::Serialize;

use super::{COUNTERS, Dropped, GM, SEQUENCES, ban_in};
use crate::{
    counters::BUCKETS,
    data::{
        erase::spare_tasks,
        error::DataError,
        expiry::{self, Expiry},
        stores::{DEFAULT, Held, Stores},
    },
    reminders::export::{self, LAST_ERA, ROOTS, STATE, StoredPage},
};

/// Each sequence skips so many ids beyond the last that is known. The cluster may have given out more in the seconds
/// that never reached the archive.
const SKIPPED_IDS: u64 = 1_000_000;
/// The rows of one commit.
const ROWS: usize = 1_000;

/// What a restore has done about the dropped log, and what it leaves to the operator.
#[derive(Default, Debug, Serialize)]
pub struct Reapplied {
    /// The grains that are erased again.
    pub erased: Vec<String>,
    /// The users whom the kit erases again when the cluster starts.
    pub erased_users: Vec<String>,
    /// The erased grains and users that are back, each with the reason.
    pub not_erased: Vec<(String, String)>,
    /// The users and addresses whose bans are lost.
    pub bans: Vec<(String, Ban)>,
    /// The receipts that are lost, each with its grain.
    pub receipts: Vec<(String, String)>,
}

/// The restored state.
struct Target {
    store: Arc<dyn StateStore>,
    token: Token,
}

impl Dropped {
    /// `token` is above all that `store` has seen, and `types` are those of its cluster. The erased grains and types
    /// `brought_back` stay as they were at the restored time.
    ///
    /// Cancel safety: the state must be thrown away.
    pub async fn reapply(
        self,
        (store, token): (Arc<dyn StateStore>, Token),
        types: &[GrainType],
        brought_back: &[String],
        now_ms: u64,
    ) -> Result<Reapplied, DataError> {
        let (target, mut done) = (Target { store, token }, Reapplied::default());
        for (user, ban) in &self.user_bans {
            let restored = target.store.look(user, "session").await?.value;
            if restored.and_then(|record| ban_in(&record).ok()?).as_ref() != Some(ban) {
                done.bans.push((user.key.to_string(), ban.clone()));
            }
        }
        done.bans.extend(self.address_bans.clone());
        done.bans.retain(|(_, ban)| ban.holds_at(now_ms));
        done.receipts =
            self.receipts.iter().map(|(grain, receipt)| (grain.to_string(), receipt.clone())).collect();

        let erased = self.erase(&target, (types, brought_back), &mut done).await?;
        done.not_erased.extend(self.erased_elsewhere.clone());
        for (grain, last) in &self.expiries {
            target.put_off_expiry(grain, *last).await?;
        }
        for user in &self.users {
            match target.order_erasure(user, now_ms).await {
                Ok(()) => done.erased_users.push(user.clone()),
                Err(DataError::Refused(why)) => done.not_erased.push((user.clone(), why)),
                Err(error) => return Err(error),
            }
        }
        if types.contains(&export::page(ROOTS.start).ty) {
            target.renew_reminders(&erased).await?;
        }
        for bucket in 0..BUCKETS {
            let bucket = GrainId::new(grain_type(COUNTERS), bucket);
            target.skip_ids(&bucket, self.sequences.get(&bucket).into_iter().flatten()).await?;
        }
        Ok(done)
    }

    /// Returns the grains that it has erased.
    async fn erase(
        &self,
        target: &Target,
        (types, brought_back): (&[GrainType], &[String]),
        done: &mut Reapplied,
    ) -> Result<BTreeSet<GrainId>, DataError> {
        sabotage!(A4, return Ok(BTreeSet::new()));
        let (stores, mut erased) =
            (Stores::new(vec![(DEFAULT.into(), target.store.clone())]), BTreeSet::new());
        for (grain, &has_asked) in &self.erased {
            let ty = grain.ty.as_str();
            // Millet's and the kit's grains erase themselves when their work ends, as a guild without members does. The
            // kit's erasure of a user needs that user's grains as they were.
            let is_kits = ty.starts_with("kit.");
            if has_asked && (is_kits || ty.starts_with("millet."))
                || is_kits && self.users.contains(&grain.key.to_string())
            {
                continue;
            }
            let refusal = match brought_back.iter().any(|name| name == ty || *name == grain.to_string()) {
                true => Err(DataError::Refused("it is brought back".into())),
                false => spare_tasks(&stores, (grain, None), Expiry::FINAL).await,
            };
            match refusal {
                Ok(()) => {
                    store::erase(&*target.store, grain, None, target.token).await?;
                    let renamed = "its type did not exist yet; if that was renamed, erase it by its old name";
                    match types.contains(&grain.ty) {
                        true => done.erased.push(grain.to_string()),
                        false => done.not_erased.push((grain.to_string(), renamed.into())),
                    }
                    erased.insert(grain.clone());
                }
                Err(DataError::Refused(why)) => done.not_erased.push((grain.to_string(), why)),
                Err(error) => return Err(error),
            }
        }
        Ok(erased)
    }
}

impl Target {
    /// Opens a state, and commits the part that `change` makes of a save of `value`.
    async fn write(
        &self,
        (grain, slot): (&GrainId, &str),
        value: Change,
        change: impl FnOnce(Part) -> Part,
    ) -> Result<(), StoreError> {
        let version = self.store.open(grain, slot, self.token).await?.version;
        let write = Held { grain, shard: None, token: self.token }.write(slot, version);
        self.store.commit(Commit::new(vec![change(Part::new(write, value))])?).await
    }

    /// An expiry that was later cancelled or renewed must not erase its grain when the cluster starts. Its reminder finds the
    /// new time, or none.
    async fn put_off_expiry(&self, grain: &GrainId, last: Option<Expiry>) -> Result<(), DataError> {
        let restored = Expiry::of(&self.store.look(grain, expiry::NAME).await?)?;
        if restored.is_some_and(|old| old != Expiry::FINAL && last.is_none_or(|new| new.at_ms > old.at_ms)) {
            let stored = self.store.open(grain, expiry::NAME, self.token).await?;
            expiry::write(&*self.store, Held { grain, shard: None, token: self.token }, stored, last).await?;
        }
        Ok(())
    }

    /// Leaves a message that makes the kit erase a user, with a new record in its audit log.
    async fn order_erasure(&self, user: &str, now_ms: u64) -> Result<(), DataError> {
        #[derive(Serialize)]
        struct By {
            operator: &'static str,
            reason: &'static str,
        }
        #[derive(Serialize)]
        struct Arguments<'a> {
            by: By,
            user: &'a str,
        }
        let by = By { operator: "restore", reason: "the user was erased after the restored time" };
        let arguments = millet_codec::calls::encode_named(&Arguments { by, user }, "erase")
            .map_err(|error| DataError::Refused(error.to_string()))?;
        let (gm, from) = (GrainId::new(grain_type(GM), 0), GrainId::new(grain_type("millet.Restore"), 0));
        let mut message = Message::new(from, "erase", arguments, now_ms);
        message.request = xxhash_rust::xxh3::xxh3_128_with_seed(user.as_bytes(), now_ms);
        message.has_ids_by_callee = true;
        let sent = vec![Outgoing { to: gm.clone(), due_ms: 0, body: message.encode() }];
        match self.write((&gm, INBOX_SLOT), Change::Clear, |part| part.with_sent(sent)).await {
            Err(StoreError::Full(why)) => Err(DataError::Refused(why)),
            written => Ok(written?),
        }
    }

    /// Removes the reminders of erased grains. All pages begin a new era, so that no new reminder gets the series, and
    /// with it the effect keys, of a dropped one (R14).
    async fn renew_reminders(&self, erased: &BTreeSet<GrainId>) -> Result<(), DataError> {
        let mut era = 1;
        for root in ROOTS {
            if let Some(state) = self.store.look(&export::page(root), STATE).await?.value {
                let page =
                    StoredPage::decode(root, &state, &Default::default()).map_err(DataError::Invalid)?;
                era = (page.era.unwrap_or(0) + 1).min(LAST_ERA).max(era);
            }
        }
        let renew = async |page: &GrainId, state: Option<Bytes>| {
            let state = export::restored(state.as_deref(), era, |grain| erased.contains(grain));
            let state = Change::Save(state.map_err(DataError::Invalid)?);
            Ok::<_, DataError>(self.write((page, STATE), state, |part| part).await?)
        };
        for root in ROOTS.map(export::page) {
            renew(&root, self.store.look(&root, STATE).await?.value).await?;
        }
        let mut scan = Scan::all(&export::page(ROOTS.start).ty, STATE);
        scan.from = Bound::Included(Key::Int(ROOTS.end));
        loop {
            let page = self.store.scan(scan.clone()).await?;
            for found in page.items {
                scan.from = Bound::Excluded(found.key.clone());
                if let Some(state) = found.stored.value {
                    renew(&GrainId::new(scan.ty.clone(), found.key), Some(state)).await?;
                }
            }
            if !page.has_more {
                return Ok(());
            }
        }
    }

    /// Sets the sequences of one bucket above what is restored and what was `dropped`.
    async fn skip_ids(
        &self,
        bucket: &GrainId,
        dropped: impl Iterator<Item = (&Bytes, &u64)>,
    ) -> Result<(), DataError> {
        let mut free = std::collections::BTreeMap::from_iter(dropped.map(|(key, free)| (key.clone(), *free)));
        let mut range = RowRange::all(bucket, SEQUENCES);
        loop {
            let page = self.store.rows(range.clone()).await?.rows;
            for (key, value) in page.items {
                let stored = serde_json::from_slice(&value)
                    .map_err(|error| DataError::Invalid(format!("a sequence of {bucket}: {error}")))?;
                range.skip_past(&key);
                let known = free.entry(key).or_default();
                *known = u64::max(*known, stored);
            }
            if !page.has_more {
                break;
            }
        }
        let header = Change::Save(TableHeader::Rows(free.len() as u64).encode());
        let row =
            |(key, free): (Bytes, u64)| (key, Some(free.saturating_add(SKIPPED_IDS).to_string().into()));
        for rows in Vec::from_iter(free.into_iter().map(row)).chunks(ROWS) {
            self.write((bucket, SEQUENCES), header.clone(), |part| part.with_rows(rows.into())).await?;
        }
        Ok(())
    }
}

fn grain_type(name: &str) -> GrainType {
    GrainType::new(name).expect("these names are valid")
}
