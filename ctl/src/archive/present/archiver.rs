//! `milletctl archive run`: gives the archiver its members, and serves its metrics.

use std::{cell::RefCell, collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};

use futures::{StreamExt as _, future::LocalBoxFuture};
use http_body_util::Full;
use hyper::{Request, Response, StatusCode, body::Bytes, header, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use millet_archive::{Archiver, Backup, Bucket, Figures, Members, Recipients, Settings};
use millet_proto::wire::{BackupRequest, LogPiece, ReadLogRequest, members_client::MembersClient};
use tokio::{net::TcpListener, task::JoinSet};
use tonic::Status;

use super::trouble;
use crate::{
    archive::command::Run,
    exit::{Exit, Trouble, one_line},
    input,
    output::tell,
    session::{Link, Session},
    store,
};

/// Further scrapes at one time are closed.
const SCRAPES: usize = 16;
/// The longest life of a scrape's connection.
const SCRAPE_TIME: Duration = Duration::from_secs(10);

/// Returns only why it cannot go on.
pub(super) async fn run(run: &Run, session: &Session) -> Trouble {
    let Err(trouble) = archive(run, session).await;
    trouble
}

async fn archive(run: &Run, session: &Session) -> Result<Infallible, Trouble> {
    let (url, figures) = (&run.place.url, Arc::<Figures>::default());
    let refused = |error| trouble::of(&error, url);
    let (bucket, recipients) =
        (Bucket::open(url).map_err(refused)?, Recipients::parse(&run.recipient).map_err(refused)?);
    input::addresses(&session.admin).map_err(|what| Trouble::usage(what, "name all members with --admin"))?;
    let mut serving = JoinSet::new();
    if let Some(address) = &run.metrics_listen {
        let taken = |e: std::io::Error| {
            Trouble::usage(e.to_string(), "name a free HOST:PORT with --metrics-listen").at(address)
        };
        serving.spawn(serve(TcpListener::bind(address).await.map_err(taken)?, figures.clone()));
    }
    for store in store::outside_backups(session).await {
        tell(&one_line(&format!(
            "warning: the archive does not hold the state in {store}: use that store's own recovery"
        )));
    }
    let addresses = input::each(&session.admin).map(String::from).collect();
    let members = &Listeners { session, addresses, clients: RefCell::default() };
    let settings = Settings { url: url.clone(), recipients, keep: run.keep, base_every: run.base_every };
    let archiver = Archiver { members, bucket, settings, figures, say: &|line| tell(&one_line(line)) };
    Err(trouble::of(&archiver.run().await, &session.admin))
}

/// The members' admin listeners.
struct Listeners<'a> {
    session: &'a Session,
    addresses: Vec<String>,
    /// Each connects again by itself.
    clients: RefCell<BTreeMap<String, MembersClient<Link>>>,
}

impl Listeners<'_> {
    async fn connect(&self, address: &str) -> Result<MembersClient<Link>, Status> {
        self.session.member_at(address).await.map_err(|trouble| match trouble.exit {
            // No retry mends a wrong certificate or token.
            Exit::Usage => Status::unauthenticated(trouble.what),
            _ => Status::unavailable(trouble.what),
        })
    }
}

impl Members for Listeners<'_> {
    fn addresses(&self) -> &[String] {
        &self.addresses
    }

    fn read_log<'a>(
        &'a self,
        address: &'a str,
        request: ReadLogRequest,
    ) -> LocalBoxFuture<'a, Result<LogPiece, Status>> {
        Box::pin(async move {
            let known = self.clients.borrow().get(address).cloned();
            let mut client = if let Some(client) = known { client } else { self.connect(address).await? };
            self.clients.borrow_mut().entry(address.to_owned()).or_insert_with(|| client.clone());
            Ok(client.read_log(request).await?.into_inner())
        })
    }

    /// On a connection of its own, so that a slow upload does not hold up the log.
    fn backup<'a>(&'a self, address: &'a str, cluster: String) -> LocalBoxFuture<'a, Result<Backup, Status>> {
        Box::pin(async move {
            Ok(self
                .connect(address)
                .await?
                .backup(BackupRequest { cluster })
                .await?
                .into_inner()
                .boxed_local())
        })
    }
}

async fn serve(listener: TcpListener, figures: Arc<Figures>) {
    let mut scrapes = JoinSet::new();
    loop {
        let Ok((socket, _)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(500)).await;
            continue;
        };
        while scrapes.try_join_next().is_some() {}
        let figures = figures.clone();
        let answer =
            service_fn(move |request| std::future::ready(Ok::<_, Infallible>(metrics(&request, &figures))));
        if scrapes.len() < SCRAPES {
            let connection =
                http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(socket), answer);
            scrapes.spawn(tokio::time::timeout(SCRAPE_TIME, connection));
        }
    }
}

fn metrics<B>(request: &Request<B>, figures: &Figures) -> Response<Full<Bytes>> {
    let is_found = request.uri().path() == "/metrics";
    let mut response = Response::new(if is_found { figures.text() } else { "try /metrics\n".into() }.into());
    *response.status_mut() = if is_found { StatusCode::OK } else { StatusCode::NOT_FOUND };
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, header::HeaderValue::from_static("text/plain; version=0.0.4"));
    response
}
