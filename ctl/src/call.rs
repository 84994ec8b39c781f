//! `milletctl grain call`: one call through an API listener, and what its failure exits with. The words are in
//! `explain`.

use std::time::Duration;

use clap::Args;
use millet_client::{BadAddress, Client};
use millet_core::{CallError, ErrorKind, Ran, RequestId, limits};
use millet_proto::admin::GrainName;
use serde_json::Value;

use crate::{
    exit::{Exit, Trouble},
    explain::problem,
    input::{json, name, shown},
    output::Answer,
    place::AUTHORITY,
    session::Session,
    text::{clean, parse_span},
};

/// One call.
#[derive(Args)]
pub struct Call {
    /// Which grain: type and key, as in realm.Player/42.
    #[arg(value_name = "TYPE/KEY", value_parser = name)]
    grain: GrainName,
    /// The method, spelled as declared.
    #[arg(value_name = "METHOD")]
    method: String,
    /// Its arguments as a JSON object (proto3 JSON for grains from .proto files); @FILE reads them from a file, - from
    /// standard input.
    #[arg(value_name = "JSON", default_value = "{}")]
    args: String,
    /// How long to wait for the end, at most 60 s: 5, 5s or 500ms.
    #[arg(long, value_name = "SPAN", default_value = "10", value_parser = timeout)]
    timeout: Duration,
    /// A UUID, or 32 hexadecimal digits. A `#[once]` method runs once for it, and a repeat gets the first answer.
    #[arg(long, value_name = "ID", value_parser = request_id)]
    request_id: Option<RequestId>,
}

fn request_id(text: &str) -> Result<RequestId, String> {
    let digits = text.replace('-', "");
    let is_good = digits.len() == 32 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    let id = u128::from_str_radix(&digits, 16).ok().filter(|_| is_good);
    id.map(RequestId).ok_or_else(|| "write a UUID, or 32 hexadecimal digits".into())
}

pub fn timeout(text: &str) -> Result<Duration, String> {
    let most = limits::MAX_DEADLINE;
    let span = parse_span(text).ok().filter(|span| *span <= most);
    span.ok_or_else(|| {
        format!("write a span as in 5, 5s or 500ms, more than nothing and at most {}s", most.as_secs())
    })
}

/// A client of the API listeners.
pub fn connect(session: &Session) -> Result<Client, Trouble> {
    session.client().map_err(|e| {
        let next = match e {
            BadAddress::Exposed { .. } => AUTHORITY,
            _ => "name a node's node.api_listen with --endpoint, MILLET_ENDPOINT or a context",
        };
        session.explain_call(Trouble::usage(e.to_string(), next).at(&session.endpoint))
    })
}

pub(crate) async fn run(call: &Call, session: &Session) -> Result<Answer, Trouble> {
    let client = connect(session)?;
    let GrainName { r#type, key } = &call.grain;
    let grain = shown(Some(&call.grain));
    let args = json(&call.args, limits::API_MESSAGE_BYTES)?;
    let request = call.request_id.unwrap_or_else(|| client.new_request());
    match client.call_json_as(request, r#type, key, &call.method, &args, call.timeout).await {
        Ok(json) => {
            let (value, text) = result(&json);
            Ok(Answer::value(value, text, vec![grain]))
        }
        Err(e) => {
            let (what, next) = problem(&e);
            let what = format!("{grain} {}: {what}", call.method);
            Err(session.explain_call(Trouble::new(exit(&e), what, next).at(&session.endpoint)))
        }
    }
}

/// A result as it came, but for what a terminal would obey.
fn result(json: &str) -> (Value, String) {
    match serde_json::from_str(json) {
        // What is JSON has controls between its words only.
        Ok(value) => (value, json.replace(|c: char| c < ' ' && c != '\n', " ") + "\n"),
        Err(_) => (Value::from(json), clean(json) + "\n"),
    }
}

/// What may have run is 1 or 7, never another code.
pub fn exit(error: &CallError<String>) -> Exit {
    match error.ran() {
        Ran::Yes => return Exit::Failed,
        Ran::Unknown => return Exit::Unknown,
        Ran::No => {}
    }
    let CallError::Platform(platform) = error else { return Exit::Failed };
    match platform.kind() {
        ErrorKind::NoSuchGrain { .. } | ErrorKind::NoSuchMethod { .. } => Exit::NotFound,
        ErrorKind::BadKey { .. } | ErrorKind::BadArgument { .. } | ErrorKind::TooLarge { .. } => Exit::Usage,
        ErrorKind::Unauthenticated | ErrorKind::PermissionDenied { .. } => Exit::NotAllowed,
        ErrorKind::Moved { .. }
        | ErrorKind::Fenced
        | ErrorKind::CallCycle { .. }
        | ErrorKind::Aborted { .. } => Exit::Conflict,
        // Unavailable, Overloaded, Quarantined, ActivateFailed, DeadlineExceeded, and what the enum grows by.
        _ => Exit::Unreachable,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_may_have_run_is_told_from_what_has_not() {
        for kind in ErrorKind::one_of_each() {
            let error = CallError::<String>::Platform(kind.clone().into());
            let code = exit(&error);
            let ran = !matches!(error.ran(), Ran::No);
            assert_eq!(ran, matches!(code, Exit::Failed | Exit::Unknown), "{}", kind.name());
        }
        assert_eq!(exit(&CallError::App("no".into())), Exit::Failed);
    }

    #[test]
    fn a_result_moves_no_cursor_json_or_not() {
        assert_eq!(result("{\"a\": 10}\r").1, "{\"a\": 10} \n");
        assert_eq!(result("\u{1b}[2J{\n").1, "\\u{1b}[2J{\\n\n");
    }

    #[test]
    fn a_timeout_is_more_than_nothing_and_at_most_a_minute() {
        assert_eq!(timeout("0.5"), Ok(Duration::from_millis(500)));
        assert_eq!(timeout("60"), Ok(Duration::from_secs(60)));
        assert_eq!(timeout("5s"), Ok(Duration::from_secs(5)));
        for bad in ["0", "-1", "61", "NaN", "soon"] {
            assert!(timeout(bad).is_err_and(|e| e.contains("60")), "{bad}");
        }
    }
}
