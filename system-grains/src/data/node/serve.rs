//! Answers a request for a grain's data. It looks first, so that a request with nothing to write ends no activation.

use bytes::Bytes;
use millet_core::{ErrorKind, PlatformError};
use millet_directory::NodeCall;
use millet_runtime::data::{self, HostedGrain};

use super::{
    check::{Declarations, check},
    history,
    jobs::{HeldGrain, due, order},
    replace::{image_of, replace},
    requests::Request,
};
use crate::data::{
    erase::spare_tasks,
    error::DataError,
    expiry::{self, Expiry},
    import::{
        piece::{ImportOptions, Outcome, Piece},
        plan::Plan,
    },
    stores::{DEFAULT, Stores},
    system,
    work::{
        self,
        grain::Entry,
        verdict::{Pass, WorkCounts, WorkOptions},
    },
};

pub(super) async fn answer(grain: HostedGrain, request: Bytes) -> Result<Bytes, ErrorKind> {
    let stores = Stores::new(data::stores(&grain.node));
    if request.is_empty() {
        return expire(&grain, &stores).await.map(|()| Bytes::new()).map_err(|error| error.into_parts().0);
    }
    Ok(match NodeCall::decode(&request)? {
        Request::Names => NodeCall::encode(&super::names::declared(&grain.node, &grain.id)),
        Request::Erase => {
            NodeCall::encode(&match spare_tasks(&stores, (&grain.id, None), Expiry::FINAL).await {
                Ok(()) => order(&grain, HeldGrain::erase).await?,
                Err(error) => Err(error),
            })
        }
        Request::History(query) => Box::pin(history::answer(&grain, &stores, query)).await?,
        Request::ImportWork(entries, options) => {
            let looked = work_without_token(&grain, &stores, &entries, options).await;
            NodeCall::encode(&match looked.transpose() {
                Some(counts) => counts,
                None => order(&grain, move |held| held.import_work(entries, options)).await?,
            })
        }
        Request::Replace(lines, options) => {
            NodeCall::encode(&match image_of(&grain, &stores, &lines, options) {
                Ok(image) if options.dry_run => replace(&grain, &stores, None, image, options).await,
                Ok(image) => order(&grain, move |held| held.replace(image, options)).await?,
                Err(error) => Err(error),
            })
        }
        Request::ForgetRefusal { refusal, dry_run } => {
            let is_stored = refusal.removal(&stores, &grain.id, None).await.map(|plan| plan.is_some());
            NodeCall::encode(&match is_stored {
                Ok(true) if !dry_run => order(&grain, move |held| held.forget_refusal(refusal)).await?,
                looked => looked,
            })
        }
        Request::Import(piece, options) => {
            let looked = outcome_without_writing(&grain, &stores, &piece, options).await;
            NodeCall::encode(&match looked.transpose() {
                Some(outcome) => outcome,
                None => order(&grain, move |held| held.import(piece, options)).await?,
            })
        }
    })
}

/// After an error the reminder calls again.
async fn expire(grain: &HostedGrain, stores: &Stores) -> Result<(), PlatformError> {
    let stored = stores.named(DEFAULT)?.look(&grain.id, expiry::NAME).await.map_err(DataError::from)?;
    // Without a time it goes on as well: the running turn may be about to store one.
    if let Some(expiry) = due(&stored, &grain.node)? {
        spare_tasks(stores, (&grain.id, None), expiry).await?;
    }
    Ok(order(grain, HeldGrain::expire).await??)
}

/// `None` if the piece needs the grain's token.
async fn outcome_without_writing(
    grain: &HostedGrain,
    stores: &Stores,
    piece: &Piece,
    options: ImportOptions,
) -> Result<Option<Outcome>, DataError> {
    check(grain, stores, piece, options.unread)?;
    // An active grain may have changes that the store lacks.
    if options.overwrite && !options.dry_run {
        return Ok(None);
    }
    let mut plan = Plan::new(stores, &grain.id, None, piece, options).await?;
    if plan.overwritten().next().is_some() && grain.id.ty.as_str() != system::COUNTERS {
        let stays = Declarations::of(grain, stores)?.stays;
        plan.outcome.rewound =
            plan.overwritten().filter(|place| stays.contains(place)).map(ToString::to_string).collect();
    }
    Ok((options.dry_run || plan.entries().count() == 0).then_some(plan.outcome))
}

/// `None` if the lines need the grain's token.
async fn work_without_token(
    grain: &HostedGrain,
    stores: &Stores,
    entries: &[Entry],
    options: WorkOptions,
) -> Result<Option<WorkCounts>, DataError> {
    let piece =
        work::grain::Piece { out: &grain.node, store: &**stores.named(DEFAULT)?, grain: &grain.id, entries };
    if options.pass == Pass::Start {
        return piece.start().await.map(|()| Some(WorkCounts::default()));
    }
    piece.check()?;
    let plan = piece.plan(None, options).await?;
    Ok((options.pass == Pass::Check || plan.is_empty()).then_some(plan.counts))
}
