//! The step that asks the model, and its HTTP client. To use a real model, change `Model::ask`.

use std::{io, net::SocketAddr, time::Duration};

use anyhow::{Result, ensure};
use axum::body::{Body, BodyDataStream};
use futures::{FutureExt as _, TryStreamExt as _, future::BoxFuture};
use hyper::{Request, client::conn::http1};
use hyper_util::rt::TokioIo;
use millet::tasks::{Step, StepError};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::Instant,
};

/// Each report is a commit, so a quick model does not get one for every word.
const REPORT_EVERY: Duration = Duration::from_millis(200);
/// Well below the 256 KiB that a step's result may have, also if JSON escapes every byte.
const ANSWER_BYTES: usize = 32 * 1024;

/// One attempt to get the answer. The text so far is the task's progress.
pub async fn write_answer(step: &Step, question: &str) -> Result<String, StepError> {
    let (model, key) = (step.resource::<Model>()?, step.effect_key().to_string());
    let mut pieces = model.ask(question, &key).await.map_err(StepError::retry)?;
    let (mut bytes, mut next_report) = (Vec::new(), Instant::now());
    while let Some(piece) = pieces.try_next().await.map_err(StepError::retry)? {
        bytes.extend(piece);
        if bytes.len() > ANSWER_BYTES {
            return Err(StepError::fatal("the answer is too long"));
        } else if Instant::now() >= next_report {
            step.progress(&String::from_utf8_lossy(&bytes).into_owned()).await?;
            next_report = Instant::now() + REPORT_EVERY;
        }
    }
    let answer = String::from_utf8_lossy(&bytes).into_owned();
    step.progress(&answer).await?;
    Ok(answer)
}

/// A resource that opens connections to the model's server. Tests with a paused clock open pipes, because that clock does
/// not wait for sockets.
pub struct Model(pub Box<dyn Fn() -> Connecting + Send + Sync>);

type Connecting = BoxFuture<'static, io::Result<Box<dyn Socket>>>;

/// A connection of either kind.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

impl Model {
    /// The server at this address.
    pub fn at(address: SocketAddr) -> Self {
        Self(Box::new(move || async move { Ok(Box::new(TcpStream::connect(address).await?) as _) }.boxed()))
    }

    /// The answer, piece by piece. Dropping it closes the connection, which stops the model.
    async fn ask(&self, question: &str, key: &str) -> Result<BodyDataStream> {
        let (mut sender, connection) = http1::handshake(TokioIo::new(self.0().await?)).await?;
        // The connection's errors reach the request or its body.
        tokio::spawn(connection);
        let request = Request::post("/answers").header("host", "localhost").header("idempotency-key", key);
        let response = sender.send_request(request.body(question.to_owned())?).await?;
        ensure!(response.status().is_success(), "the model answers {}", response.status());
        Ok(Body::new(response.into_body()).into_data_stream())
    }
}
