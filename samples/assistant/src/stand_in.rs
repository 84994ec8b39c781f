//! Stands in for a language model: an HTTP server that sends a fixed text slowly, word by word.

use std::{convert::Infallible, time::Duration};

use axum::{Router, body::Body, routing::post};
use futures::{StreamExt as _, stream};

/// With this pause after each word, an answer takes about eight seconds.
const PAUSE: Duration = Duration::from_millis(150);

/// `POST /answers` takes a question as text.
pub fn router() -> Router {
    Router::new().route("/answers", post(respond))
}

/// The whole answer to a question.
pub fn answer_to(question: &str) -> String {
    format!(
        "I am no language model, but a small server that stands in for one. You asked: “{question}” I cannot answer \
         that. I only write slowly, so that you have time to cancel me, reload this page, or kill the program and \
         start it again. Whatever you do, you pay once or get your coins back."
    )
}

async fn respond(question: String) -> Body {
    let words: Vec<String> = answer_to(&question).split_inclusive(' ').map(String::from).collect();
    Body::from_stream(stream::iter(words).then(async |word| {
        tokio::time::sleep(PAUSE).await;
        Ok::<_, Infallible>(word)
    }))
}
