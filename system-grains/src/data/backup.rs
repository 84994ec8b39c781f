//! Exports from a store that no cluster runs on, such as a backup. It only reads, so no grain runs (H7).

use std::{collections::BTreeSet, sync::Arc};

use millet_core::{GrainType, Key, KeyKind, Service as _, store::StateStore};

use crate::{
    data::{
        error::DataError,
        export::export,
        stores::{DEFAULT, Stores},
        work::export::export_work,
    },
    reminders::PageService,
};

/// A copy of a cluster's store `default`.
pub struct Backup {
    /// Only its reads without a token are used.
    pub store: Arc<dyn StateStore>,
    /// The id of the cluster that has written it.
    pub cluster: String,
    /// The types that it may have data of.
    pub types: Vec<GrainType>,
}

/// Counts what an export of a backup has.
#[derive(Default, Debug)]
pub struct ExportedBackup {
    /// States and tables.
    pub state_count: u64,
    /// Rows of tables.
    pub row_count: u64,
    /// Reminders.
    pub reminder_count: u64,
    /// Messages.
    pub message_count: u64,
    /// The named grains of which nothing is stored.
    pub missing: BTreeSet<String>,
}

/// A type, or one of its grains.
type Subject = (GrainType, Option<Key>);

impl Backup {
    /// Writes a whole export file of the `named` types and `TYPE/KEY`s, or else of everything.
    ///
    /// Cancel safety: only reads.
    pub async fn export<E: From<DataError>>(
        &self,
        named: &[String],
        mut write: impl AsyncFnMut(&str) -> Result<(), E>,
    ) -> Result<ExportedBackup, E> {
        let (stores, subjects) =
            (Stores::new(vec![(DEFAULT.into(), self.store.clone())]), self.subjects(named)?);
        let mut sum = ExportedBackup {
            missing: subjects.iter().filter_map(grain_name).collect(),
            ..Default::default()
        };
        write("{\"export\":\"begin\"}\n").await?;
        for subject @ (ty, key) in subjects.iter().filter(|(ty, _)| ty.as_str() != PageService::NAME) {
            let mut next = Some(String::new());
            while let Some(token) = next {
                let part = export(&stores, ty, key.as_ref(), &token).await?;
                write(&part.lines).await?;
                sum.note_found(Some(subject), part.state_count);
                sum.state_count += part.state_count;
                sum.row_count += part.row_count;
                next = Some(part.token).filter(|token| !token.is_empty());
            }
        }
        for subject in if named.is_empty() { vec![None] } else { subjects.iter().map(Some).collect() } {
            let mut next = Some(String::new());
            while let Some(token) = next {
                let part = export_work(&stores, subject.cloned(), &self.cluster, &token).await?;
                write(&part.lines).await?;
                sum.note_found(subject, part.reminder_count + part.message_count);
                sum.reminder_count += part.reminder_count;
                sum.message_count += part.message_count;
                next = Some(part.token).filter(|token| !token.is_empty());
            }
        }
        write("{\"export\":\"end\"}\n").await?;
        Ok(sum)
    }

    fn subjects(&self, named: &[String]) -> Result<BTreeSet<Subject>, DataError> {
        let whole =
            self.types.iter().filter(|ty| named.is_empty() || named.iter().any(|name| name == ty.as_str()));
        let mut subjects = BTreeSet::from_iter(whole.map(|ty| (ty.clone(), None)));
        for name in named {
            let (ty, key) = name.split_once('/').unwrap_or((name, ""));
            let ty = self.types.iter().find(|known| known.as_str() == ty).ok_or_else(|| {
                let known = Vec::from_iter(self.types.iter().map(GrainType::as_str)).join(", ");
                DataError::Invalid(format!(
                    "the backup has no type {ty:?}; write TYPE or TYPE/KEY with one of: {known}"
                ))
            })?;
            if !subjects.contains(&(ty.clone(), None)) {
                // A database does not know its types' kinds of key, so digits are looked up as both.
                let text = Key::text(key).map_err(|why| DataError::Invalid(format!("{name:?}: {why}")))?;
                let keys = Key::parse(KeyKind::Int, key).into_iter().chain([text]);
                subjects.extend(keys.map(|key| (ty.clone(), Some(key))));
            }
        }
        Ok(subjects)
    }
}

impl ExportedBackup {
    fn note_found(&mut self, subject: Option<&Subject>, count: u64) {
        if let Some(name) = subject.filter(|_| count > 0).and_then(grain_name) {
            self.missing.remove(&name);
        }
    }
}

fn grain_name((ty, key): &Subject) -> Option<String> {
    Some(format!("{ty}/{}", key.as_ref()?))
}
