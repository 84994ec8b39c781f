//! Checks a build against a running cluster, through its admin port: its types, its nodes' manifests, and an export.

use std::time::Duration;

use millet_client::{BadAddress, Tls, is_loopback};
use millet_codec::manifest::{ManifestError, Report, Routing, check_same_game, is_system};
use millet_core::{Address, GrainType, KeyKind, Secret, Service as _, address, limits, world::Entropy as _};
use millet_proto::admin::{
    ExportDataRequest, ExportDataResponse, ExportWorkRequest, ExportWorkResponse, Kind, ListKindsRequest,
    ListKindsResponse, ListManifestsRequest, ListManifestsResponse, ListShardsRequest, ListShardsResponse,
};
use millet_system_grains::{data::evidence, topics::outside::PartitionService};
use millet_world::OsEntropy;
use prost_reflect::prost::{Message, Name};
use tonic::{
    Code, Request, Status,
    client::Grpc,
    metadata::AsciiMetadataValue,
    transport::{Channel, Endpoint},
};

use super::{build::Build, dry_run::DryRun};

const CONNECT_WITHIN: Duration = Duration::from_secs(3);
/// As long as the admin port gives a request.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// A request goes to every address so many times, with a pause of a second: enough for a failover.
const ROUNDS: usize = 10;

/// Which cluster to check, and how much of its data.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CheckOptions {
    /// The admin ports of one or more nodes, as `host:port` separated by commas.
    pub admin: String,
    /// The certificates (PEM) of the nodes' authority. With them the connection uses TLS.
    pub authority: Option<Vec<u8>>,
    /// A token with the role `operate`, or `view` if `limit` is 0.
    pub token: Option<Secret>,
    /// The dry run stops after about so many values of each type, and so many stored calls. `None`: it reads all.
    pub limit: Option<u64>,
}

impl CheckOptions {
    /// For all data, in plaintext and without a token.
    pub fn new(admin: impl Into<String>) -> Self {
        Self { admin: admin.into(), ..Self::default() }
    }
}

/// Why a check has no outcome. Nothing was changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// An option or the program's builder is wrong.
    #[error("{0}")]
    Invalid(String),
    /// The cluster cannot be reached, or refuses.
    #[error("the cluster was not checked: {0}")]
    Cluster(String),
    /// The cluster runs another game.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
}

