//! `milletctl version`: this tool's, and that of the cluster that answers.

use serde_json::json;

use crate::{exit::Trouble, output::Answer, session::Session, status, text::clean};

pub const OWN: &str = env!("CARGO_PKG_VERSION");

pub(crate) async fn run(session: &Session) -> Result<Answer, Trouble> {
    let mut text = format!("milletctl {OWN}\n");
    // Without a node there is still an answer.
    let (node, note) = match status::ask(session).await {
        Ok(status) => {
            text.push_str(&format!("cluster {} {}\n", clean(&status.cluster), clean(&status.version)));
            (Some(status.version), None)
        }
        Err(trouble) => (None, Some(trouble.what)),
    };
    let answer = Answer::value(json!({ "milletctl": OWN, "node": node }), text, vec![OWN.into()]);
    Ok(match note {
        Some(note) => answer.note(note),
        None => answer,
    })
}
