//! Connections to where commands go (`place`), and how long an answer may take.

use std::{future::Future, time::Duration};

use millet_client::{BadAddress, Client, Options, Tls, is_loopback};
use millet_proto::{
    admin::{
        client_service_client::ClientServiceClient, cluster_service_client::ClusterServiceClient,
        data_service_client::DataServiceClient, grain_service_client::GrainServiceClient,
        history_service_client::HistoryServiceClient, inbox_service_client::InboxServiceClient,
        index_service_client::IndexServiceClient, manifest_service_client::ManifestServiceClient,
        node_service_client::NodeServiceClient, placement_service_client::PlacementServiceClient,
        reminder_service_client::ReminderServiceClient, store_service_client::StoreServiceClient,
        task_service_client::TaskServiceClient,
    },
    wire::members_client::MembersClient,
};
use tonic::{
    Request, Response, Status,
    metadata::AsciiMetadataValue,
    service::{Interceptor, interceptor::InterceptedService},
    transport::{Channel, Endpoint},
};

use crate::{
    exit::{Exit, Trouble},
    global::Global,
    input,
    output::Form,
    place::{AUTHORITY, Place, Places},
};

/// A node that takes longer to be connected to is passed over.
const CONNECT: Duration = Duration::from_secs(3);
/// For the answer to a question: a node asks all others, and gives up on each much earlier.
pub const READ: Duration = Duration::from_secs(10);
/// After so much silence a request without a deadline pings its node, and waits as long for the answer.
const PING: Duration = Duration::from_secs(30);
/// A list of 10,000 grains takes 3 MB; the state of one grain may be 8.
const ANSWER_BYTES: usize = 32 * 1024 * 1024;

/// Where to ask, and how to answer.
pub struct Session {
    /// Admin listeners, separated by commas.
    pub admin: String,
    /// API listeners, likewise.
    pub endpoint: String,
    pub form: Form,
    places: Places,
}

/// A connection to an admin listener, which shows the token with every call.
pub type Link = InterceptedService<Channel, Show>;

/// Shows the token, where there is one.
#[derive(Clone)]
pub struct Show(Option<AsciiMetadataValue>);

impl Interceptor for Show {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(shown) = &self.0 {
            request.metadata_mut().insert("authorization", shown.clone());
        }
        Ok(request)
    }
}

impl Session {
    /// For what was typed and set.
    pub fn new(global: &Global, form: Form) -> Result<Self, Trouble> {
        Ok(Self::of(Places::choose(global)?, form))
    }

    /// For commands that ask nobody.
    pub fn unconnected(form: Form) -> Self {
        Self::of(Places::unasked(), form)
    }

    fn of(places: Places, form: Form) -> Self {
        let (admin, endpoint) = (places.admin.addresses.clone(), places.endpoint.addresses.clone());
        Self { admin, endpoint, form, places }
    }

    /// A client of the API listeners.
    pub fn client(&self) -> Result<Client, BadAddress> {
        let mut options = Options::default();
        let Place { addresses, authority, token, .. } = &self.places.endpoint;
        (options.authority, options.token) = (authority.clone(), token.clone());
        Client::with(addresses.split(',').map(str::trim).filter(|addr| !addr.is_empty()), &options)
    }

    /// A connection to the first admin listener that answers.
    pub(crate) async fn channel(&self) -> Result<Link, Trouble> {
        self.connect(&self.admin, |endpoint| endpoint).await
    }

    /// The same among `chosen`, which are some of the admin listeners.
    async fn connect(&self, chosen: &str, configure: fn(Endpoint) -> Endpoint) -> Result<Link, Trouble> {
        const NEXT: &str =
            "name admin listeners of nodes (node.admin_listen) with --admin, MILLET_ADMIN or a context";
        let Place { addresses, authority, token, .. } = &self.places.admin;
        let tls = authority.as_deref().map(Tls::new).transpose();
        let tls = tls.map_err(|what| Trouble::usage(what, "name a file of certificates with --ca"))?;
        let show = self.show()?;
        input::addresses(addresses).map_err(|what| Trouble::usage(what, NEXT))?;
        let mut tried = Vec::new();
        for addr in input::each(chosen) {
            let bad =
                |e: &dyn std::fmt::Display| Trouble::usage(format!("{addr:?} is no address: {e}"), NEXT);
            let endpoint = Endpoint::from_shared(format!("http://{addr}")).map_err(|e| bad(&e))?;
            if token.is_some() && tls.is_none() && !endpoint.uri().host().is_some_and(is_loopback) {
                let exposed = BadAddress::Exposed { address: addr.to_owned() };
                return Err(self.explain(Trouble::usage(exposed.to_string(), AUTHORITY).at(addr)));
            }
            let endpoint = configure(endpoint).tcp_nodelay(true).connect_timeout(CONNECT);
            let connected = match &tls {
                Some(tls) => tls.connect(&endpoint).await,
                None => endpoint.connect().await,
            };
            match connected {
                Ok(channel) => return Ok(InterceptedService::new(channel, show)),
                Err(e) => tried.push(format!("{addr}: {}", innermost(&e))),
            }
        }
        let what = format!("no node can be reached ({})", tried.join("; "));
        Err(self.explain(Trouble::new(Exit::Unreachable, what, NEXT).at(chosen)))
    }

