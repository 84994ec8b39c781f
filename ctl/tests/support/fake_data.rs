//! The canned answers about stored data and the database; see `fake`.

use std::sync::atomic::{AtomicU64, Ordering};

use millet_proto::admin::{data_service_server::DataService, store_service_server::StoreService, *};
use tonic::{Request, Status, async_trait};

use super::fake::{Answer, Fake, ok, write};

const URL: &str = "postgres://millet@db/game";

fn inn(key: &str) -> GrainName {
    GrainName { r#type: "inn".into(), key: key.into() }
}

/// A key and the next token: two answers, so that a command has to go on.
fn page(token: &str) -> (&'static str, String) {
    if token.is_empty() { ("3", "M3".into()) } else { ("7", String::new()) }
}

#[async_trait]
impl DataService for Fake {
    async fn list_stored(&self, ask: Request<ListStoredRequest>) -> Answer<ListStoredResponse> {
        if ask.get_ref().r#type == "old" {
            let released = "/millet.admin.v1.DataService/ListStored is no method of the admin listener";
            return Err(Status::unimplemented(released));
        }
        let (key, next_token) = page(&ask.into_inner().page.unwrap_or_default().token);
        let grains = vec![StoredGrain { name: Some(inn(key)), states: vec!["guests".into(), "till".into()] }];
        ok(ListStoredResponse { grains, next_token, skipped_stores: Vec::new() })
    }

    async fn export_data(&self, ask: Request<ExportDataRequest>) -> Answer<ExportDataResponse> {
        if ask.get_ref().r#type == "shop" {
            return ok(ExportDataResponse {
                lines: include_str!("answers.jsonl").into(),
                ..Default::default()
            });
        }
        let (key, next_token) = page(&ask.get_ref().token);
        let if_odd = |text: String| Vec::from_iter((ask.get_ref().r#type == "odd").then_some(text));
        let lines = format!("{{\"type\":\"inn\",\"key\":\"{key}\",\"state\":\"till\",\"value\":5}}\n");
        let (changed_tables, skipped_stores) = (if_odd(format!("inn/{key} guests")), if_odd("cold".into()));
        ok(ExportDataResponse { lines, next_token, states: 1, rows: 0, changed_tables, skipped_stores })
    }

    /// Takes one grain.
    async fn import_data(&self, ask: Request<ImportDataRequest>) -> Answer<ImportDataResponse> {
        let ask = ask.into_inner();
        if ask.unread && !ask.dry_run {
            return Err(Status::unavailable("the connection was lost"));
        }
        let (key, next_token) = page(&ask.token);
        let kept = Vec::from_iter((key == "7" && !ask.overwrite).then(|| inn(key)));
        let taken_bytes =
            ask.lines.find("\n{\"type\":\"inn\",\"key\":\"7").unwrap_or(ask.lines.len() - 1) as u64 + 1;
        ok(ImportDataResponse {
            taken_bytes,
            next_token,
            written: kept.is_empty().into(),
            unchanged: 0,
            kept,
            ..Default::default()
        })
    }

    async fn replace_grain(&self, ask: Request<ReplaceGrainRequest>) -> Answer<ReplaceGrainResponse> {
        let (old, new) = (Some("\"\u{9b}2J\"".into()), Some("5".into()));
        let differences = vec![
            Difference { state: "till".into(), old, new, ..Default::default() },
            Difference { state: "pin".into(), secret: true, ..Default::default() },
        ];
        ok(ReplaceGrainResponse {
            name: ask.into_inner().name,
            differences,
            omitted: 2,
            not_rewound: vec!["bills".into()],
        })
    }

    async fn rename_type(&self, ask: Request<RenameTypeRequest>) -> Answer<RenameTypeResponse> {
        if !ask.get_ref().remove.is_empty() && ask.get_ref().revision != 7 {
            return Err(Status::failed_precondition("this is not the revision of the check"));
        }
        ok(RenameTypeResponse { revision: 7, ..Default::default() })
    }

    async fn export_work(&self, ask: Request<ExportWorkRequest>) -> Answer<ExportWorkResponse> {
        let ExportWorkRequest { r#type, operation_id, .. } = ask.into_inner();
        let lines = match r#type.as_str() {
            "old" => return Err(Status::unimplemented("")),
            // Each read finds something else.
            "odd" => format!("{operation_id}\n"),
            _ => "{\"type\":\"inn\",\"key\":\"7\",\"reminder\":\"rent\",\"value\":{},\"origin\":\"c\"}\n"
                .into(),
        };
        ok(ExportWorkResponse { lines, reminders: 1, ..Default::default() })
    }

    async fn import_work(&self, ask: Request<ImportWorkRequest>) -> Answer<ImportWorkResponse> {
        let (pass, ImportWorkRequest { lines, rerun, .. }) = (ask.get_ref().pass(), ask.into_inner());
        let (taken_bytes, written) = (lines.len() as u64, lines.split_whitespace().count() as u64);
        // In this rerun the work runs between its check and its store.
        let (written, finished) =
            if rerun == 9 && pass == ImportPass::Store { (0, written) } else { (written, 0) };
        ok(ImportWorkResponse { taken_bytes, written, finished, ..Default::default() })
    }

    async fn erase_grain(&self, ask: Request<EraseGrainRequest>) -> Answer<EraseGrainResponse> {
        let EraseGrainRequest { name, options } = ask.into_inner();
        ok(EraseGrainResponse { result: write(&name.unwrap_or_default().key, options)? })
    }
}

/// Counts the steps of moves. Each move fails once, goes on, and ends.
#[derive(Default)]
pub(super) struct FakeStore(AtomicU64);

fn progress(phase: StorePhase) -> Option<StoreProgress> {
    Some(StoreProgress { phase: phase.into(), states: 1200, rows: 80, bytes: 12_000_000 })
}

#[async_trait]
impl StoreService for FakeStore {
    async fn get_store_status(&self, _: Request<GetStoreStatusRequest>) -> Answer<GetStoreStatusResponse> {
        let [name, id, owner, subject, text] =
            [URL, "9c1e", "realm-1f3a", "replicas", "none is synchronous"].map(String::from);
        let findings = vec![StoreFinding { subject, verdict: StoreVerdict::Warning.into(), text }];
        let database =
            Some(DatabaseState { name, id, owner, progress: progress(StorePhase::Done), findings });
        let nodes = vec![
            NodeStore { node_name: "n1".into(), database, ..Default::default() },
            NodeStore { node_name: "n2".into(), own_stores: vec!["cold".into()], ..Default::default() },
        ];
        ok(GetStoreStatusResponse {
            nodes,
            disagreements: vec!["no database: n2".into(), "database 9c1e: n1".into()],
        })
    }

    async fn adopt_store(&self, ask: Request<AdoptStoreRequest>) -> Answer<AdoptStoreResponse> {
        let AdoptStoreRequest { owner, options } = ask.into_inner();
        ok(AdoptStoreResponse { result: write(&owner, options)? })
    }

    async fn move_store(&self, ask: Request<MoveStoreRequest>) -> Answer<MoveStoreResponse> {
        let phase = match (!ask.get_ref().dry_run).then(|| self.0.fetch_add(1, Ordering::Relaxed) % 3) {
            None => StorePhase::Waiting,
            Some(0) => return Err(Status::unavailable("the database is starting up")),
            Some(1) => StorePhase::Moving,
            Some(_) => StorePhase::Done,
        };
        ok(MoveStoreResponse { database: URL.into(), progress: progress(phase) })
    }
}