pub(crate) async fn check(build: &Build, options: &CheckOptions) -> Result<Report, CheckError> {
    let mut cluster = Cluster::new(options).map_err(|error| CheckError::Invalid(error.to_string()))?;
    let running = match cluster.ask("ManifestService/ListManifests", ListManifestsRequest {}).await? {
        Some(ListManifestsResponse { manifests, missing }) => (manifests, missing),
        None => (Vec::new(), vec!["the node that was asked runs a release without manifests".into()]),
    };
    let Some(ListKindsResponse { kinds }) =
        cluster.ask("GrainService/ListKinds", ListKindsRequest {}).await?
    else {
        return Err(CheckError::Invalid(format!(
            "{} is no admin port; name a node.admin_listen",
            options.admin
        )));
    };
    check_same_game(kinds.iter().map(|kind| &kind.r#type), build.manifest())?;
    let report = build.compare_running(&running);
    let (run, limit) = (DryRun::new(build, report), options.limit.unwrap_or(u64::MAX));
    let mut check = Check { cluster, build, kinds: &kinds, run, limit };
    for kind in &kinds {
        if kind.r#type == PartitionService::NAME {
            check.values(&kind.r#type).await?;
        } else if !is_system(&kind.r#type) {
            check.routing(kind).await?;
            check.values(&kind.r#type).await?;
        }
    }
    check.calls().await?;
    Ok(check.run.finish())
}

struct Check<'a> {
    cluster: Cluster,
    build: &'a Build,
    kinds: &'a [Kind],
    run: DryRun<'a>,
    limit: u64,
}

impl Check<'_> {
    async fn routing(&mut self, kind: &Kind) -> Result<(), CheckError> {
        let Some(own) = self.build.manifest().types.get(&kind.r#type) else {
            if !kind.nodes.is_empty() {
                self.run.report.add_lost_type(&kind.r#type);
            }
            return Ok(());
        };
        let mut stored = Routing { key: kind.keys.clone(), shards: (kind.shards > 0).then_some(kind.shards) };
        // A cluster also accepts the numbers that the type had before `milletctl stub reshard`.
        if let Some(declared) = own.routing.shards.filter(|shards| kind.shards > 0 && *shards != kind.shards)
        {
            let request = ListShardsRequest { r#type: kind.r#type.clone() };
            let listed: Option<ListShardsResponse> =
                self.cluster.ask("PlacementService/ListShards", request).await?;
            if listed.is_some_and(|listed| listed.former_counts.contains(&declared)) {
                stored.shards = Some(declared);
            }
        }
        self.run.report.compare_routing(&kind.r#type, &stored, &own.routing);
        Ok(())
    }

    async fn values(&mut self, ty: &str) -> Result<(), CheckError> {
        let (subject, mut count) = (&format!("{ty} data"), 0);
        let mut request =
            ExportDataRequest { r#type: ty.into(), operation_id: operation_id(), ..Default::default() };
        while self.has_room(subject, count) {
            let page = self.cluster.ask("DataService/ExportData", request.clone()).await?;
            let Some(ExportDataResponse { lines, next_token, skipped_stores, .. }) =
                self.exported(subject, page)
            else {
                break;
            };
            for store in skipped_stores {
                self.run.skipped(
                    &format!("store {store}"),
                    "it cannot be searched",
                    "check its values yourself",
                );
            }
            let values = self.decode(subject, &lines, evidence::value);
            self.run.values(&values);
            (count, request.token) = (count + values.len() as u64, next_token);
            if request.token.is_empty() {
                break;
            }
        }
        Ok(())
    }

    async fn calls(&mut self) -> Result<(), CheckError> {
        let (subject, mut count) = ("messages and reminders", 0);
        let mut request = ExportWorkRequest { operation_id: operation_id(), ..Default::default() };
        while self.has_room(subject, count) {
            let page = self.cluster.ask("DataService/ExportWork", request.clone()).await?;
            let Some(ExportWorkResponse { lines, next_token, .. }) = self.exported(subject, page) else {
                break;
            };
            let calls = self.decode(subject, &lines, evidence::call);
            (count, request.token) = (count + calls.len() as u64, next_token);
            calls.into_iter().flatten().for_each(|call| self.run.call(call));
            if request.token.is_empty() {
                break;
            }
        }
        Ok(())
    }

    fn has_room(&mut self, subject: &str, count: u64) -> bool {
        if count >= self.limit {
            self.run.skipped(
                subject,
                &format!("the dry run has stopped after {count}"),
                "check without a limit",
            );
        }
        count < self.limit
    }

    fn exported<T>(&mut self, subject: &str, page: Option<T>) -> Option<T> {
        if page.is_none() {
            self.run.skipped(
                subject,
                "a node's release cannot export that",
                "upgrade Millet first, in a deploy of its own",
            );
        }
        page
    }

    fn decode<T>(&mut self, subject: &str, lines: &str, read: evidence::Read<T>) -> Vec<T> {
        let keys = |ty: &GrainType| {
            let kind = self.kinds.iter().find(|kind| kind.r#type == ty.as_str());
            // A message can wait for a type that only the new build has.
            kind.map(|kind| if kind.keys == "int" { KeyKind::Int } else { KeyKind::Text })
                .or_else(|| Some(self.build.program.types.get(ty.as_str())?.service.keys))
        };
        let (good, bad): (Vec<_>, Vec<_>) =
            lines.lines().map(|line| read(line, &keys)).partition(Result::is_ok);
        if let Some(Err(why)) = bad.first() {
            self.run.skipped(
                subject,
                &format!("a line of the export was not read: {why}"),
                "see `milletctl data export`",
            );
        }
        good.into_iter().flatten().collect()
    }
}

/// The requests of one export share a record in the audit.
fn operation_id() -> String {
    format!("check-{:016x}", OsEntropy::default().next_u64())
}

/// Connections to admin ports, the one that has answered last in front.
struct Cluster {
    channels: Vec<(String, Channel)>,
    bearer: Option<AsciiMetadataValue>,
}

impl Cluster {
    fn new(CheckOptions { admin, authority, token, .. }: &CheckOptions) -> Result<Self, BadAddress> {
        let tls = authority.as_deref().map(Tls::new).transpose().map_err(BadAddress::Authority)?;
        let channel = |address: &str| {
            let (node, malformed) = (address::without_scheme(address), |why| BadAddress::Malformed {
                address: address.into(),
                why,
            });
            Address::parse(node).map_err(|error| malformed(error.why()))?;
            let endpoint =
                Endpoint::from_shared(format!("http://{node}")).map_err(|e| malformed(e.to_string()))?;
            let endpoint = endpoint.connect_timeout(CONNECT_WITHIN);
            match &tls {
                Some(tls) => Ok((node.into(), tls.lazy(&endpoint))),
                None if address.starts_with("https:") => {
                    Err(malformed("needs the nodes' authority, for TLS".into()))
                }
                None if token.is_some() && !endpoint.uri().host().is_some_and(is_loopback) => {
                    Err(BadAddress::Exposed { address: address.into() })
                }
                None => Ok((node.into(), endpoint.connect_lazy())),
            }
        };
        let bearer = token
            .as_ref()
            .map(|token| AsciiMetadataValue::try_from(format!("Bearer {}", token.expose()).into_bytes()));
        let mut bearer = bearer.transpose().map_err(|_| BadAddress::Token)?;
        bearer.iter_mut().for_each(|bearer| bearer.set_sensitive(true));
        Ok(Self { channels: admin.split(',').map(str::trim).map(channel).collect::<Result<_, _>>()?, bearer })
    }

    /// `None` if the cluster's release lacks the method.
    async fn ask<Q, A>(&mut self, method: &str, request: Q) -> Result<Option<A>, CheckError>
    where
        Q: Message + Clone + 'static,
        A: Message + Name + Default + 'static,
    {
        let mut tries_left = ROUNDS * self.channels.len();
        loop {
            let answer = tokio::time::timeout(ANSWER_WITHIN, self.ask_first(method, request.clone())).await;
            let status = match answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")))
            {
                Ok(answer) => return Ok(Some(answer)),
                Err(status) => status,
            };
            tries_left -= 1;
            match status.code() {
                Code::Unimplemented => return Ok(None),
                Code::Unavailable | Code::Unknown | Code::Cancelled | Code::ResourceExhausted
                    if tries_left > 0 => {}
                _ => {
                    let why = status.message().replace(char::is_control, " ");
                    return Err(CheckError::Cluster(format!("{}: {why}", self.channels[0].0)));
                }
            }
            self.channels.rotate_left(1);
            if tries_left.is_multiple_of(self.channels.len()) {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    }

    async fn ask_first<Q, A>(&self, method: &str, request: Q) -> Result<A, Status>
    where
        Q: Message + 'static,
        A: Message + Name + Default + 'static,
    {
        let mut grpc =
            Grpc::new(self.channels[0].1.clone()).max_decoding_message_size(8 * limits::STATE_BYTES);
        grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let mut request = Request::new(request);
        if let Some(bearer) = &self.bearer {
            request.metadata_mut().insert("authorization", bearer.clone());
        }
        let path = format!("/millet.admin.v1.{method}").parse().expect("the name of a method is a path");
        Ok(grpc.unary(request, path, millet_proto::codec::Bounded::default()).await?.into_inner())
    }
}