    /// Adds what a context has and was not shown, where that may be what is missing.
    fn explain(&self, trouble: Trouble) -> Trouble {
        self.places.admin.explain(trouble)
    }

    /// The same for calls.
    pub fn explain_call(&self, trouble: Trouble) -> Trouble {
        self.places.endpoint.explain(trouble)
    }

    fn show(&self) -> Result<Show, Trouble> {
        let Some(token) = &self.places.admin.token else { return Ok(Show(None)) };
        let Ok(mut value) = AsciiMetadataValue::try_from(format!("Bearer {}", token.expose()).into_bytes())
        else {
            return Err(Trouble::usage(BadAddress::Token.to_string(), "name another file with --token-file"));
        };
        value.set_sensitive(true);
        Ok(Show(Some(value)))
    }

    pub(crate) async fn cluster(&self) -> Result<ClusterServiceClient<Link>, Trouble> {
        Ok(ClusterServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn nodes(&self) -> Result<NodeServiceClient<Link>, Trouble> {
        Ok(NodeServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn grains(&self) -> Result<GrainServiceClient<Link>, Trouble> {
        Ok(GrainServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn clients(&self) -> Result<ClientServiceClient<Link>, Trouble> {
        Ok(ClientServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn reminders(&self) -> Result<ReminderServiceClient<Link>, Trouble> {
        Ok(ReminderServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn history(&self) -> Result<HistoryServiceClient<Link>, Trouble> {
        Ok(HistoryServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn tasks(&self) -> Result<TaskServiceClient<Link>, Trouble> {
        Ok(TaskServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn indexes(&self) -> Result<IndexServiceClient<Link>, Trouble> {
        Ok(IndexServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn manifests(&self) -> Result<ManifestServiceClient<Link>, Trouble> {
        Ok(ManifestServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn inboxes(&self) -> Result<InboxServiceClient<Link>, Trouble> {
        Ok(InboxServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn data(&self) -> Result<DataServiceClient<Link>, Trouble> {
        Ok(DataServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn store(&self) -> Result<StoreServiceClient<Link>, Trouble> {
        Ok(StoreServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn placement(&self) -> Result<PlacementServiceClient<Link>, Trouble> {
        Ok(PlacementServiceClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    pub(crate) async fn members(&self) -> Result<MembersClient<Link>, Trouble> {
        Ok(MembersClient::new(self.channel().await?).max_decoding_message_size(ANSWER_BYTES))
    }

    /// One of the admin listeners, for a request without a deadline. It fails if the member freezes or vanishes.
    pub(crate) async fn member_at(&self, addr: &str) -> Result<MembersClient<Link>, Trouble> {
        let pinged = |endpoint: Endpoint| {
            endpoint.http2_keep_alive_interval(PING).keep_alive_timeout(PING).keep_alive_while_idle(true)
        };
        Ok(MembersClient::new(self.connect(addr, pinged).await?).max_decoding_message_size(ANSWER_BYTES))
    }

    /// The answer to a question, or what its absence means.
    pub(crate) async fn read<T>(
        &self,
        answer: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Trouble> {
        match tokio::time::timeout(READ, answer).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(self.explain(Trouble::of_read(&status, &self.admin))),
            Err(_) => {
                let status = Status::deadline_exceeded(format!("no answer within {} s", READ.as_secs()));
                Err(Trouble::of_read(&status, &self.admin))
            }
        }
    }
}

fn innermost(error: &dyn std::error::Error) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
